//! What a login with a name would find, short of checking the password.

use std::sync::Arc;

use gossamer_access::ldap::{self, Directory};

use super::{Refused, first_with_name};
use crate::access::principal::LDAP;
use crate::access::sso::SignedIn;
use crate::access::{Access, Principal, Rules, StoreError};

/// The steps that the core takes itself, before and after those of a directory.
const NAME: &str = "name";
const ADMIT: &str = "admit";

/// As far as the login gets.
#[derive(Debug, Default)]
pub struct Lookup {
    /// The names of the directory and of its server, and the DN of the entry.
    pub directory: Option<String>,
    pub server: Option<String>,
    pub entry: Option<String>,
    pub principal: Option<Principal>,
    /// Why groups that the entry is in do not count.
    pub groups_left_out: Vec<String>,
    /// The step that fails, and why.
    pub failure: Option<(&'static str, String)>,
}

impl Access {
    /// The caller checks the right. It changes nothing, and no remembered answer counts.
    pub async fn look_up(&self, name: &str) -> Result<Lookup, StoreError> {
        let rules = self.rules.load_full();
        let failed = |reason: &str| Lookup { failure: Some((NAME, reason.to_owned())), ..Lookup::default() };
        if let Some(account) = rules.find(name).and_then(|_| self.account(name)) {
            let failure = why_not_admitted(&rules, &account);
            return Ok(Lookup { principal: Some(account), failure, ..Lookup::default() });
        } else if rules.is_local_name(name) || self.is_token(name) {
            return Ok(failed(
                "no directory is asked for this name: it is reserved, has / * or :, or differs only in case from a \
                 local user's",
            ));
        }
        let name = &ldap::lower_case(name);
        let find = |directory: Arc<Directory>| async move { directory.find(name).await };
        let (directory, person) = match first_with_name(&rules.directories.all, find).await {
            None => {
                return Ok(failed(
                    "there is no local user with this name, and access.ldap is empty. After a change of the file, send the core SIGHUP",
                ));
            }
            Some(Err(Refused { directory, failure })) => {
                let failure = Some((failure.step.word(), failure.reason));
                return Ok(Lookup { directory: Some(directory), failure, ..Lookup::default() });
            }
            Some(Ok(found)) => found,
        };
        let (name, stamp) = SignedIn::identity(&directory, &person);
        let principal = SignedIn::of_directory(&directory, &person).principal();
        let taken = self.why_name_is_taken(&name, &stamp).await?.map(|reason| (ADMIT, reason));
        Ok(Lookup {
            directory: Some(directory.config().name.clone()),
            server: Some(person.server),
            entry: Some(person.dn),
            failure: why_not_admitted(&rules, &principal).or(taken),
            principal: Some(principal),
            groups_left_out: person.left_out,
        })
    }

    /// The user with the groups that their provider or directory gives them. Anybody else stays as they are.
    pub async fn with_groups(&self, principal: Principal) -> Principal {
        let name = principal.name();
        if let Ok(user) = self.signed_in(&name).await {
            return user.principal();
        }
        let rules = self.rules.load_full();
        let named = name.strip_prefix(LDAP).and_then(|name| name.split_once('/'));
        if let Some((directory, name)) = named
            && let Some(directory) = rules.directories.named(directory)
            && let Ok(person) = directory.find(name).await
        {
            return SignedIn::of_directory(directory, &person).principal();
        }
        principal
    }
}

fn why_not_admitted(rules: &Rules, principal: &Principal) -> Option<(&'static str, String)> {
    rules.admit(principal).err().map(|refusal| (ADMIT, refusal.into_reason()))
}

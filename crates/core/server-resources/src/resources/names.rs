//! Passes the names of users on: without their roles after a deletion, or with them.

use std::collections::BTreeSet;

use gossamer_server_access::access::Principal;
use gossamer_server_api::{Fields, api};
use time::OffsetDateTime;

use super::release::is_bindable;
use super::{Error, Kind, Request, Resources, audit, history_entry, users};

/// In place of a subject, it stands for all names of an issuer.
const ALL: &str = "*";

impl Resources {
    pub(super) async fn delete_user(
        &self,
        by: &Principal,
        name: &str,
    ) -> Result<api::ResourceChanges, Error> {
        let is_bound = is_bindable(&self.access.files(), name) && self.access.knows_name(name).await?;
        self.change(Request::of(by), &|draft, caller| {
            draft.is_name_bound = is_bound;
            draft.delete(caller, Kind::User, name)
        })
        .await
    }

    /// Ends what rules have granted to a plugin that is removed, so that a later one of its name does not get it.
    pub async fn release_plugin(&self, by: &Principal, name: &str) -> Result<(), Error> {
        let released = self
            .change(Request::of(by), &|draft, _| {
                draft.remove_from_rules(&format!("plugin/{name}"));
                Ok(())
            })
            .await;
        released.map(drop)
    }

    /// It follows the change that has taken their roles, so that a failure leaves none for a namesake.
    pub(super) async fn release_names(&self, names: &BTreeSet<String>) -> Result<(), Error> {
        for name in names {
            let released = self.access.release_name(&users::principal(name)).await;
            released.map_err(|error| Error::Partial(Box::new(error.into())))?;
        }
        Ok(())
    }

    /// Lets the next person who signs in with a name have it, with its roles.
    pub async fn rebind(&self, by: &Principal, name: &str) -> Result<api::ResourceChanges, Error> {
        self.change(Request::of(by), &|_, caller| caller.require_administrator("bind names anew")).await?;
        let note = self.open_names(name).await?;
        let change = Fields::<api::ResourceChange> {
            action: "rebind".to_owned(),
            kind: Kind::User.word().to_owned(),
            name: name.to_owned(),
            before: None,
            after: None,
        };
        let change = change.build();
        audit(&change, by);
        self.append(history_entry(&change, None, by, OffsetDateTime::now_utc())).await?;
        Ok(Fields::<api::ResourceChanges> { changes: vec![change], notes: vec![note], undone: Vec::new() }
            .build())
    }

    /// Returns what follows from it, as a sentence.
    async fn open_names(&self, name: &str) -> Result<String, Error> {
        if !is_bindable(&self.access.files(), name) {
            return Err(Error::invalid(
                "only names of single sign-on and of directories are bound: write oidc/ISSUER/NAME with an issuer of \
                 access.sso, or ldap/DIRECTORY/NAME. * stands for all names",
            ));
        } else if name.splitn(3, '/').nth(2) == Some(ALL) {
            let count = self.access.open_names_of(name.trim_end_matches(ALL)).await?;
            return Ok(format!(
                "names that go with their roles to the next person who signs in with them: {count}. Delete the users \
                 who have left"
            ));
        } else if !self.access.knows_name(name).await? {
            return Err(Error::Unknown(format!(
                "nobody has signed in as {name:.400}: spell it as the refusal does, also in upper and lower case"
            )));
        }
        self.access.open_name(name).await?;
        Ok(format!("the next person who signs in as {name} gets its roles"))
    }
}

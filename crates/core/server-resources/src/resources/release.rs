//! Releases the name of a person who is deleted, so that a later namesake inherits nothing. Pure.

use gossamer_access::oidc::Issuer;
use gossamer_server_access::access::Principal;
use gossamer_server_access::access::managed::Files;

use super::aspects::Aspect;
use super::draft::Draft;
use super::state::{Kind, Record};
use super::{Error, users};

/// The issuer and its name for the user, if people sign in there.
fn of_provider<'a>(files: &'a Files, principal: &'a str) -> Option<(&'a Issuer, &'a str)> {
    let (issuer, subject) = principal.strip_prefix("oidc/")?.split_once('/')?;
    let has_sign_on = files.settings.sso.iter().any(|sso| sso.issuer == issuer);
    let found = files.settings.issuers.iter().find(|known| has_sign_on && known.name == issuer)?;
    Some((found, subject))
}

/// Whether such a name is bound to a person: it is one of single sign-on, or of a directory.
pub(super) fn is_bindable(files: &Files, principal: &str) -> bool {
    let named = principal.strip_prefix("ldap/").and_then(|name| name.split_once('/'));
    let is_of_directory = named.is_some_and(|(name, _)| files.settings.ldap.iter().any(|it| it.name == name));
    is_of_directory || of_provider(files, principal).is_some()
}

impl Draft<'_> {
    /// Whether it is the name of an account, or a bindable one. A pattern in a rule is nobody's name.
    pub(super) fn is_of_person(&self, name: &str) -> bool {
        !name.contains('*') && (!name.contains('/') || is_bindable(self.files, name))
    }

    /// It also works for a user of whom only grants are left.
    pub(super) fn release(&mut self, name: &str) -> Result<(), Error> {
        let principal = users::principal(name);
        let view = self.view();
        let is_unreadable = view.state.entry(Kind::User, name).is_some() && view.state.user(name).is_none();
        let exists = self.is_name_bound || is_unreadable || view.user_document(name).is_some();
        self.remove_from_teams(&principal);
        self.remove_from_readers(&principal);
        self.remove_from_rules(&principal);
        self.remove_from_bindings(&principal);
        if !exists && !self.has_edits() {
            return Err(Error::unknown(Kind::User, name));
        }
        if name.contains('/') {
            self.delete_user_of_provider(name);
            return Ok(());
        }
        self.delete_user(name)
    }

    /// A rule for nobody else goes too.
    pub(super) fn remove_from_rules(&mut self, principal: &str) {
        let mut changed = Vec::new();
        for (name, record) in self.view().state.of_kind(Kind::Rule) {
            if let Record::Rule(rule) = record
                && rule.principals.iter().any(|meant| meant == principal)
            {
                changed.push((name.to_owned(), rule.clone()));
            }
        }
        for (name, mut rule) in changed {
            rule.principals.retain(|meant| meant != principal);
            let is_needed = !rule.principals.is_empty();
            self.set(Kind::Rule, &name, is_needed.then_some(Record::Rule(rule)));
        }
    }

    /// A binding that asks for the name would give the next person a robot's token.
    fn remove_from_bindings(&mut self, principal: &str) {
        let Some((issuer, subject)) = of_provider(self.files, principal) else { return };
        let teams = self.view().state.teams().filter(|(_, team)| !team.bindings.is_empty());
        let teams: Vec<_> = teams.map(|(name, team)| (name.to_owned(), team.clone())).collect();
        for (name, mut team) in teams {
            team.bindings.retain(|binding| {
                let named = binding.claims.get(&issuer.subject_claim);
                binding.issuer != issuer.name || named.is_none_or(|named| named != subject)
            });
            self.set(Kind::Team, &name, Some(Record::Team(team)));
        }
    }

    /// What the next user with a released name would still get, one sentence each.
    pub(super) fn left_to(&self, name: &str) -> Vec<String> {
        let principal = users::principal(name);
        let Ok(user) = principal.parse::<Principal>() else { return Vec::new() };
        let mut left = Vec::new();
        // A pattern stays in the catalog, and so does a name that the file of an `apply` still has.
        let state = self.view().state;
        for (name, record) in state.of_kind(Kind::Rule) {
            if let Record::Rule(rule) = record
                && let Some(what) = rule.for_access().ok().and_then(|rule| rule.left_to(&user))
            {
                left.push(format!("the rule {name} {what}"));
            }
        }
        for (name, repository) in state.repositories_with(Aspect::Readers) {
            if repository.readers.contains(&principal) {
                left.push(format!("the readers of {name} still name {principal}: remove it there"));
            }
        }
        if let Some(policy) = &self.files.settings.policy {
            left.push(format!("check whether {}, the access policy, names {principal}", policy.display()));
        }
        left
    }
}

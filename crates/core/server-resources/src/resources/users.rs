//! Users: accounts with a password, and any other user for the purpose of disabling them. Pure.

use std::sync::Arc;

use gossamer_access::accounts::{Account, Name};
use gossamer_access::password::HashedPassword;
use gossamer_server_access::access::Principal;
use gossamer_server_access::access::managed::{DISABLED, Managed};
use gossamer_server_api::api;
use serde::{Deserialize, Serialize};

use super::Error;
use super::draft::Draft;
use super::state::{Kind, Record};
use super::view::View;

const GROUPS_MAX: usize = 64;

/// An issuer's name and a subject of 256 bytes fit.
pub(super) const PRINCIPAL_BYTES_MAX: usize = 400;

#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct User {
    password_hash: Option<String>,
    is_temporary: bool,
    groups: Vec<String>,
    is_disabled: bool,
    /// When the user was last enabled again or released, in seconds since 1970. What was issued until then stays ended.
    pub(super) enabled_at: Option<u64>,
    /// The user is deleted, and only `enabled_at` and `was_released` still count.
    is_removed: bool,
    /// A user of this name was deleted. What `${user}` has given them goes to no namesake.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    was_released: bool,
}

/// A document's password replaces the present one, or is only the first.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Passwords {
    Replace,
    OnlyFirst,
}

/// The name in rules.
pub(super) fn principal(name: &str) -> String {
    if name.contains('/') { name.to_owned() } else { format!("user/{name}") }
}

// === impl User ===

impl User {
    pub(super) fn account(&self, name: &str) -> Option<Arc<Account>> {
        let groups = self.groups.iter().filter_map(|group| group.parse().ok()).collect();
        Some(Arc::new(Account {
            name: name.parse().ok()?,
            hash: self.password_hash.as_ref()?.parse().ok()?,
            groups,
        }))
    }

    pub(super) fn add_to(&self, name: &str, managed: &mut Managed) {
        managed.accounts.extend(self.account(name).map(|account| (name.to_owned(), account)));
        managed.temporary.extend(self.is_temporary.then(|| name.to_owned()));
        let ended = if self.is_disabled { Some(DISABLED) } else { self.enabled_at };
        managed.ended.extend(ended.map(|ended| (principal(name), ended)));
        if self.was_released {
            let earlier = principal(name).parse::<Principal>().ok();
            managed.closed_namespaces.extend(earlier.and_then(|earlier| earlier.own_namespace()));
        }
    }

    /// Leaves only the access that `latest` still gives, and takes its password.
    pub(super) fn narrow_to(&mut self, latest: Option<&Self>) {
        // Without a record, the catalog says nothing about the user, who may still be at a provider.
        let removed =
            Self { is_removed: !self.is_disabled, password_hash: None, groups: Vec::new(), ..self.clone() };
        let mut narrowed = latest.cloned().unwrap_or(removed);
        narrowed.groups.retain(|group| self.groups.contains(group));
        narrowed.is_disabled |= self.is_disabled && !narrowed.is_removed;
        *self = narrowed;
    }

    /// Only what keeps a user out whom a provider still has.
    pub(super) fn lock_out(&self) -> Option<Self> {
        let Self { is_disabled, enabled_at, was_released, .. } = *self;
        let is_removed = !is_disabled;
        (is_disabled || enabled_at.is_some()).then(|| Self {
            is_disabled,
            enabled_at,
            was_released,
            is_removed,
            ..Self::default()
        })
    }

    fn set_disabled(&mut self, is_disabled: bool, now: u64) {
        if self.is_disabled && !is_disabled {
            self.enabled_at = Some(now);
        }
        self.is_disabled = is_disabled;
    }

    pub(super) fn document(&self, name: &str, revision: Option<String>) -> Option<api::UserResource> {
        if self.is_removed {
            return None;
        }
        let mut document = api::UserResource::default();
        document.name = name.to_owned();
        document.groups.clone_from(&self.groups);
        document.disabled = self.is_disabled;
        document.password_is_temporary = self.is_temporary;
        document.has_password = Some(self.password_hash.is_some());
        document.source = Some("catalog".to_owned());
        document.revision = revision;
        Some(document)
    }

    /// The hash stays as it is, and with it the user's sessions and tokens.
    pub(super) fn take(&mut self, account: &Account) {
        self.is_removed = false;
        self.is_temporary &= self.password_hash.as_deref() == Some(account.hash.as_str());
        self.password_hash = Some(account.hash.as_str().to_owned());
        self.groups = account.groups.iter().map(ToString::to_string).collect();
    }
}

impl std::fmt::Debug for User {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("User").field("groups", &self.groups).finish_non_exhaustive()
    }
}

// === impl View ===

impl View<'_> {
    /// The account with which the user logs in.
    pub(super) fn account(&self, name: &str) -> Option<Arc<Account>> {
        self.state.user(name)?.account(name)
    }

    pub(super) fn user_document(&self, name: &str) -> Option<api::UserResource> {
        self.state.user(name)?.document(name, None)
    }

    fn has_personal_rule(&self) -> bool {
        let mut rules = self.state.of_kind(Kind::Rule).filter_map(|(_, record)| {
            if let Record::Rule(rule) = record { rule.for_access().ok() } else { None }
        });
        rules.any(|rule| rule.repositories.iter().any(|pattern| pattern.contains("${user}")))
    }

    /// What a change of the user begins with. Of a deleted one, that is only what outlives a deletion.
    pub(super) fn current_user(&self, name: &str) -> User {
        User { is_removed: false, ..self.state.user(name).cloned().unwrap_or_default() }
    }
}

// === impl Draft ===

impl Draft<'_> {
    /// A password in plain text has been hashed before.
    pub(super) fn put_user(&mut self, wanted: &api::UserResource, passwords: Passwords) -> Result<(), Error> {
        let name = wanted.name.as_str();
        let mut user = self.view().current_user(name);
        let hash = wanted.password_hash.as_deref().map(str::parse::<HashedPassword>).transpose();
        let hash = hash.map_err(|error| Error::invalid(format!("password_hash: {error}")))?;
        check_groups(&wanted.groups)?;
        if name.contains('/') {
            self.check_other_user(name)?;
            if hash.is_some() || !wanted.groups.is_empty() {
                return Err(Error::invalid("only an account has a password and groups"));
            }
        } else {
            name.parse::<Name>().map_err(Error::invalid)?;
            // Only a user who exists can join a team, so a new one's roles are those of an earlier namesake.
            if self.view().user_document(name).is_none() {
                self.remove_from_teams(&principal(name));
            }
            user.groups.clone_from(&wanted.groups);
            if let Some(hash) =
                hash.filter(|_| passwords == Passwords::Replace || user.password_hash.is_none())
            {
                user.password_hash = Some(hash.as_str().to_owned());
                user.is_temporary = wanted.password_is_temporary;
            }
        }
        // A file in git must not undo a lock-out.
        if passwords == Passwords::OnlyFirst && user.is_disabled && !wanted.disabled {
            self.notes.push(format!("{name} stays disabled until you run `gossamer user enable {name}`"));
        } else {
            user.set_disabled(wanted.disabled, self.now.seconds);
        }
        self.store_user(name, user);
        Ok(())
    }

    fn check_other_user(&self, name: &str) -> Result<(), Error> {
        if name.starts_with("user/") {
            return Err(Error::invalid("write the name of an account without user/"));
        } else if name.len() > PRINCIPAL_BYTES_MAX
            || name.contains('*')
            || !matches!(name.parse(), Ok(Principal::User(_)))
        {
            return Err(Error::invalid(
                "a user is NAME, oidc/ISSUER/SUBJECT, ldap/DIRECTORY/NAME, certificate/NAME or robot/NAME, without wildcards",
            ));
        }
        let is_new = self.view().user_document(name).is_none();
        self.files.why_nobody(name).filter(|_| is_new).map_or(Ok(()), |why| Err(Error::invalid(why)))
    }

    pub(super) fn store_user(&mut self, name: &str, user: User) {
        let is_empty = user.is_removed && user.enabled_at.is_none() && !user.was_released;
        self.set(Kind::User, name, (!is_empty).then_some(Record::User(user)));
    }

    pub(super) fn delete_user(&mut self, name: &str) -> Result<(), Error> {
        let mut user = self.view().current_user(name);
        if user.is_disabled && name.contains('/') {
            return Err(Error::Conflict(format!(
                "the catalog only says that {name} is disabled, so deleting that would let the user in again: keep it, \
                 or run `gossamer user enable` first"
            )));
        }
        user.set_disabled(false, self.now.seconds);
        let is_account = self.is_of_person(name) && !name.contains('/');
        let User { enabled_at, was_released, .. } = user;
        // That also suspends the tokens which the user has made for robots.
        let enabled_at = if is_account { Some(self.now.seconds) } else { enabled_at };
        self.store_user(name, User { enabled_at, was_released, is_removed: true, ..User::default() });
        if is_account {
            self.close_namespace(name);
            self.mark_released(name);
        }
        Ok(())
    }

    /// A lock-out stays, because the provider may still sign the user in.
    pub(super) fn delete_user_of_provider(&mut self, name: &str) {
        let User { is_disabled, was_released, .. } = self.view().current_user(name);
        if is_disabled {
            self.notes.push(format!("{name} stays disabled until you run `gossamer user enable {name}`"));
        }
        let enabled_at = Some(self.now.seconds);
        self.store_user(
            name,
            User { is_disabled, enabled_at, was_released, is_removed: !is_disabled, ..User::default() },
        );
        self.close_namespace(name);
        self.mark_released(name);
    }

    /// Without a rule for personal repositories, the user has had none.
    fn close_namespace(&mut self, name: &str) {
        if !self.view().has_personal_rule() {
            return;
        }
        let mut user =
            self.view().state.user(name).cloned().unwrap_or(User { is_removed: true, ..User::default() });
        user.was_released = true;
        self.set(Kind::User, name, Some(Record::User(user)));
        self.notes.push(format!(
            "the personal repositories of {name} stay stored, and `${{user}}` gives them to no namesake: hand them over with \
             `gossamer rule set`"
        ));
    }

    /// `known` is the account whose password the user has given.
    pub(super) fn change_password(&mut self, known: &Account, hash: &HashedPassword) -> Result<(), Error> {
        let name = known.name.as_str();
        if self.view().account(name).is_none_or(|account| account.hash != known.hash) {
            return Err(Error::Conflict("the password was changed in the meantime".to_owned()));
        }
        let password_hash = Some(hash.as_str().to_owned());
        self.store_user(name, User { password_hash, is_temporary: false, ..self.view().current_user(name) });
        Ok(())
    }

    /// `enabled_at` keeps the record after a deletion, so that the user is not added a second time.
    pub(super) fn add_first_user(
        &mut self,
        name: &str,
        group: &str,
        hash: &HashedPassword,
        is_temporary: bool,
    ) {
        let password_hash = Some(hash.as_str().to_owned());
        let groups = vec![group.to_owned()];
        self.store_user(
            name,
            User { password_hash, is_temporary, groups, enabled_at: Some(0), ..User::default() },
        );
    }

    pub(super) fn import_user(&mut self, given: &Account) {
        let name = given.name.as_str();
        match self.view().account(name) {
            Some(account) if account.hash == given.hash => {}
            Some(_) => self.notes.push(format!("{name} keeps the password and groups that the catalog has")),
            None => {
                if self.view().user_document(name).is_none() {
                    self.remove_from_teams(&principal(name));
                }
                let mut user = self.view().current_user(name);
                user.take(given);
                self.store_user(name, user);
            }
        }
    }
}

fn check_groups(groups: &[String]) -> Result<(), Error> {
    if groups.len() > GROUPS_MAX {
        return Err(Error::invalid(format!("a user can be in {GROUPS_MAX} groups at most")));
    }
    for group in groups {
        group.parse::<Name>().map_err(|error| Error::invalid(format!("the group {group:.80}: {error}")))?;
    }
    Ok(())
}

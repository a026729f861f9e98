//! Users: accounts with a password, and any other user for the purpose of disabling them. Pure.

use std::sync::Arc;

use gossamer_access::accounts::{Account, Name};
use gossamer_access::password::HashedPassword;
use gossamer_server_access::access::Principal;
use gossamer_server_access::access::managed::{self, DISABLED, Managed, MovedLine};
use gossamer_server_api::api;
use serde::{Deserialize, Serialize};

use super::Error;
use super::draft::Draft;
use super::state::{Kind, Record};
use super::view::View;

/// As in the accounts file.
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
    line: Option<MovedLine>,
    /// The user is deleted, and only `enabled_at`, `line` and `was_released` still count.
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
    fn account(&self, name: &str) -> Option<Arc<Account>> {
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
        managed.moved.extend(self.line.clone().map(|line| (name.to_owned(), line)));
        let ended = if self.is_disabled { Some(DISABLED) } else { self.enabled_at };
        managed.ended.extend(ended.map(|ended| (principal(name), ended)));
        if self.was_released {
            let earlier = principal(name).parse::<Principal>().ok();
            managed.closed_namespaces.extend(earlier.and_then(|earlier| earlier.own_namespace()));
        }
    }

    /// Leaves only the access that `latest` still gives, and takes its password.
    pub(super) fn narrow_to(&mut self, latest: Option<&Self>) {
        // Without a record, the catalog says nothing about the user, who may still be in a file or at a provider.
        let removed =
            Self { is_removed: !self.is_disabled, password_hash: None, groups: Vec::new(), ..self.clone() };
        let mut narrowed = latest.cloned().unwrap_or(removed);
        narrowed.groups.retain(|group| self.groups.contains(group));
        narrowed.is_disabled |= self.is_disabled && !narrowed.is_removed;
        *self = narrowed;
    }

    /// Only what keeps a user out whom a file or a provider still has.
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

    fn take(&mut self, account: &Account) {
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
        let user = self.state.user(name);
        let stored = user.and_then(|user| user.account(name));
        let moved = user.and_then(|user| user.line.as_ref());
        let has_file = self.files.settings.accounts.is_some();
        managed::in_force(self.files.accounts.get(name).cloned(), stored.as_ref(), moved, has_file)
    }

    /// Whether the accounts file alone defines the user's password and groups.
    pub(super) fn is_of_file(&self, name: &str) -> bool {
        let is_moved = self.state.user(name).is_some_and(|user| user.line.is_some() && !user.is_removed);
        !is_moved && self.files.accounts.contains_key(name) && self.account(name).is_some()
    }

    /// Whether this core's file gives a user of the catalog another password or other groups.
    pub(super) fn is_overridden(&self, name: &str) -> bool {
        let stored = self.state.user(name).and_then(|user| user.account(name));
        stored
            .zip(self.account(name))
            .is_some_and(|(stored, used)| stored.hash != used.hash || stored.groups != used.groups)
    }

    pub(super) fn user_document(&self, name: &str) -> Option<api::UserResource> {
        let user = self.state.user(name).filter(|user| !user.is_removed);
        let account = self.account(name);
        let mut document = api::UserResource::default();
        match &account {
            Some(account) => document.groups = account.groups.iter().map(ToString::to_string).collect(),
            // With a password and without an account, the user was removed from the file.
            None => document.groups.clone_from(&user.filter(|user| user.password_hash.is_none())?.groups),
        }
        let is_in_force =
            |user: &User| user.password_hash.as_deref() == account.as_ref().map(|it| it.hash.as_str());
        document.name = name.to_owned();
        document.disabled = user.is_some_and(|user| user.is_disabled);
        document.password_is_temporary = user.is_some_and(|user| user.is_temporary && is_in_force(user));
        document.has_password = Some(account.is_some());
        document.source = Some(if self.is_of_file(name) { "file" } else { "catalog" }.to_owned());
        Some(document)
    }

    fn has_personal_rule(&self) -> bool {
        let stored = self.state.of_kind(Kind::Rule).filter_map(|(_, record)| {
            if let Record::Rule(rule) = record { rule.for_access().ok() } else { None }
        });
        let mut all = stored.chain(self.files.settings.rules.iter().cloned());
        all.any(|rule| rule.repositories.iter().any(|pattern| pattern.contains("${user}")))
    }

    /// The record of the user as they are now, with the later edits of their line in the file.
    fn current_user(&self, name: &str) -> User {
        let mut user = self.state.user(name).cloned().unwrap_or_default();
        if self.is_of_file(name) {
            // Whatever the catalog had under this name must not come back when the line is removed.
            let User { is_disabled, enabled_at, was_released, .. } = user;
            return User { is_disabled, enabled_at, was_released, ..User::default() };
        }
        let hash = self.account(name).map(|account| account.hash.as_str().to_owned());
        user.groups = self.user_document(name).map(|document| document.groups).unwrap_or_default();
        user.is_temporary &= user.password_hash == hash;
        user.password_hash = hash;
        user.is_removed = false;
        let is_required = user.line.as_ref().is_some_and(|line| line.is_required);
        match (self.files.accounts.get(name), &mut user.line) {
            (Some(line), moved) => *moved = Some(MovedLine::of(line, moved.as_ref(), is_required)),
            // The file of another core may still have the line, which must not come into force again.
            (None, Some(moved)) => moved.is_required &= self.files.settings.accounts.is_none(),
            (None, None) => {}
        }
        user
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
        if self.view().is_of_file(name) {
            let groups = self.view().user_document(name).map(|document| document.groups);
            if groups.as_ref() != Some(&wanted.groups) || (hash.is_some() && passwords == Passwords::Replace)
            {
                return Err(defined_by_file());
            }
        } else if name.contains('/') {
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

    /// A record that adds nothing to the file would keep its user after the line is removed.
    fn store_user(&mut self, name: &str, mut user: User) {
        user.is_removed |= self.view().is_of_file(name) && user.line.is_none() && !user.is_disabled;
        let is_empty =
            user.is_removed && user.line.is_none() && user.enabled_at.is_none() && !user.was_released;
        self.set(Kind::User, name, (!is_empty).then_some(Record::User(user)));
    }

    pub(super) fn delete_user(&mut self, name: &str) -> Result<(), Error> {
        let mut user = self.view().current_user(name);
        if user.is_disabled && (name.contains('/') || self.view().is_of_file(name)) {
            return Err(Error::Conflict(format!(
                "the catalog only says that {name} is disabled, so deleting that would let the user in again: keep it, \
                 or run `gossamer user enable` first"
            )));
        }
        user.set_disabled(false, self.now.seconds);
        let is_account = self.is_of_person(name) && !name.contains('/') && !self.view().is_of_file(name);
        let User { enabled_at, line, was_released, .. } = user;
        // That also suspends the tokens which the user has made for robots.
        let enabled_at = if is_account { Some(self.now.seconds) } else { enabled_at };
        self.store_user(name, User { enabled_at, line, was_released, is_removed: true, ..User::default() });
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
        if self.view().is_of_file(name) {
            return Err(defined_by_file());
        } else if self.view().account(name).is_none_or(|account| account.hash != known.hash) {
            return Err(Error::Conflict("the password was changed in the meantime".to_owned()));
        }
        let password_hash = Some(hash.as_str().to_owned());
        self.store_user(name, User { password_hash, is_temporary: false, ..self.view().current_user(name) });
        Ok(())
    }

    /// `init` may have been run for each core, and only the first one's password counts.
    pub(super) fn move_first_user(&mut self, name: &str) {
        let Some(line) = self.files.accounts.get(name) else { return };
        let end = self.files.settings.first_hash_end.as_ref().filter(|end| !end.is_empty());
        if self.view().state.entry(Kind::User, name).is_none() {
            self.import_user(line, true);
        } else if let Some(mut user) = self.view().state.user(name).cloned()
            && end.is_some_and(|end| line.hash.as_str().ends_with(end))
            && !user.line.as_ref().is_some_and(|moved| moved.has_password(line))
        {
            let is_required = user.line.as_ref().is_some_and(|moved| moved.is_required);
            user.line = Some(MovedLine::of(line, user.line.as_ref(), is_required));
            self.set(Kind::User, name, Some(Record::User(user)));
        }
    }

    /// `enabled_at` keeps the record after a deletion, so that the user is not added a second time.
    pub(super) fn add_first_user(&mut self, name: &str, group: &str, hash: &HashedPassword) {
        let password_hash = Some(hash.as_str().to_owned());
        let groups = vec![group.to_owned()];
        self.store_user(
            name,
            User { password_hash, is_temporary: true, groups, enabled_at: Some(0), ..User::default() },
        );
    }

    /// Takes the user of a line over. The hash stays, and with it the user's sessions and tokens.
    pub(super) fn import_user(&mut self, given: &Account, is_required: bool) {
        let name = given.name.as_str();
        let view = self.view();
        let earlier = view.state.user(name).and_then(|user| user.line.as_ref());
        let line = view.files.accounts.get(name).map(|line| MovedLine::of(line, earlier, is_required));
        let is_overridden = view.is_overridden(name);
        let is_removed = view.state.user(name).is_some_and(|user| user.is_removed && user.line.is_some());
        let mut user = view.current_user(name);
        match view.account(name) {
            Some(account) if line.is_some() => user.take(&account),
            Some(account) if account.hash == given.hash => return,
            Some(_) => {
                return self.notes.push(format!("{name} keeps the password and groups that the catalog has"));
            }
            None if is_removed && line.is_some() => {
                return self.notes.push(format!("{name} was removed, and stays so"));
            }
            None => user.take(given),
        }
        user.line = line.or(user.line);
        self.notes.extend(
            is_overridden.then(|| {
                format!("the file's password and groups replace those that {name} had in the catalog")
            }),
        );
        self.store_user(name, user);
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

pub(super) fn defined_by_file() -> Error {
    Error::Conflict(
        "the accounts file defines this user: edit it with `gossamer user --accounts FILE`, or have an administrator \
         move its users with `gossamer user import`"
            .to_owned(),
    )
}

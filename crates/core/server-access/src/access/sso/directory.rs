//! Keeps what a directory has last said of a user.

use std::sync::Arc;

use gossamer_access::ldap::{Directory, Person, Step, Verdict};
use gossamer_server_base::{info, random, warn};

use super::SignedIn;
use crate::access::login::stamp;
use crate::access::principal::LDAP;
use crate::access::tokens::{ID_BYTES, SESSION_SECONDS};
use crate::access::{Access, Login, Refusal, StoreError, now};

impl SignedIn {
    /// The name of the principal, and the stamp of the person.
    pub(in crate::access) fn identity(directory: &Directory, person: &Person) -> (String, String) {
        (format!("{LDAP}{}/{}", directory.config().name, person.name), stamp([LDAP, &person.id]))
    }

    pub(in crate::access) fn of_directory(directory: &Directory, person: &Person) -> Self {
        let config = directory.config();
        let (name, stamp) = Self::identity(directory, person);
        let now = now();
        Self {
            name,
            groups: person.groups.iter().map(|group| format!("{}/{group}", config.name)).collect(),
            stamp,
            claims_stamp: String::new(),
            id: None,
            sessions_end: now + SESSION_SECONDS,
            confirmed: now,
            kept_until: now + u64::from(config.unconfirmed_seconds_max),
            refresh_token: None,
            next_check: now + u64::from(config.recheck_seconds.get()),
            failure: None,
        }
    }

    /// For a right password of the person with this stamp. None if the name is no longer theirs.
    pub(in crate::access) fn password_login(&self, stamp: &str) -> Option<Login> {
        let id = self.id.clone().filter(|_| self.stamp == stamp)?;
        Some(Login { until: Some(now() + SESSION_SECONDS), ..self.login(id) })
    }

    pub(super) async fn ask_directory(&mut self, directory: &Arc<Directory>) {
        let name = self.name.rsplit('/').next().unwrap_or_default();
        match directory.find(name).await.map(|person| Self::of_directory(directory, &person)) {
            Ok(fresh) if fresh.name == self.name && fresh.stamp == self.stamp => {
                *self = Self { id: self.id.take(), sessions_end: self.sessions_end, ..fresh };
            }
            Ok(_) => self.end("the name is another entry's now"),
            Err(failure) if failure.verdict == Verdict::Unavailable => {
                warn!(user = self.name, error = failure.reason, "Cannot ask the directory about a user");
                self.note_failure(failure.reason, false);
            }
            Err(failure) if failure.step == Step::Entry => self.end(&failure.reason),
            // A replica that is being loaded, or a mistake in the settings, looks the same as a deletion.
            Err(failure) if !self.is_suspended() => {
                info!(
                    user = self.name,
                    reason = failure.reason,
                    "Suspended a user until the directory confirms them again"
                );
                self.suspend();
            }
            Err(_) => {}
        }
    }
}

impl Access {
    /// Records a login, unless the name is another person's.
    pub(in crate::access) async fn store_login(&self, mut user: SignedIn) -> Result<(), Refusal> {
        self.claim_name(&user.name, &user.stamp, now()).await?;
        user.id =
            Some(random::hex(ID_BYTES).ok_or_else(|| Refusal::ended("the system returned no random bytes"))?);
        let (name, groups) = (user.name.clone(), user.groups.clone());
        let Err(error) = self.write_login(user).await else { return Ok(()) };
        // A full disk must not stop the pulls of those about whom nothing has changed.
        let is_unchanged = self.signed_in(&name).await.is_ok_and(|stored| stored.groups == groups);
        if is_unchanged { Ok(()) } else { Err(error.into()) }
    }

    /// A client's requests reach several cores at once. The first write wins, so that all name the same sign-in.
    async fn write_login(&self, mut user: SignedIn) -> Result<(), StoreError> {
        let rules = self.rules.load_full();
        let Some(mut stored) = self.store.get::<SignedIn>(&user.name).await? else {
            return self.store.insert(&user.name, &user).await;
        };
        let holds = rules.issuer_of(&user.name).is_ok_and(|issuer| stored.record.holds(issuer));
        if holds && stored.record.stamp == user.stamp {
            user.id = stored.record.id.take();
        }
        stored.record = user;
        self.store.update(&mut stored).await.map(drop)
    }
}

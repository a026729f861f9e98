//! Keeps a job that repeats an old password from locking its owner out of the directory. Takes the time as input.

use std::collections::HashMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use super::Person;
use super::entry::PasswordState;
use crate::logins::result_cache::{Key, Keys};

/// The entry may hide its failures from the service account. Directories usually forget them in half an hour.
const UNCOUNTED_FOR: Duration = Duration::from_secs(60 * 60);

/// OpenLDAP shows a lock that has run out until the next bind.
const LOCKED_FOR: Duration = Duration::from_secs(10 * 60);

/// At about 200 bytes each.
const PASSWORDS_MAX: usize = 32_768;

/// The passwords that directories have rejected, as hashes with a secret of this process.
#[derive(Debug, Default)]
pub struct Rejected {
    keys: Keys,
    all: Mutex<HashMap<Key, Rejection>>,
}

#[derive(Debug)]
struct Rejection {
    /// Before the password was sent.
    state: PasswordState,
    sent: Instant,
    /// When a client last came with it.
    tried: Instant,
}

impl Rejection {
    fn may_send_again(&self, state: &PasswordState, now: Instant) -> bool {
        let age = now.saturating_duration_since(self.sent);
        if state.changed != self.state.changed {
            return true;
        } else if self.state.is_locked {
            // A locked account rejects the right password too.
            return !state.is_locked || age >= LOCKED_FOR;
        }
        // It then becomes the first failure, and never a further one.
        !state.has_failures && (state.modified != self.state.modified || age >= UNCOUNTED_FOR)
    }
}

impl Rejected {
    pub(super) fn may_send(&self, person: &Person, password: &str, now: Instant) -> bool {
        let key = self.keys.of([&person.id, password]);
        let mut all = self.lock();
        let Some(rejection) = all.get_mut(&key) else { return true };
        rejection.tried = now;
        let may_send = rejection.may_send_again(&person.password, now);
        if may_send {
            all.remove(&key);
        }
        may_send
    }

    pub(super) fn note(&self, person: &Person, password: &str, now: Instant) {
        let mut all = self.lock();
        if all.len() >= PASSWORDS_MAX {
            // Guesses come once, and a job comes again.
            let mut times: Vec<_> = all.values().map(|rejection| rejection.tried).collect();
            let median = *times.select_nth_unstable(PASSWORDS_MAX / 2).1;
            all.retain(|_, rejection| rejection.tried > median);
        }
        let rejection = Rejection { state: person.password.clone(), sent: now, tried: now };
        all.insert(self.keys.of([&person.id, password]), rejection);
    }

    /// Stands for a name and a password in the caller's own tables.
    pub fn key(&self, name: &str, password: &str) -> [u8; 32] {
        self.keys.of([name, password])
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<Key, Rejection>> {
        self.all.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

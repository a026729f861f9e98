//! Keeps a job that repeats an old password from locking its owner out of the directory. Takes the time as input.

use std::collections::HashMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use super::Verdict;
use super::entry::PasswordState;
use crate::logins::result_cache::{Key, Keys};

/// The entry may hide its failures from the service account. Directories usually forget them in half an hour.
const UNCOUNTED_FOR: Duration = Duration::from_secs(60 * 60);

/// For a password that may well be right: the account was locked, or the server did not answer.
const DOUBTFUL_FOR: Duration = Duration::from_secs(10 * 60);

/// At about 200 bytes each.
const PASSWORDS_MAX: usize = 32_768;

/// What names an account for good, and what its entry says of its password.
pub(super) type Account<'a> = (&'a str, &'a PasswordState);

/// The passwords that directories have not accepted, as hashes with a secret of this process.
#[derive(Debug, Default)]
pub struct Rejected {
    keys: Keys,
    all: Mutex<HashMap<Key, Rejection>>,
}

#[derive(Debug)]
struct Rejection {
    /// The entry's state before the password was last sent.
    state: PasswordState,
    /// The outcome of that attempt.
    verdict: Verdict,
    sent: Instant,
    /// How often it was sent before that. Each time doubles the pause.
    repeats: u32,
    /// When a client last came with it.
    tried: Instant,
}

impl Rejection {
    fn may_send_again(&self, state: &PasswordState, now: Instant) -> bool {
        let age = now.saturating_duration_since(self.sent);
        let has_waited = |pause: Duration| age >= pause.saturating_mul(2_u32.saturating_pow(self.repeats));
        if state.changed != self.state.changed {
            true
        } else if self.verdict == Verdict::Unavailable {
            !state.has_failures || has_waited(DOUBTFUL_FOR)
        } else if self.state.is_locked {
            // OpenLDAP shows a lock that has run out until the next bind.
            !state.is_locked || has_waited(DOUBTFUL_FOR)
        } else {
            // The change may be a new password, or the hidden count of this very failure.
            let may_be_new = self.repeats == 0 && state.modified != self.state.modified;
            // It then becomes the first failure, and never a further one.
            !state.has_failures && (may_be_new || has_waited(UNCOUNTED_FOR))
        }
    }
}

impl Rejected {
    /// Fails with the earlier verdict if the password must not be sent.
    pub(super) fn check(
        &self,
        (id, state): Account<'_>,
        password: &str,
        now: Instant,
    ) -> Result<(), Verdict> {
        let mut all = self.lock();
        let Some(rejection) = all.get_mut(&self.key(id, password)) else { return Ok(()) };
        rejection.tried = now;
        if rejection.may_send_again(state, now) { Ok(()) } else { Err(rejection.verdict) }
    }

    /// `verdict` is `Unavailable` if the server did not answer. It may have counted a failure all the same.
    pub(super) fn note(&self, (id, state): Account<'_>, password: &str, verdict: Verdict, now: Instant) {
        let key = self.key(id, password);
        let mut all = self.lock();
        let is_repeated = |it: &Rejection| it.verdict == verdict && it.state.changed == state.changed;
        let repeats =
            all.remove(&key).filter(is_repeated).map_or(0, |earlier| earlier.repeats.saturating_add(1));
        if all.len() >= PASSWORDS_MAX {
            // Guesses come once, and a job comes again.
            let mut times: Vec<_> = all.values().map(|rejection| rejection.tried).collect();
            let median = *times.select_nth_unstable(PASSWORDS_MAX / 2).1;
            all.retain(|_, rejection| rejection.tried > median);
        }
        all.insert(key, Rejection { state: state.clone(), verdict, sent: now, repeats, tried: now });
    }

    pub(super) fn forget(&self, id: &str, password: &str) {
        self.lock().remove(&self.key(id, password));
    }

    /// Stands for a name and a password, also in the caller's own tables.
    pub fn key(&self, name: &str, password: &str) -> [u8; 32] {
        self.keys.of([name, password])
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<Key, Rejection>> {
        self.all.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

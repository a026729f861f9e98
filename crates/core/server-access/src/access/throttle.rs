//! Slows down the guessing of passwords without locking their owners out. Pure: takes the time as input.
//!
//! It delays the check and not the refusal, for which nobody has to wait. Nothing counts across addresses, and a password
//! that was right from an address does not wait for the wrong ones there.

use std::collections::HashMap;
use std::hash::{BuildHasher as _, RandomState};
use std::net::{IpAddr, Ipv6Addr};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// From one address, so many wrong passwords for an account cost nothing, and so do those for so many accounts.
const FREE_PASSWORDS: u32 = 5;
const FREE_ACCOUNTS: u32 = 20;

/// After those, each failure adds a step to the time between two checks.
const STEP: Duration = Duration::from_millis(100);
const PAUSE_MAX: Duration = Duration::from_secs(2);

/// An attempt that would wait longer is refused.
const WAIT_MAX: Duration = Duration::from_secs(8);

/// While somebody guesses, all attempts for the accounts that are guessed from that address are this far apart, about as hashes are.
const ADMISSION_PAUSE: Duration = Duration::from_millis(25);

/// Failures are forgotten after this long without another.
const FORGET_AFTER: Duration = Duration::from_secs(10 * 60);

/// In each table, at about 64 bytes each.
const ENTRIES_MAX: usize = 32_768;

#[derive(Clone, Copy, Hash)]
pub(super) struct Attempt<'a> {
    pub(super) name: &'a str,
    pub(super) password: &'a str,
    pub(super) network: Option<IpAddr>,
}

/// Its keys are hashes with a secret of this process.
#[derive(Debug, Default)]
pub(super) struct Throttle {
    hasher: RandomState,
    tables: Mutex<Tables>,
}

#[derive(Debug, Default)]
struct Tables {
    failures: HashMap<u64, Failures>,
    /// When an attempt was last right.
    right: HashMap<u64, Instant>,
    /// When an attempt at a directory was last wrong.
    wrong: HashMap<u64, Instant>,
}

#[derive(Debug)]
struct Failures {
    count: u32,
    last: Instant,
    /// The latest turn that was given.
    turn: Instant,
    admission: Instant,
}

impl<'a> Attempt<'a> {
    pub(super) fn new(name: &'a str, password: &'a str, client: Option<IpAddr>) -> Self {
        let network = client.map(|client| match client.to_canonical() {
            // One machine has a whole /64.
            IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() >> 64 << 64).into(),
            address @ IpAddr::V4(_) => address,
        });
        Self { name, password, network }
    }
}

impl Throttle {
    /// When the attempt may ask for its turn, whatever its password is; `None` if too many wait already.
    pub(super) fn admission(&self, attempt: &Attempt<'_>, now: Instant) -> Option<Instant> {
        let mut tables = self.lock();
        let is_guessed = |key: &u64| tables.failures.get(key).is_some_and(|failures| failures.turn > now);
        let guessed = self.keys(attempt).into_iter().map(|(key, _)| key).find(is_guessed);
        let Some(failures) = guessed.and_then(|key| tables.failures.get_mut(&key)) else { return Some(now) };
        let next = now.max(failures.admission + ADMISSION_PAUSE);
        (next <= now + WAIT_MAX).then(|| {
            failures.admission = next;
            next
        })
    }

    /// When the password may be checked; `None` if too many wait already.
    pub(super) fn turn(&self, attempt: &Attempt<'_>, now: Instant) -> Option<Instant> {
        let mut tables = self.lock();
        if attempt.network.is_none() || tables.right.contains_key(&self.hasher.hash_one(attempt)) {
            return Some(now);
        }
        let mut turn = now;
        for (key, free) in self.keys(attempt) {
            let Some(failures) = tables.failures.get_mut(&key).filter(|failures| failures.is_recent(now))
            else {
                continue;
            };
            let Some(beyond) = failures.count.checked_sub(free) else { continue };
            let next = now.max(failures.turn + STEP.saturating_mul(beyond + 1).min(PAUSE_MAX));
            if next > now + WAIT_MAX {
                return None;
            }
            failures.turn = next;
            turn = turn.max(next);
        }
        Some(turn)
    }

    pub(super) fn note(&self, attempt: &Attempt<'_>, is_right: bool, now: Instant) {
        let Tables { failures, right, .. } = &mut *self.lock();
        if is_right {
            make_room(right, |at| *at);
            right.insert(self.hasher.hash_one(attempt), now);
            return;
        }
        right.remove(&self.hasher.hash_one(attempt));
        make_room(failures, |failures| (failures.is_recent(now), failures.count, failures.last));
        for (key, _) in self.keys(attempt) {
            let entry =
                failures.entry(key).or_insert(Failures { count: 0, last: now, turn: now, admission: now });
            entry.count = if entry.is_recent(now) { entry.count.saturating_add(1) } else { 1 };
            entry.last = now;
            // The address counts accounts, so that one job with an old password does not slow its neighbours.
            if entry.count > 1 {
                break;
            }
        }
    }

    /// Counts a wrong password only the first time. So a job that repeats one never makes its owner wait.
    pub(super) fn note_wrong_once(&self, attempt: &Attempt<'_>, now: Instant) {
        let earlier = {
            let wrong = &mut self.lock().wrong;
            make_room(wrong, |at| *at);
            wrong.insert(self.hasher.hash_one(attempt), now)
        };
        if earlier.is_none_or(|at| now >= at + FORGET_AFTER) {
            self.note(attempt, false, now);
        }
    }

    /// Those of the account at the address and of the address, with the failures that each has free.
    fn keys(&self, attempt: &Attempt<'_>) -> [(u64, u32); 2] {
        // Active Directory finds the same account for `DOMAIN\name` with any domain.
        let account = attempt.name.find('\\').map_or(attempt.name, |at| &attempt.name[at..]);
        [(Some(account), FREE_PASSWORDS), (None, FREE_ACCOUNTS)]
            .map(|(name, free)| (self.hasher.hash_one((name, attempt.network)), free))
    }

    fn lock(&self) -> MutexGuard<'_, Tables> {
        self.tables.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Failures {
    fn is_recent(&self, now: Instant) -> bool {
        now < self.last + FORGET_AFTER
    }
}

/// Drops the half of a full table that matters least.
fn make_room<T, R: Ord + Copy>(table: &mut HashMap<u64, T>, rank: impl Fn(&T) -> R) {
    if table.len() >= ENTRIES_MAX {
        let mut ranks: Vec<_> = table.values().map(&rank).collect();
        let median = *ranks.select_nth_unstable(ENTRIES_MAX / 2).1;
        table.retain(|_, entry| rank(entry) > median);
    }
}

#[cfg(test)]
mod tests;

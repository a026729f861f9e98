//! Remembers for a while which passwords were right and which were wrong.

use std::collections::HashMap;
use std::fmt;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use sha2::{Digest as _, Sha256};
use tokio::time::Instant;

/// Maximum number of remembered pairs, at about 100 bytes each.
const PAIRS_MAX: usize = 8_192;

/// How long a right password is accepted without hashing. A changed account has another key, so it is checked
/// immediately.
const RIGHT_FOR: Duration = Duration::from_secs(600);

/// How long a wrong password is refused without hashing. A client with an old password in its settings retries every
/// few seconds.
const WRONG_FOR: Duration = Duration::from_secs(30);

/// Stands for a name, a hash and a password. Derived with a secret of this process, so it is useless elsewhere.
pub(crate) type Key = [u8; 32];

/// Makes keys.
pub(crate) struct Keys {
    secret: [u8; 32],
}

/// A bounded cache of results.
#[derive(Default)]
pub(super) struct ResultCache {
    keys: Keys,
    answers: Mutex<HashMap<Key, Answer>>,
}

#[derive(Clone, Copy)]
struct Answer {
    right: bool,
    until: Instant,
}

// === impl Keys ===

impl Keys {
    pub(crate) fn of<const N: usize>(&self, parts: [&str; N]) -> Key {
        let mut hash = Sha256::new().chain_update(self.secret);
        for part in parts {
            hash.update((part.len() as u64).to_be_bytes());
            hash.update(part);
        }
        hash.finalize().into()
    }
}

impl Default for Keys {
    fn default() -> Self {
        let mut secret = [0; 32];
        // Without randomness, the keys are plain hashes. For the life of one process that is no worse than the accounts
        // file itself.
        getrandom::fill(&mut secret).unwrap_or_default();
        Self { secret }
    }
}

impl fmt::Debug for Keys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Keys(..)")
    }
}

// === impl ResultCache ===

impl ResultCache {
    pub(super) fn key<const N: usize>(&self, parts: [&str; N]) -> Key {
        self.keys.of(parts)
    }

    pub(super) fn get(&self, key: &Key, now: Instant) -> Option<bool> {
        let answers = self.answers.lock().unwrap_or_else(PoisonError::into_inner);
        answers.get(key).filter(|answer| answer.until > now).map(|answer| answer.right)
    }

    pub(super) fn remember(&self, key: Key, right: bool, now: Instant) {
        let mut answers = self.answers.lock().unwrap_or_else(PoisonError::into_inner);
        if answers.len() >= PAIRS_MAX {
            answers.retain(|_, answer| answer.until > now);
        }
        if answers.len() >= PAIRS_MAX {
            // Someone who guesses passwords fills the cache with wrong ones, so these are dropped first.
            answers.retain(|_, answer| answer.right);
        }
        if answers.len() >= PAIRS_MAX {
            answers.clear();
        }
        let until = now + if right { RIGHT_FOR } else { WRONG_FOR };
        answers.insert(key, Answer { right, until });
    }
}

impl fmt::Debug for ResultCache {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ResultCache(..)")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn answers_end_and_depend_on_every_part() {
        let (cache, now) = (ResultCache::default(), Instant::now());
        let key = cache.key(["alice", "hash", "secret"]);
        cache.remember(key, true, now);
        assert_eq!(cache.get(&key, now), Some(true));
        assert_eq!(cache.get(&key, now + RIGHT_FOR), None);
        for other in [["alice", "hash", "secreT"], ["alice", "hash2", "secret"], ["alic", "ehash", "secret"]]
        {
            assert_eq!(cache.get(&cache.key(other), now), None, "{other:?}");
        }
        assert_ne!(key, ResultCache::default().key(["alice", "hash", "secret"]));
    }

    #[test]
    fn guesses_do_not_push_out_what_was_right() {
        let (cache, now) = (ResultCache::default(), Instant::now());
        let right = cache.key(["alice", "hash", "secret"]);
        cache.remember(right, true, now);
        for guess in 0..2 * PAIRS_MAX {
            cache.remember(cache.key(["alice", "hash", &guess.to_string()]), false, now);
        }
        assert_eq!(cache.get(&right, now), Some(true));
        assert!(cache.answers.lock().unwrap().len() <= PAIRS_MAX);
    }
}

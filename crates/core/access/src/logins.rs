//! Checks the passwords of accounts. Each pair is hashed once and remembered, only a few are hashed
//! at a time, and an unknown user takes as long as a known one.

pub(crate) mod result_cache;

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use metrics::{counter, gauge};
use sha2::{Digest as _, Sha256};
use tokio::sync::Semaphore;
use tokio::task::spawn_blocking;
use tokio::time::Instant;

use crate::accounts::Account;
use crate::password::{HashedPassword, PASSWORD_BYTES_MAX, Scheme};

use result_cache::ResultCache;

/// Maximum number of passwords waiting to be hashed. At 50 ms each, the last one waits for a few seconds; further ones
/// are refused.
const WAITING_MAX: usize = 64;

/// The checks of passwords that are under way, and the results of earlier ones.
#[derive(Debug)]
pub struct Logins {
    cache: ResultCache,
    hashing: Arc<Semaphore>,
    waiting: AtomicUsize,
}

/// A user who has a password.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KnownUser {
    pub account: Arc<Account>,
}

/// Too many passwords are waiting to be hashed, so this one was not checked. Trying again later may help.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{WAITING_MAX} passwords are already waiting to be checked")]
pub struct TooBusy;

// === impl Logins ===

impl Default for Logins {
    fn default() -> Self {
        // Half of the processors, so that a flood of wrong passwords leaves the other half to requests.
        let processors = std::thread::available_parallelism().map_or(1, std::num::NonZero::get);
        let hashing = Arc::new(Semaphore::new((processors / 2).max(1)));
        Self { cache: ResultCache::default(), hashing, waiting: AtomicUsize::new(0) }
    }
}

impl Logins {
    /// The hash that the password of an unknown user is compared with. It costs as much as those of most accounts.
    pub fn stand_in<'a>(accounts: impl Iterator<Item = &'a Arc<Account>>) -> Option<HashedPassword> {
        let mut costs: HashMap<String, (usize, &HashedPassword)> = HashMap::new();
        for account in accounts {
            costs.entry(cost(&account.hash)).or_insert((0, &account.hash)).0 += 1;
        }
        costs.into_values().max_by_key(|(count, _)| *count).map(|(_, hash)| hash.clone())
    }

    /// Returns the user that the caller has found under this name, if the password is theirs.
    ///
    /// # Errors
    /// [`TooBusy`] if the password cannot be checked at the moment.
    pub async fn check(
        &self,
        name: &str,
        known: Option<KnownUser>,
        stand_in: &HashedPassword,
        password: &str,
    ) -> Result<Option<KnownUser>, TooBusy> {
        if password.len() > PASSWORD_BYTES_MAX {
            return Ok(None);
        }
        let account = known.map(|known| known.account);
        let hash = account.as_ref().map_or(stand_in, |account| &account.hash).clone();
        let key = self.cache.key([name, hash.as_str(), password]);
        let right = match self.cache.get(&key, Instant::now()) {
            Some(right) => right,
            None => self.hash(&key, hash, password).await?,
        };
        counter!("gossamer_access_logins_total", "outcome" => if right && account.is_some() { "right" } else { "wrong" })
            .increment(1);
        Ok(account.filter(|_| right).map(|account| KnownUser { account }))
    }

    async fn hash(
        &self,
        key: &result_cache::Key,
        hash: HashedPassword,
        password: &str,
    ) -> Result<bool, TooBusy> {
        let _place = Waiting::enter(&self.waiting)?;
        let Ok(permit) = Arc::clone(&self.hashing).acquire_owned().await else { return Err(TooBusy) };
        // Clients send several requests at once, and an earlier one may have been checked in the meantime.
        if let Some(right) = self.cache.get(key, Instant::now()) {
            return Ok(right);
        }
        counter!("gossamer_access_hashes_total").increment(1);
        let password = password.to_owned();
        let checked = spawn_blocking(move || {
            let right = hash.is_of(&password);
            drop(permit);
            right
        });
        let right = checked.await.unwrap_or(false);
        self.cache.remember(*key, right, Instant::now());
        Ok(right)
    }
}

// === impl KnownUser ===

impl KnownUser {
    /// A value that changes with the user's password. Tokens that were issued for the old password are recognised by
    /// it. It reveals nothing about the password, because the hash is salted.
    pub fn stamp(&self) -> String {
        let Account { name, hash, groups: _ } = &*self.account;
        let digest = Sha256::new()
            .chain_update(b"gossamer account stamp 1\0")
            .chain_update(name.as_str())
            .chain_update(b"\0")
            .chain_update(hash.as_str())
            .finalize();
        digest.iter().take(16).fold(String::with_capacity(32), |mut text, byte| {
            let _ = std::fmt::Write::write_fmt(&mut text, format_args!("{byte:02x}"));
            text
        })
    }
}

/// The part of a hash that determines its cost.
fn cost(hash: &HashedPassword) -> String {
    let fields = match hash.scheme() {
        Scheme::Argon2id => 4,
        Scheme::Bcrypt => 3,
    };
    hash.as_str().splitn(fields + 1, '$').take(fields).collect::<Vec<_>>().join("$")
}

// === waiting ===

/// A place in the queue, freed when dropped.
struct Waiting<'a>(&'a AtomicUsize);

impl<'a> Waiting<'a> {
    fn enter(waiting: &'a AtomicUsize) -> Result<Self, TooBusy> {
        let place = Self(waiting);
        let before = waiting.fetch_add(1, Ordering::Relaxed);
        gauge!("gossamer_access_hashes_waiting").set(u32::try_from(before).unwrap_or(u32::MAX));
        if before >= WAITING_MAX {
            counter!("gossamer_access_logins_total", "outcome" => "busy").increment(1);
            return Err(TooBusy);
        }
        Ok(place)
    }
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests;

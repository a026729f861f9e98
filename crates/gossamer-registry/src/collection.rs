//! Garbage collection, while pushes continue.
//!
//! Whatever is removed from a repository, the transaction that removes it has checked that decision. So a push happens
//! either before it, and what the push references is kept, or after it, and the client is told what is missing.
//! A blob that no repository has any longer loses its row after the grace period, and its bytes after that.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Instant;

use gossamer_oci::{Digest, RepositoryName};
use time::OffsetDateTime;
use tokio::sync::Notify;

use crate::catalog::Change;
use crate::{Error, Registry};

mod attachments;
mod orphans;
mod pattern;
mod plan;
mod plausibility;
mod report;
mod run;
pub(crate) mod slices;

pub(crate) use plan::Inventory;
pub use plan::{CollectionPolicy, Item, Removal, Rule};
pub(crate) use plausibility::Amounts;
pub use report::{Collection, CollectionOptions, CollectionReport, StoreEntry, UndoReport};

/// Rows read at once.
const BATCH: usize = 256;

/// Keeps publishing and removing the same blob apart, within this process.
#[derive(Default)]
pub(crate) struct Guards {
    busy: Mutex<HashMap<Digest, Busy>>,
    freed: Notify,
}

enum Busy {
    Publishing(usize),
    Removing,
}

/// A blob that is being published or removed. Work that continues after its future was dropped must own the guard.
pub(crate) struct Guard {
    guards: Arc<Guards>,
    digest: Digest,
}

/// When clients last asked for each blob, so that it is recorded only from time to time.
#[derive(Default)]
pub(crate) struct BlobRequests {
    last: Mutex<HashMap<(RepositoryName, Digest), Instant>>,
}

// === impl Guards ===

impl Guards {
    /// Waits until the blob is not being removed, and prevents its removal while the guard is held.
    pub(crate) async fn publish(self: &Arc<Self>, digest: Digest) -> Guard {
        self.wait(digest, true).await
    }

    /// Waits until the blob is neither being published nor removed, and prevents both while the guard is held.
    pub(crate) async fn exclusive(self: &Arc<Self>, digest: Digest) -> Guard {
        self.wait(digest, false).await
    }

    async fn wait(self: &Arc<Self>, digest: Digest, publish: bool) -> Guard {
        loop {
            let freed = self.freed.notified();
            if self.begin(digest, publish) {
                return Guard { guards: Arc::clone(self), digest };
            }
            freed.await;
        }
    }

    /// `None` if the blob is being published or removed.
    fn remove(self: &Arc<Self>, digest: Digest) -> Option<Guard> {
        // Not `then_some`: dropping an unused guard would release the publisher's.
        self.begin(digest, false).then(|| Guard { guards: Arc::clone(self), digest })
    }

    fn begin(&self, digest: Digest, publish: bool) -> bool {
        let mut busy = self.busy.lock().unwrap_or_else(PoisonError::into_inner);
        match (busy.get_mut(&digest), publish) {
            (Some(Busy::Publishing(count)), true) => *count += 1,
            (Some(Busy::Publishing(_)), false) | (Some(Busy::Removing), _) => return false,
            (None, true) => drop(busy.insert(digest, Busy::Publishing(1))),
            (None, false) => drop(busy.insert(digest, Busy::Removing)),
        }
        true
    }
}

impl Drop for Guard {
    fn drop(&mut self) {
        let mut busy = self.guards.busy.lock().unwrap_or_else(PoisonError::into_inner);
        match busy.get_mut(&self.digest) {
            Some(Busy::Publishing(count)) if *count > 1 => *count -= 1,
            Some(Busy::Publishing(_) | Busy::Removing) | None => {
                busy.remove(&self.digest);
                self.guards.freed.notify_waiters();
            }
        }
    }
}

// === impl BlobRequests ===

impl BlobRequests {
    /// Whether it is time to record again that the blob was asked for.
    fn is_due(&self, key: (RepositoryName, Digest), every: std::time::Duration) -> bool {
        /// The maximum number of entries, of about 150 bytes each. Beyond it, all requests are recorded again.
        const ENTRIES_MAX: usize = 65_536;
        #[expect(clippy::disallowed_methods, reason = "only measures how long ago it was recorded")]
        let now = Instant::now();
        let mut last = self.last.lock().unwrap_or_else(PoisonError::into_inner);
        if last.len() >= ENTRIES_MAX {
            last.clear();
        }
        let is_due = last.get(&key).is_none_or(|before| now.duration_since(*before) >= every);
        if is_due {
            last.insert(key, now);
        }
        is_due
    }
}

// === impl Registry ===

impl Registry {
    /// Records that a client has asked whether the blob exists and may be about to reference it. The blob is then kept
    /// for the grace period.
    pub async fn touch_blob(&self, repository: &RepositoryName, digest: &Digest) {
        let every = std::time::Duration::from_secs(self.inner.collection.grace_seconds / 4);
        if self.inner.blob_requests.is_due((repository.clone(), *digest), every) {
            let (repository, digest, at) = (repository.clone(), *digest, OffsetDateTime::now_utc());
            // Where nothing can be written, nothing is collected either.
            let _unwritten = self.inner.catalog.apply(Change::TouchBlob { repository, digest, at }).await;
        }
    }

    /// Takes the turn for work that one core at a time does, from now for `ttl`, or extends a turn that this core has.
    /// Returns whether this core has the turn. Times are the database's own.
    pub async fn lease(&self, name: &'static str, ttl: std::time::Duration) -> Result<bool, Error> {
        let ttl = ttl.try_into().unwrap_or(time::Duration::MAX);
        let change = Change::Lease { name, holder: self.inner.holder.clone(), ttl };
        Ok(self.inner.catalog.apply(change).await?.count > 0)
    }

    /// Gives up the turn, so that another core can take it.
    pub async fn end_lease(&self, name: &'static str) -> Result<(), Error> {
        self.lease(name, std::time::Duration::ZERO).await.map(drop)
    }
}

#[cfg(test)]
mod tests;

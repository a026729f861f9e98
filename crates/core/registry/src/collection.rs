//! Garbage collection, while pushes continue.
//!
//! Whatever is removed from a repository, the transaction that removes it has checked that decision. So a push happens
//! either before it, and what the push references is kept, or after it, and the client is told what is missing.
//! A blob that no repository has any longer loses its row after the grace period, and its bytes after that.

use gossamer_oci::{Digest, RepositoryName};
use time::OffsetDateTime;

use crate::catalog::Change;
use crate::{Error, Registry};

mod orphans;
mod plausibility;
mod report;
mod run;
mod stopped;
mod turn;

pub(crate) use report::LISTED_MAX;
pub use report::{Collection, CollectionOptions, CollectionReport, StoreEntry, UndoReport};

/// Rows read at once.
const BATCH: usize = 256;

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

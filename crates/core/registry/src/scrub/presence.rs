//! The check that all blobs exist. A store rarely loses only one, so each loss that is noticed asks for it.
//! `gossamer repair` can have it hash them too.
//!
//! It goes page by page and keeps no position, so that any core can take the next page. Only the wish for it is in the
//! catalog, where it outlasts a restart and every core sees it.

use futures::{StreamExt as _, stream};
use gossamer_oci::Digest;
use time::{Duration, OffsetDateTime};
use tracing::warn;

use crate::catalog::{Change, StoredBlob};
use crate::{Error, Registry};

/// A page takes about a second in a bucket.
const PAGE: usize = if cfg!(test) { 4 } else { 500 };

/// A page that is hashed ends after the blob that reaches this size, so that its request takes seconds.
const HASHED_BYTES_MAX: u64 = 512 << 20;

/// Leaves the disk and the bucket to downloads.
const AT_ONCE: usize = 8;

/// The row of `leases` that lasts until a check has reached the last blob.
const WANTED: &str = "blobs-unchecked";
const LASTS: Duration = Duration::weeks(1_000);

/// The lease of the core that checks in the background. It is renewed with each page.
const TURN: &str = "blobs-checking";
const TURN_LASTS: std::time::Duration = std::time::Duration::from_secs(60);

impl Registry {
    /// Marks the missing ones among the blobs that follow `after`, without reading any content. Returns where to go on,
    /// or `None` after the last blob, which ends the check for all cores.
    ///
    /// # Errors
    /// The store is not this catalog's, or cannot say whether it has a blob. The page then counts as unchecked.
    pub async fn check_presence(&self, after: Option<Digest>) -> Result<Option<Digest>, Error> {
        let page = self.page_after(after).await?;
        let next = page.last().filter(|_| page.len() == PAGE).map(|(digest, _)| *digest);
        let looks = stream::iter(page).map(|(digest, stored)| self.look_for(digest, stored));
        let outcomes: Vec<_> = looks.buffer_unordered(AT_ONCE).collect().await;
        self.end_page(outcomes, next).await
    }

    /// Like [`check_presence`](Self::check_presence), but it hashes the blobs, and moves damaged ones to quarantine.
    pub async fn check_hashes(&self, after: Option<Digest>) -> Result<Option<Digest>, Error> {
        let page = self.page_after(after).await?;
        let mut digests = Vec::new();
        let mut bytes = 0;
        for (digest, stored) in &page {
            digests.push(*digest);
            bytes += stored.size;
            if bytes >= HASHED_BYTES_MAX {
                break;
            }
        }
        let is_last = page.len() < PAGE && digests.len() == page.len();
        let next = if is_last { None } else { digests.last().copied() };
        let hashes = stream::iter(digests).map(|digest| self.hash_unless_gone(digest));
        let outcomes: Vec<_> = hashes.buffer_unordered(AT_ONCE).collect().await;
        self.end_page(outcomes, next).await
    }

    /// Whether a blob was lost, and no check has ended since.
    pub async fn is_presence_check_wanted(&self) -> Result<bool, Error> {
        let end = self.query(|catalog| catalog.lease_end(WANTED)).await?;
        // The margin is for the clock of the database.
        Ok(end.is_some_and(|end| end - OffsetDateTime::now_utc() > Duration::WEEK))
    }

    /// Checks from `position` on, while a check is wanted and it is this core's turn. After an error, `position` is
    /// where the next call goes on.
    pub async fn finish_presence_check(&self, position: &mut Option<Digest>) -> Result<(), Error> {
        while self.is_presence_check_wanted().await? && self.take_presence_turn().await? {
            *position = self.check_presence(*position).await?;
            if position.is_none() {
                break;
            }
        }
        *position = None;
        Ok(())
    }

    /// Returns when this core has noticed a loss.
    pub async fn until_loss(&self) {
        self.inner.loss.notified().await;
    }
}

impl Registry {
    /// A failure must not change the answer to the request that has met the loss.
    pub(super) async fn want_presence_check(&self) {
        match self.record_wanted(LASTS).await {
            Ok(()) => self.inner.loss.notify_one(),
            Err(error) => warn!(%error, "Cannot start a check that all blobs exist; run `gossamer repair`"),
        }
    }

    async fn page_after(&self, after: Option<Digest>) -> Result<Vec<(Digest, StoredBlob)>, Error> {
        // A disk that is not mounted has lost nothing.
        self.check_store().await?;
        let after = after.map(|digest| digest.to_string()).unwrap_or_default();
        self.query(move |catalog| catalog.undamaged_blobs(&after, PAGE)).await
    }

    async fn end_page(
        &self,
        outcomes: Vec<Result<(), Error>>,
        next: Option<Digest>,
    ) -> Result<Option<Digest>, Error> {
        outcomes.into_iter().collect::<Result<(), Error>>()?;
        if next.is_none() && self.is_presence_check_wanted().await? {
            self.record_wanted(Duration::ZERO).await?;
        }
        Ok(next)
    }

    async fn hash_unless_gone(&self, digest: Digest) -> Result<(), Error> {
        match self.scrub_blob(&digest).await {
            // Damage is recorded by now, and a blob that was collected meanwhile is no loss.
            Ok(_) | Err(Error::Damaged(_) | Error::BlobUnknown(_)) => Ok(()),
            Err(error) => Err(error),
        }
    }

    async fn record_wanted(&self, ttl: Duration) -> Result<(), Error> {
        self.inner.catalog.apply(Change::Lease { name: WANTED, holder: String::new(), ttl }).await.map(drop)
    }

    /// A core that shares nothing need not wait for the lease of its own last run.
    async fn take_presence_turn(&self) -> Result<bool, Error> {
        Ok(!self.inner.is_shared || self.lease(TURN, TURN_LASTS).await?)
    }

    async fn look_for(&self, digest: Digest, stored: StoredBlob) -> Result<(), Error> {
        let is_there = self.inner.store.has(&digest, &stored).await;
        if !is_there.inspect_err(|error| warn!(%digest, %error, "Cannot see whether a blob exists"))? {
            self.mark_if_missing(digest).await?;
        }
        Ok(())
    }
}

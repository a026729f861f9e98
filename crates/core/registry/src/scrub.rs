//! Detects damage: content that no longer matches its digest.

use std::sync::Arc;
use std::time::Duration;

use gossamer_oci::Digest;
use rustix::io::Errno;
use time::OffsetDateTime;
use tracing::{error, warn};

use crate::blobs::objects::Objects;
use crate::catalog::Change;
use crate::store::{hash, hash_object};
use crate::{Error, Registry, blocking};

mod missing;
mod presence;

/// Blobs looked up at once.
const BATCH: usize = 64;

/// The result of a scrub.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ScrubReport {
    /// Blobs that were hashed again.
    pub blobs: u64,
    pub bytes: u64,
    /// Those of them that are missing, or damaged and now in quarantine.
    pub damaged: Vec<Digest>,
}

/// The state of a blob's content.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Intact,
    Damaged,
    Gone,
}

// === impl Registry ===

impl Registry {
    /// Reads a blob and verifies its digest. A damaged blob is moved to `quarantine/`, so that it is no longer served
    /// and a push of the same content repairs it. Returns the blob's size in bytes.
    ///
    /// # Errors
    /// [`Error::Damaged`] after it was moved or if it is missing; [`Error::BlobUnknown`].
    pub(crate) async fn scrub_blob(&self, digest: &Digest) -> Result<u64, Error> {
        let digest = *digest;
        let stored = self.query(move |catalog| catalog.stored(&digest)).await?;
        let stored = stored.ok_or(Error::BlobUnknown(digest))?;
        let state = match (&self.inner.objects, &stored.location) {
            (None, _) => {
                let files = self.inner.files.clone();
                blocking::run(move || judge(&digest, hash(&files, &digest))).await?
            }
            (Some(objects), Some(location)) => judge(&digest, hash_object(objects, location, &digest).await)?,
            (Some(_), None) => return Err(Error::Damaged(digest)),
        };
        if state == State::Intact {
            let at = OffsetDateTime::now_utc();
            self.inner.catalog.apply(Change::Scrubbed { digest, at }).await?;
            return Ok(stored.size);
        }
        let is_damaged = match (&self.inner.objects, stored.location.clone()) {
            (Some(objects), Some(location)) => {
                self.quarantine_object(objects, &digest, (location, state)).await?
            }
            (Some(_) | None, _) => self.quarantine_file(digest).await?,
        };
        if !is_damaged {
            return Ok(stored.size); // it was pushed again meanwhile
        }
        metrics::counter!("gossamer_registry_blobs_quarantined_total").increment(1);
        if state == State::Gone {
            missing::report(digest, &stored);
        } else {
            error!(%digest, "A blob is damaged and was moved to quarantine");
        }
        self.want_presence_check().await;
        Err(Error::Damaged(digest))
    }

    /// Hashes a blob, and records whether it is lost or back.
    pub async fn check_blob(&self, digest: Digest) -> Result<(), Error> {
        self.check_store().await?;
        if self.query(move |catalog| catalog.damaged(&digest)).await?.is_some() {
            return self.recover(digest).await;
        }
        match self.scrub_blob(&digest).await {
            Ok(_) | Err(Error::Damaged(_)) => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// Moves a damaged object to quarantine. Returns `false` if the blob is stored in another object by now.
    async fn quarantine_object(
        &self,
        objects: &Objects,
        digest: &Digest,
        (location, state): (Arc<str>, State),
    ) -> Result<bool, Error> {
        let change = quarantine(*digest, Some(Arc::clone(&location)));
        let is_damaged = self.inner.catalog.apply(change).await?.count > 0;
        if is_damaged && state == State::Damaged {
            objects.quarantine(&location, digest).await?;
        }
        Ok(is_damaged)
    }

    /// Moves a damaged file to quarantine. Returns `false` if a push has replaced it in the meantime. One guard covers
    /// checking, moving and recording, so that a push of the same content happens either before or after.
    async fn quarantine_file(&self, digest: Digest) -> Result<bool, Error> {
        let (inner, guard) = (Arc::clone(&self.inner), self.inner.guards.exclusive(digest).await);
        let work = move || {
            let state = judge(&digest, hash(&inner.files, &digest))?;
            if state == State::Intact {
                return Ok(false);
            }
            // This comes before the blob is recorded as damaged: if even this fails, the problem is the disk and not
            // the blob.
            if state == State::Damaged {
                inner.files.quarantine(&digest)?;
            }
            tokio::runtime::Handle::current().block_on(inner.catalog.apply(quarantine(digest, None)))?;
            Ok(true)
        };
        blocking::run_under(guard, work).await
    }

    /// Verifies blobs that were not verified for `age`, the oldest first, reading at most `bytes_per_second`, until
    /// `until`. Before that, looks whether damaged or missing blobs are back.
    pub async fn scrub(
        &self,
        age: Duration,
        bytes_per_second: u64,
        until: impl Fn() -> bool + Send,
    ) -> Result<ScrubReport, Error> {
        self.check_store().await?;
        let (mut found, before) = (ScrubReport::default(), OffsetDateTime::now_utc() - age);
        let mut after = String::new();
        while !until()
            && let Some(last) = self.recover_after(after).await?
        {
            after = last.to_string();
        }
        let mut failed = Vec::new();
        loop {
            let limit = BATCH.saturating_add(failed.len());
            let mut batch = self.query(move |catalog| catalog.unscrubbed(before, limit)).await?;
            batch.retain(|digest| !failed.contains(digest));
            if batch.is_empty() {
                return Ok(found);
            }
            for digest in batch {
                if until() {
                    return Ok(found);
                }
                match self.scrub_blob(&digest).await {
                    Ok(bytes) => {
                        found.bytes += bytes;
                        found.blobs += 1;
                        let pause = bytes as f64 / bytes_per_second.max(1) as f64;
                        tokio::time::sleep(Duration::from_secs_f64(pause)).await;
                    }
                    Err(Error::Damaged(digest)) => {
                        found.blobs += 1;
                        found.damaged.push(digest);
                    }
                    Err(Error::BlobUnknown(_)) => {}
                    Err(error) => {
                        warn!(%digest, %error, "Cannot hash a blob again, will try with the next scrub");
                        failed.push(digest);
                    }
                }
            }
        }
    }

    /// Blobs that are in quarantine or missing, and were not pushed again.
    pub async fn damaged_blobs(&self) -> Result<Vec<Digest>, Error> {
        let limit = self.inner.limits.page_max;
        self.query(move |catalog| catalog.damaged_blobs("", limit)).await
    }
}

/// Determines a blob's state from the digest of its content. An unreadable sector (EIO) counts as damage, too.
fn judge(digest: &Digest, hashed: Result<Option<Digest>, Error>) -> Result<State, Error> {
    match hashed {
        Ok(Some(actual)) if actual == *digest => Ok(State::Intact),
        Ok(Some(_)) => Ok(State::Damaged),
        Ok(None) => Ok(State::Gone),
        Err(error) if is_unreadable(&error) => Ok(State::Damaged),
        Err(error) => Err(error),
    }
}

pub(crate) fn is_unreadable(error: &Error) -> bool {
    matches!(error, Error::Io(error) if Errno::from_io_error(error) == Some(Errno::IO))
}

fn quarantine(digest: Digest, location: Option<Arc<str>>) -> Change {
    Change::Quarantine { digest, location, at: OffsetDateTime::now_utc() }
}

#[cfg(test)]
mod tests;

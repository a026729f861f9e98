//! Blobs that the catalog has and the store lacks. Clients are told that they are unknown, so that a push repairs them,
//! and they are served again as soon as their content is back.

use std::io;
use std::sync::Arc;

use gossamer_oci::Digest;
use time::OffsetDateTime;
use tracing::{error, info, warn};

use super::{BATCH, State, hash, hash_object, judge, quarantine};
use crate::blobs::objects::Objects;
use crate::catalog::{Change, CollectionChange, StoredBlob};
use crate::{Error, Registry, blocking};

// === impl Registry ===

impl Registry {
    /// Whether the store has something of the right size where the catalog expects the blob.
    pub(crate) async fn is_in_store(&self, digest: Digest, stored: &StoredBlob) -> Result<bool, Error> {
        let size = match (&self.inner.objects, &stored.location) {
            (Some(objects), Some(location)) => objects.size(location).await?,
            (Some(_), None) => None,
            (None, _) => {
                let path = self.inner.files.blob(&digest);
                match blocking::run(move || Ok(path.symlink_metadata())).await? {
                    Err(error) if error.kind() == io::ErrorKind::NotFound => None,
                    found => Some(found?.len()),
                }
            }
        };
        Ok(size == Some(stored.size))
    }

    /// Whether the store lacks a blob, even if no read has noticed that.
    pub(crate) async fn is_gone(&self, digest: Digest) -> Result<bool, Error> {
        let Some(stored) = self.query(move |catalog| catalog.stored(&digest)).await? else { return Ok(true) };
        Ok(!self.is_in_store(digest, &stored).await?)
    }

    /// Marks a blob that a read did not find whole, unless it was pushed again or collected in the meantime.
    pub(crate) async fn mark_missing(&self, digest: Digest) {
        match self.mark_if_missing(digest).await {
            Ok(true) => self.want_presence_check().await,
            Ok(false) => {}
            Err(error) => warn!(%digest, %error, "Cannot record that a blob is missing"),
        }
    }

    /// Returns whether it has marked the blob.
    pub(super) async fn mark_if_missing(&self, digest: Digest) -> Result<bool, Error> {
        let _no_push = self.inner.guards.exclusive(digest).await;
        let Some(stored) = self.query(move |catalog| catalog.stored(&digest)).await? else {
            return Ok(false);
        };
        if self.is_in_store(digest, &stored).await? {
            return Ok(false);
        }
        let is_marked =
            self.inner.catalog.apply(quarantine(digest, stored.location.clone())).await?.count > 0;
        if is_marked {
            report(digest, &stored);
        }
        Ok(is_marked)
    }

    /// Verifies a damaged or missing blob whose content is back, and serves it again.
    pub(crate) async fn recover(&self, digest: Digest) -> Result<(), Error> {
        // Many requests may ask at once; one of them hashes.
        let guard = Arc::new(self.inner.guards.exclusive(digest).await);
        let Some(stored) = self.query(move |catalog| catalog.damaged(&digest)).await? else { return Ok(()) };
        let location = if let Some(objects) = &self.inner.objects {
            let Some(location) = whole_copy(objects, &digest, stored.size).await? else { return Ok(()) };
            Some(location.into())
        } else {
            // A file of another size may still be on its way back.
            if !self.is_in_store(digest, &stored).await? {
                return Ok(());
            }
            let files = self.inner.files.clone();
            let state = blocking::run_under(Arc::clone(&guard), move || {
                let state = judge(&digest, hash(&files, &digest))?;
                if state == State::Damaged {
                    files.quarantine(&digest)?;
                }
                Ok(state)
            });
            if state.await? != State::Intact {
                return Ok(());
            }
            None
        };
        let change = CollectionChange::Recovered { digest, location, at: OffsetDateTime::now_utc() };
        if self.inner.catalog.apply(Change::Collection(change)).await?.count > 0 {
            info!(%digest, "A blob that was missing is back");
        }
        Ok(())
    }

    /// Looks for the content of the next damaged or missing blobs. Returns the last of them, if there were any.
    pub(super) async fn recover_after(&self, after: String) -> Result<Option<Digest>, Error> {
        let digests = self.query(move |catalog| catalog.damaged_blobs(&after, BATCH)).await?;
        for digest in &digests {
            if let Err(error) = self.recover(*digest).await {
                warn!(%digest, %error, "Cannot look for a missing blob, will try with the next scrub");
            }
        }
        Ok(digests.last().copied())
    }
}

pub(super) fn report(digest: Digest, stored: &StoredBlob) {
    metrics::counter!("gossamer_registry_blobs_missing_total").increment(1);
    let file = crate::blobs::files::location(&digest);
    let location = stored.location.as_deref().unwrap_or(&file);
    error!(%digest, location, "A blob is missing or incomplete in the store; put it back or push it again");
}

/// An object with the blob's content. Any attempt will do: a restored catalog may name one that was since replaced.
async fn whole_copy(objects: &Objects, digest: &Digest, size: u64) -> Result<Option<String>, Error> {
    for location in objects.copies(digest, size).await? {
        match judge(digest, hash_object(objects, &location, digest).await)? {
            State::Intact => return Ok(Some(location)),
            State::Damaged => objects.quarantine(&location, digest).await?,
            State::Gone => {}
        }
    }
    Ok(None)
}

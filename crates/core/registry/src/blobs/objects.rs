//! Blobs as objects in S3, Google Cloud Storage or Azure.
//!
//! An object is written once, under a unique name, and never modified: the catalog records which object holds a blob. A
//! push and the removal of an old object therefore never conflict, whichever cores they run on, and an object that was
//! never linked is garbage.

use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt as _;
use futures::stream::BoxStream;
use futures::{StreamExt, TryStreamExt};
use gossamer_oci::Digest;
use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt};
use time::OffsetDateTime;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;
use tracing::warn;

use super::files::ListedObject;
use crate::config::ObjectsConfig;
use crate::model::UploadId;
use crate::{Cause, Error};

mod client;
mod copy;
mod failure;
mod open;
mod presence;
mod probe;
mod read;
mod sink;
mod small;
mod transport;

use client::ClientSource;
pub(crate) use failure::{failed, is_truncated};
use open::locate;
pub(crate) use sink::ObjectSink;

/// The prefix of blobs.
const BLOBS: &str = "blobs";

/// The prefix of uploaded parts.
const UPLOADS: &str = "uploads";

/// The prefix of damaged blobs.
const QUARANTINE: &str = "quarantine";

/// Buffers for parts of uploads, of 16 MiB each: 1 GiB in total. Every large upload holds one until it ends, and uses a
/// second one while some are free.
const BUFFERS_MAX: usize = 64;

/// How long an upload waits for a buffer: long enough for other uploads to finish, and shorter than the timeouts of
/// common proxies.
const BUFFER_WAIT: Duration = Duration::from_secs(30);

/// Objects removed concurrently.
const REMOVALS: usize = 16;

/// A bucket, or the part of it below a prefix. Cheap to clone.
#[derive(Clone, Debug)]
pub(crate) struct Objects {
    client: Arc<client::ClientSource>,
    prefix: Path,
    /// How long redirect URLs are valid; `None` if clients are not redirected.
    redirect: Option<Duration>,
    /// Free buffers.
    buffers: Arc<Semaphore>,
    last_write: Arc<probe::LastWrite>,
}

// === impl Objects ===

impl Objects {
    /// Reads credentials from the environment; `options` take precedence. Sends no request.
    pub(crate) fn open(config: &ObjectsConfig) -> Result<Self, Cause> {
        let (_, prefix) = locate(&config.url)?;
        if config.url.query().is_some() || config.url.fragment().is_some() {
            warn!(
                "What follows the path in the URL of objects has no effect; settings belong into `options`"
            );
        }
        let last_write = Arc::default();
        let client = Arc::new(ClientSource::open(config, &last_write)?);
        let redirect = config.redirect_seconds.map(Duration::from_secs);
        let buffers = Arc::new(Semaphore::new(BUFFERS_MAX));
        Ok(Self { client, prefix, redirect, buffers, last_write })
    }

    fn store(&self) -> Arc<dyn ObjectStore> {
        self.client.current().store
    }

    /// The object in which an upload stores a blob: nothing else writes there.
    pub(crate) fn location(digest: &Digest, upload: &UploadId) -> String {
        let hex = digest.hex();
        let folder = hex.get(..2).unwrap_or_default();
        format!("{BLOBS}/{}/{folder}/{hex}/{upload}", digest.algorithm())
    }

    /// The object for the next part of an upload. Concurrent appends write to different objects.
    pub(crate) fn part(upload: &UploadId, start: u64, attempt: &UploadId) -> String {
        format!("{UPLOADS}/{upload}/{start}-{attempt}")
    }

    pub(crate) fn sink(&self, location: String) -> ObjectSink {
        ObjectSink::new(self.clone(), location)
    }

    /// Waits for a buffer.
    ///
    /// # Errors
    /// [`Error::TooManyUploads`].
    async fn buffer(&self) -> Result<OwnedSemaphorePermit, Error> {
        match timeout(BUFFER_WAIT, Arc::clone(&self.buffers).acquire_owned()).await {
            Ok(buffer) => buffer.map_err(|_| Error::Closed),
            Err(_) => {
                metrics::counter!("gossamer_registry_uploads_refused_total").increment(1);
                Err(Error::TooManyUploads { limit: BUFFERS_MAX })
            }
        }
    }

    /// A buffer, if one is free immediately.
    fn spare_buffer(&self) -> Option<OwnedSemaphorePermit> {
        Arc::clone(&self.buffers).try_acquire_owned().ok()
    }

    /// Moves a damaged blob out of the way and keeps it for inspection.
    pub(crate) async fn quarantine(&self, location: &str, digest: &Digest) -> Result<(), Error> {
        let kept = format!("{QUARANTINE}/{}-{}", digest.algorithm(), digest.hex());
        self.copy(location, &kept).await?;
        self.remove(vec![location.to_owned()]).await
    }

    /// Removes objects. Objects that no longer exist count as removed.
    pub(crate) async fn remove(&self, locations: Vec<String>) -> Result<(), Error> {
        // Boxed, because the compiler cannot prove that the futures of a borrowing closure are `Send`.
        let removals: Vec<_> =
            locations.into_iter().map(|location| self.remove_one(location).boxed()).collect();
        futures::stream::iter(removals).buffer_unordered(REMOVALS).try_collect().await
    }

    async fn remove_one(&self, location: String) -> Result<(), Error> {
        match self.store().delete(&self.path(&location)).await {
            Ok(()) | Err(object_store::Error::NotFound { .. }) => Ok(()),
            Err(error) => Err(failed(error)),
        }
    }

    /// All objects of blobs and uploads, in no particular order.
    pub(crate) fn list(&self) -> BoxStream<'static, Result<ListedObject, Error>> {
        self.list_below(BLOBS).chain(self.list_below(UPLOADS)).boxed()
    }

    /// All objects in a folder, at any depth and in no particular order.
    pub(crate) fn list_below(&self, folder: &str) -> BoxStream<'static, Result<ListedObject, Error>> {
        let prefix = self.prefix.clone();
        self.store()
            .list(Some(&self.path(folder)))
            .map_err(failed)
            .try_filter_map(move |object| {
                let parts = object
                    .location
                    .prefix_match(&prefix)
                    .map(|parts| parts.map(|part| part.as_ref().to_owned()).collect::<Vec<_>>().join("/"));
                let seconds = object.last_modified.timestamp();
                let modified =
                    OffsetDateTime::from_unix_timestamp(seconds).unwrap_or(OffsetDateTime::UNIX_EPOCH);
                futures::future::ready(Ok(parts.map(|location| ListedObject {
                    location,
                    size: object.size,
                    modified,
                })))
            })
            .boxed()
    }

    /// The URL from which a client can fetch the object directly; `None` unless redirects are configured.
    pub(crate) async fn signed_url(&self, location: &str) -> Result<Option<String>, Error> {
        let (Some(signer), Some(ttl)) = (self.client.current().signer, self.redirect) else {
            return Ok(None);
        };
        let url = signer.signed_url(http::Method::GET, &self.path(location), ttl).await.map_err(failed)?;
        Ok(Some(url.into()))
    }

    /// This part of the bucket, and each that contains it.
    pub(crate) fn ancestors(&self) -> impl Iterator<Item = Self> {
        let depths = (0..=self.prefix.parts().count()).rev();
        depths.map(|depth| Self { prefix: self.prefix.parts().take(depth).collect(), ..self.clone() })
    }

    /// The prefix of `other` in this bucket, if one of the two prefixes contains the other.
    pub(crate) fn nested(&self, other: &Self) -> Option<Self> {
        let is_nested =
            self.prefix.prefix_matches(&other.prefix) || other.prefix.prefix_matches(&self.prefix);
        is_nested.then(|| Self { prefix: other.prefix.clone(), ..self.clone() })
    }

    fn path(&self, location: &str) -> Path {
        self.prefix.parts().chain(Path::from(location).parts()).collect()
    }
}

#[cfg(test)]
mod tests;

//! Blobs as objects in S3, Google Cloud Storage or Azure.
//!
//! An object is written once, under a unique name, and never modified: the catalog records which object holds a blob. A
//! push and the removal of an old object therefore never conflict, whichever cores they run on, and an object that was
//! never linked is garbage.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt as _;
use futures::stream::BoxStream;
use futures::{StreamExt, TryStreamExt};
use gossamer_oci::Digest;
use object_store::aws::AmazonS3Builder;
use object_store::azure::MicrosoftAzureBuilder;
use object_store::gcp::GoogleCloudStorageBuilder;
use object_store::path::Path;
use object_store::signer::Signer;
use object_store::{GetOptions, GetRange, ObjectStore, ObjectStoreExt};
use time::OffsetDateTime;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;

use crate::config::ObjectsConfig;
use crate::uploads::UploadId;
use crate::{Cause, Error};

mod presence;
mod sink;
mod small;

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
    store: Arc<dyn ObjectStore>,
    signer: Option<Arc<dyn Signer>>,
    prefix: Path,
    /// How long redirect URLs are valid; `None` if clients are not redirected.
    redirect: Option<Duration>,
    /// Free buffers.
    buffers: Arc<Semaphore>,
}

/// An existing object.
#[derive(Clone, Debug)]
pub(crate) struct ListedObject {
    pub(crate) location: String,
    pub(crate) size: u64,
    pub(crate) modified: OffsetDateTime,
}

// === impl Objects ===

impl Objects {
    /// Reads credentials from the environment; `options` take precedence.
    pub(crate) fn open(config: &ObjectsConfig) -> Result<Self, Cause> {
        let options = config.all_options()?;
        let (url, bucket_url) = (&config.url, bucket_url(&config.url)?);
        let redirect = config.redirect_seconds.map(Duration::from_secs);
        let (store, signer): (Arc<dyn ObjectStore>, Arc<dyn Signer>) = match url.scheme() {
            "s3" | "s3a" => {
                let mut builder = AmazonS3Builder::from_env().with_url(bucket_url);
                for (key, value) in options {
                    builder = builder.with_config(key.parse()?, value);
                }
                both(builder.build()?)
            }
            "gs" => {
                let mut builder = GoogleCloudStorageBuilder::from_env().with_url(bucket_url);
                for (key, value) in options {
                    builder = builder.with_config(key.parse()?, value);
                }
                both(builder.build()?)
            }
            "az" | "azure" | "abfs" | "abfss" => {
                let mut builder = MicrosoftAzureBuilder::from_env().with_url(bucket_url);
                for (key, value) in options {
                    builder = builder.with_config(key.parse()?, value);
                }
                both(builder.build()?)
            }
            scheme => {
                return Err(format!(
                    "the URL of objects must start with s3://, gs:// or az://, not {scheme}://"
                )
                .into());
            }
        };
        let prefix = Path::from_url_path(url.path())?;
        let buffers = Arc::new(Semaphore::new(BUFFERS_MAX));
        Ok(Self { store, signer: Some(signer), prefix, redirect, buffers })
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

    /// The bytes of `range`.
    pub(crate) async fn read(
        &self,
        location: &str,
        range: Option<std::ops::Range<u64>>,
    ) -> Result<BoxStream<'static, Result<Bytes, Error>>, object_store::Error> {
        let options = GetOptions { range: range.map(GetRange::Bounded), ..GetOptions::default() };
        let found = self.store.get_opts(&self.path(location), options).await?;
        Ok(found.into_stream().map_err(failed).boxed())
    }

    /// Copies within the store, without transferring the bytes to this core. Stores refuse this above a certain size.
    pub(crate) async fn copy(&self, from: &str, to: &str) -> Result<(), object_store::Error> {
        self.store.copy(&self.path(from), &self.path(to)).await
    }

    /// Moves a damaged blob out of the way and keeps it for inspection.
    pub(crate) async fn quarantine(&self, location: &str, digest: &Digest) -> Result<(), Error> {
        let kept = format!("{QUARANTINE}/{}-{}", digest.algorithm(), digest.hex());
        self.copy(location, &kept).await.map_err(failed)?;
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
        match self.store.delete(&self.path(&location)).await {
            Ok(()) | Err(object_store::Error::NotFound { .. }) => Ok(()),
            Err(error) => Err(failed(error)),
        }
    }

    /// All objects of blobs and uploads, in no particular order.
    pub(crate) fn list(&self) -> BoxStream<'static, Result<ListedObject, Error>> {
        let listings: Vec<_> =
            [BLOBS, UPLOADS].map(|folder| self.store.list(Some(&self.path(folder)))).into();
        let prefix = self.prefix.clone();
        futures::stream::iter(listings)
            .flatten()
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
        let (Some(signer), Some(ttl)) = (&self.signer, self.redirect) else { return Ok(None) };
        let url = signer.signed_url(http_get(), &self.path(location), ttl).await.map_err(failed)?;
        Ok(Some(url.into()))
    }

    fn path(&self, location: &str) -> Path {
        self.prefix.parts().chain(Path::from(location).parts()).collect()
    }
}

fn http_get() -> http::Method {
    http::Method::GET
}

fn both<T: ObjectStore + Signer>(store: T) -> (Arc<dyn ObjectStore>, Arc<dyn Signer>) {
    let store = Arc::new(store);
    (Arc::clone(&store) as _, store)
}

/// The URL of the bucket, without the prefix within it.
fn bucket_url(url: &url::Url) -> Result<String, Cause> {
    let host = url.host_str().ok_or("the URL of objects must name a bucket")?;
    Ok(format!("{}://{host}", url.scheme()))
}

/// Converts an error of the store.
pub(crate) fn failed(error: object_store::Error) -> Error {
    Error::Io(std::io::Error::other(error))
}

#[cfg(test)]
mod tests;

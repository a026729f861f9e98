//! Fetches blobs: once for all clients, who get them while they are stored.

use std::os::unix::fs::FileExt as _;

use bytes::Bytes;
use futures::future::BoxFuture;
use futures::{Stream, StreamExt as _, TryStreamExt as _};
use gossamer_egress::{Follower, Reporter, SendError, Spool};
use gossamer_node::Chain;
use gossamer_oci::{Digest, Hasher};
use gossamer_registry::{Blob, Error};
use gossamer_server_base::warn;
use http::Method;
use http::header::CONTENT_LENGTH;
use reqwest::Response;
use serde::de::DeserializeOwned;

use super::Proxied;
use super::miss::{BLOBS, CHECKS, Miss};

/// A blob on its way into the registry.
#[derive(Clone)]
pub struct Download {
    pub follower: Follower,
    pub size: Option<u64>,
}

type Outcome = Result<Option<Download>, Miss>;

impl Proxied {
    pub async fn has_blob(&self, digest: &Digest) -> Result<bool, Error> {
        Ok(self.stored_size(digest).await?.is_some() || self.take_blob(digest).await?)
    }

    pub(super) async fn stored_size(&self, digest: &Digest) -> Result<Option<u64>, Error> {
        match self.cache.registry.blob(&self.local, digest).await {
            Err(Error::BlobUnknown(_) | Error::Damaged(_)) => Ok(None),
            found => found.map(|blob| Some(blob.size())),
        }
    }

    /// What the upstream says, without fetching the blob.
    pub async fn blob_size(&self, digest: Digest) -> Result<Option<u64>, Miss> {
        let mut flight = self.join(&self.cache.sizes, digest, |this, reporter| async move {
            let size = this.ask(Method::HEAD, &digest).await.map(|answer| size(&answer));
            let validity = this.record(CHECKS, size.as_ref().err()).await;
            reporter.finish(size, validity);
        })?;
        flight.result().await.ok_or_else(|| self.silent())?
    }

    /// Joins the download of a blob, or starts it. Returns once there is something to read, or with none once the
    /// registry has the blob. Unless `can_stream` a blob of this size, it waits for that.
    ///
    /// Boxed, so that it is compiled once, here, and not in each crate that awaits it.
    #[inline(never)]
    pub fn download<'a>(
        &'a self,
        digest: Digest,
        can_stream: &'a (dyn Fn(Option<u64>) -> bool + Sync),
    ) -> BoxFuture<'a, Outcome> {
        Box::pin(async move {
            let mut flight = self
                .join(&self.cache.downloads, digest, |this, reporter| this.run_download(digest, reporter))?;
            if let Some(Ok(Some(mut download))) = flight.result().await
                && can_stream(download.size)
                && download.follower.has_begun().await
            {
                return Ok(Some(download));
            }
            match flight.end().await.ok_or_else(|| self.silent())? {
                Ok(Some(download)) if !can_stream(download.size) => Err(Miss::Unavailable(format!(
                    "{} has no room in its quota, and passes on only whole blobs",
                    self.local
                ))),
                end => end,
            }
        })
    }

    pub(super) async fn fetch_blob(&self, digest: Digest) -> Result<(), Miss> {
        if self.has_blob(&digest).await? {
            return Ok(());
        }
        // One that is only passed on can be fetched again, so a tag may move to its image.
        let mut flight =
            self.join(&self.cache.downloads, digest, |this, reporter| this.run_download(digest, reporter))?;
        flight.end().await.ok_or_else(|| self.silent())?.map(drop)
    }

    /// Takes a blob from another repository of this cache. The upstream is asked first: it may be private to that one.
    pub(super) async fn mount(&self, digest: Digest) -> Result<bool, Error> {
        let (registry, config) = (&self.cache.registry, &self.cache.config);
        let holders = registry.mount_candidates(&digest).await?;
        let holder = holders.iter().find(|holder| config.below(holder).is_some() && **holder != self.local);
        let Some(holder) = holder else { return Ok(false) };
        if self.ask(Method::HEAD, &digest).await.is_err() {
            return Ok(false);
        }
        match registry.mount(&self.local, &digest, holder).await {
            Err(Error::QuotaExceeded { .. }) => Ok(false),
            mounted => mounted,
        }
    }

    async fn run_download(self, digest: Digest, reporter: Reporter<Outcome>) {
        let is_named = async || {
            self.cache.registry.parents(&self.local, &digest, 1).await.is_ok_and(|found| !found.is_empty())
        };
        let stored = match self.store_blob(digest, &reporter).await {
            // Such as by a proxy that knows the registry, but not its servers for blobs.
            Err(Miss::Refused(reason)) if is_named().await => Err(Miss::Unavailable(reason)),
            stored => stored,
        };
        if let Some(miss) = stored.as_ref().err().filter(|miss| !miss.is_final()) {
            warn!(repository = %self.local, %digest, error = %miss, "Cannot store a blob of an upstream");
        }
        let validity = self.record(BLOBS, stored.as_ref().err()).await;
        reporter.finish(stored, validity);
        self.cache.grown.notify_one();
    }

    /// Returns the blob if a quota has no room for it.
    async fn store_blob(&self, digest: Digest, reporter: &Reporter<Outcome>) -> Outcome {
        if self.has_blob(&digest).await? || self.mount(digest).await? {
            return Ok(None);
        }
        let (cache, answer) = (&self.cache, self.ask(Method::GET, &digest).await?);
        let (spool, url) = (Spool::new(&cache.spools).map_err(Error::from)?, answer.url().clone());
        reporter.report(Ok(Some(Download { follower: spool.follower(), size: size(&answer) })));
        let content =
            answer.bytes_stream().map_err(|error| std::io::Error::other(SendError::lost(&url, &error)));
        let mut content = content
            .and_then(|chunk| {
                let spool = &spool;
                async move { spool.write(chunk.clone()).await.map(|()| chunk) }
            })
            .boxed()
            .fuse();
        let mut stored =
            cache.registry.put_blob(&self.local, &cache.principal(), &digest, &mut content).await;
        let mut passed_on = None;
        if matches!(stored, Err(Error::QuotaExceeded { .. })) {
            stored = receive_rest(&spool, &mut content, digest).await;
            passed_on = Some(Download { follower: spool.follower(), size: Some(spool.written()) });
        }
        let size = match stored {
            // For a push, these would be the client's fault.
            Err(error @ (Error::Body(_) | Error::DigestMismatch { .. })) => {
                return Err(Miss::Unavailable(format!(
                    "the upstream has not sent {digest}: {}",
                    Chain(&error)
                )));
            }
            stored => stored?,
        };
        drop(content);
        spool.finish();
        metrics::counter!("gossamer_cache_fetched_bytes_total", "cache" => cache.config.prefix.to_string())
            .increment(size);
        Ok(passed_on)
    }

    async fn ask(&self, method: Method, digest: &Digest) -> Result<Response, Miss> {
        let path = format!("/v2/{}/blobs/{digest}", self.remote);
        self.checked(self.upstream.fetch(method, &path, |request| request).await?, digest).await
    }
}

/// Fills the spool with a blob that is not stored, and verifies it. Returns its size.
async fn receive_rest(
    spool: &Spool,
    content: impl Stream<Item = std::io::Result<Bytes>>,
    expected: Digest,
) -> Result<u64, Error> {
    content.try_for_each(async |_| Ok(())).await.map_err(|error| Error::Body(error.into()))?;
    let file = spool.file()?;
    let hashing = tokio::task::spawn_blocking(move || {
        let mut hasher = Hasher::new(expected.algorithm());
        let mut buffer = vec![0; 256 << 10];
        let mut position = 0;
        while let read @ 1.. = file.read_at(&mut buffer, position)? {
            hasher.update(buffer.get(..read).unwrap_or_default());
            position += read as u64;
        }
        Ok::<_, std::io::Error>(hasher.finish())
    });
    let actual = hashing.await.map_err(std::io::Error::other)??;
    if actual != expected {
        return Err(Error::DigestMismatch { expected: Box::new(expected), actual: Box::new(actual) });
    }
    Ok(spool.written())
}

/// A stored document. None if it cannot be read, or is not a `T`.
pub(super) async fn read_json<T: DeserializeOwned>(blob: Blob, bytes_max: u64) -> Option<T> {
    let content = blob.read(0..bytes_max).await.ok()?.map_ok(Vec::from).try_concat().await;
    serde_json::from_slice(&content.ok()?).ok()
}

fn size(answer: &Response) -> Option<u64> {
    answer.headers().get(CONTENT_LENGTH)?.to_str().ok()?.parse().ok()
}

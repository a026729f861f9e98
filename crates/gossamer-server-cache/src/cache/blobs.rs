//! Fetches blobs: once for all clients, who get them while they are stored.

use std::collections::HashMap;
use std::io;
use std::sync::{MutexGuard, PoisonError};

use futures::TryStreamExt as _;
use futures::future::BoxFuture;
use gossamer_egress::{Follower, Spool};
use gossamer_node::Chain;
use gossamer_oci::{Digest, RepositoryName};
use gossamer_registry::Error;
use gossamer_server_base::warn;
use http::Method;
use http::header::CONTENT_LENGTH;
use reqwest::Response;

use super::{Miss, Proxied};

/// A blob on its way into the registry.
#[derive(Clone)]
pub struct Download {
    pub follower: Follower,
    pub size: Option<u64>,
}

impl Proxied {
    pub async fn has_blob(&self, digest: &Digest) -> Result<bool, Error> {
        match self.cache.registry.blob(&self.local, digest).await {
            Err(Error::BlobUnknown(_)) => Ok(false),
            found => found.map(|_| true),
        }
    }

    /// What the upstream says, without fetching the blob.
    pub async fn blob_size(&self, digest: &Digest) -> Result<Option<u64>, Miss> {
        self.ask(Method::HEAD, digest).await.map(|answer| size(&answer))
    }

    /// Joins the download of a blob, or starts it. None if the registry has the blob by now.
    ///
    /// Boxed, so that it is compiled once, here, and not in each crate that awaits it.
    #[inline(never)]
    pub fn download<'a>(&'a self, digest: &'a Digest) -> BoxFuture<'a, Result<Option<Download>, Miss>> {
        Box::pin(async move {
            let turn = self.cache.flights.lock(format!("{}/blobs/{digest}", self.local)).await;
            let running = self.downloads().get(&(self.local.clone(), *digest)).cloned();
            let mut download = match running {
                Some(download) => download,
                None if self.has_blob(digest).await? => return Ok(None),
                None => self.start(*digest, self.ask(Method::GET, digest).await?)?,
            };
            drop(turn);
            let failed = || {
                Miss::Unavailable(format!("cannot store {digest} from the upstream; the core's log says why"))
            };
            download.follower.has_begun().await.then_some(Some(download)).ok_or_else(failed)
        })
    }

    /// The download goes on if its clients leave.
    fn start(&self, digest: Digest, answer: Response) -> Result<Download, Error> {
        let this = self.clone();
        let spool = Spool::new(&self.cache.spools)?;
        let download = Download { follower: spool.follower(), size: size(&answer) };
        self.downloads().insert((self.local.clone(), digest), download.clone());
        self.cache.run(async move {
            let content = answer.bytes_stream().map_err(|error| io::Error::other(error.without_url()));
            let content = content.and_then(|chunk| {
                let spool = &spool;
                async move { spool.write(chunk.clone()).await.map(|()| chunk) }
            });
            let stored = this.cache.registry.put_blob(&this.local, &this.cache.principal(), &digest, content).await;
            this.downloads().remove(&(this.local.clone(), digest));
            match stored {
                Ok(_) => spool.finish(),
                Err(error) => warn!(repository = %this.local, %digest, error = %Chain(&error), "Cannot store a blob of an upstream"),
            }
        });
        Ok(download)
    }

    async fn ask(&self, method: Method, digest: &Digest) -> Result<Response, Miss> {
        let path = format!("/v2/{}/blobs/{digest}", self.remote);
        self.checked(self.upstream.send(method, &path, Ok).await?, digest)
    }

    fn downloads(&self) -> MutexGuard<'_, HashMap<(RepositoryName, Digest), Download>> {
        self.cache.downloads.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn size(answer: &Response) -> Option<u64> {
    answer.headers().get(CONTENT_LENGTH)?.to_str().ok()?.parse().ok()
}

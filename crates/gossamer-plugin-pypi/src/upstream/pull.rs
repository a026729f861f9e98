//! Downloads from an upstream: each file is fetched once for all concurrent clients, and streamed to them as it
//! arrives.

use std::collections::HashMap;
use std::sync::{Arc, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

use axum::body::Body;
use axum::http::header;
use axum::response::IntoResponse;
use gossamer_egress::{Follower, SendError, Spool, Status};
use gossamer_sdk::{Chain, Checksum, Digest, Image, PluginError, Precondition, RegistryClient, Verifier};
use tokio::sync::watch;
use tokio::time::timeout;
use tracing::{info, warn};
use url::Url;

use super::{CONFIG_TYPE, Setting, Upstreams, tag};
use crate::error::ApiError;
use crate::file::FILE_TYPE;
use crate::names::Place;

/// Concurrent downloads, each with a file on disk; beyond this number, clients are told to try again later.
const PULLS_MAX: usize = 256;

/// Largest file, in bytes. The largest existing wheels have about 3 GB.
const FILE_BYTES_MAX: u64 = 4 * 1024 * 1024 * 1024;

/// How long a client waits for a file to be stored before it is told to try again. pip gives up after 15 s.
const STORED_MAX: Duration = Duration::from_secs(12);

/// The expected file, according to the upstream's page.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Wanted {
    pub(super) name: String,
    pub(super) url: Url,
    pub(super) checksum: Option<Checksum>,
    /// In bytes.
    pub(super) size: Option<u64>,
}

/// A file being downloaded.
#[derive(Clone, Debug)]
pub(super) struct Pull {
    content: Follower,
    size: Option<u64>,
    /// The credentials that were withheld from the request, if that was refused.
    withheld: Arc<OnceLock<String>>,
    /// Its digest and size, once the registry has it.
    stored: watch::Receiver<Option<(Digest, u64)>>,
}

impl Upstreams {
    /// The download of a file, which the first request for it starts.
    pub(super) fn pull(
        self: &Arc<Self>,
        place: &Place,
        setting: &Setting,
        wanted: Wanted,
    ) -> Result<Pull, ApiError> {
        let key = format!("{place}/{} {} {:?}", wanted.name, setting.digest, wanted.checksum);
        let mut pulls = self.pulls();
        if let Some(pull) = pulls.get(&key) {
            return Ok(pull.clone());
        }
        if pulls.len() >= PULLS_MAX {
            return Err(ApiError::Busy);
        }
        let spool = Spool::new(&self.directory).map_err(ApiError::internal)?;
        let (sender, stored) = watch::channel(None);
        let pull = Pull { content: spool.follower(), size: wanted.size, withheld: Arc::default(), stored };
        let withheld = Arc::clone(&pull.withheld);
        pulls.insert(key.clone(), pull.clone());
        drop(pulls);
        let (upstreams, place, setting, content) =
            (Arc::clone(self), place.clone(), setting.clone(), spool.follower());
        self.tasks.spawn(async move {
            // If it cannot be stored, the next request downloads it again.
            let pulled = async {
                upstreams.download(&place, &wanted, spool, &withheld).await?;
                upstreams.keep((&place, &setting), &wanted.name, content).await
            };
            match pulled.await {
                Ok((digest, size)) => {
                    info!(%place, file = wanted.name, size, "Downloaded a file from its upstream");
                    sender.send_replace(Some((digest, size)));
                }
                Err(error) => warn!(%place, file = wanted.name, error = %Chain(error.as_ref()), "Cannot get a file from its upstream"),
            }
            upstreams.pulls().remove(&key);
        });
        Ok(pull)
    }

    fn pulls(&self) -> MutexGuard<'_, HashMap<String, Pull>> {
        self.pulls.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn download(
        &self,
        place: &Place,
        wanted: &Wanted,
        spool: Spool,
        withheld: &OnceLock<String>,
    ) -> Result<(), PluginError> {
        let _permit = self.fetches.acquire().await?;
        let mut answer = self.client_for(place).get(&wanted.url).await?;
        if !answer.status().is_success() {
            let status = Status::of(&answer);
            if let Some(note) = status.withheld() {
                withheld.get_or_init(|| note.to_owned());
            }
            return Err(SendError::answer(&wanted.url, status).into());
        }
        let mut verifier = wanted.checksum.as_ref().map(Checksum::verifier);
        while let Some(chunk) = answer.chunk().await.map_err(|error| SendError::lost(&wanted.url, &error))? {
            if spool.written() + chunk.len() as u64 > wanted.size.unwrap_or(u64::MAX).min(FILE_BYTES_MAX) {
                return Err("it is longer than the upstream's page says, or than a file may be".into());
            }
            verifier.iter_mut().for_each(|verifier| verifier.update(&chunk));
            spool.write(chunk).await?;
        }
        if !verifier.is_none_or(Verifier::matches) || wanted.size.is_some_and(|size| size != spool.written())
        {
            return Err("it does not match the upstream's page".into());
        }
        spool.finish();
        Ok(())
    }

    /// Stores a file in the registry, from where the core serves it. Returns its digest and size.
    async fn keep(
        &self,
        (place, setting): (&Place, &Setting),
        name: &str,
        content: Follower,
    ) -> Result<(Digest, u64), PluginError> {
        let (digest, size) =
            self.registry.push_stream(place.upstream(), Body::from_stream(content.into_stream())).await?;
        let (tag, image) = (
            tag(setting, name).ok_or("no tag for its name")?,
            Image::of_file((CONFIG_TYPE, FILE_TYPE), name, (digest, size))?,
        );
        self.registry.put_image(place.upstream(), &tag, &image, Precondition::Anything).await?;
        Ok((digest, size))
    }
}

impl Pull {
    /// The answer once the file is stored. The core judges what `registry` reads for a user.
    pub(super) async fn answer_from(
        mut self,
        registry: &RegistryClient,
        place: &Place,
    ) -> Result<impl IntoResponse, ApiError> {
        let storing = async { *self.stored.wait_for(Option::is_some).await.ok()? };
        let stored = timeout(STORED_MAX, storing).await.map_err(|_| ApiError::NotStoredYet)?;
        let (digest, size) = stored.ok_or_else(|| self.failure())?;
        let content = registry.blob(place.upstream(), &digest).await?.ok_or(ApiError::NotStoredYet)?;
        Ok(([(header::CONTENT_TYPE, "application/octet-stream")], [(header::CONTENT_LENGTH, size)], content))
    }

    fn failure(&self) -> ApiError {
        self.withheld.get().cloned().map_or(ApiError::Upstream, ApiError::Withheld)
    }

    /// The answer, as soon as part of the file is available.
    pub(super) async fn answer(mut self) -> Result<impl IntoResponse, ApiError> {
        if !self.content.has_begun().await {
            return Err(self.failure());
        }
        let size = self.size.map(|size| [(header::CONTENT_LENGTH, size.to_string())]);
        Ok((
            [(header::CONTENT_TYPE, "application/octet-stream")],
            size,
            Body::from_stream(self.content.into_stream()),
        ))
    }
}

//! Downloads from an upstream: each file is fetched once for all concurrent clients, and streamed to them as it
//! arrives.

use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::http::{Method, StatusCode, header};
use axum::response::{IntoResponse as _, Response};
use gossamer_egress::{Fetch, Flight, Follower, Reporter, SendError, Spool, Status};
use gossamer_sdk::{Chain, Checksum, Digest, PluginError, Precondition, RegistryClient, Verifier};
use time::OffsetDateTime;
use tokio::time::timeout;
use tracing::{info, warn};
use url::Url;

use super::{Setting, Upstreams, fetched, is_unframed, refusal, tag};
use crate::error::ApiError;
use crate::names::Place;

/// How long the upstream is not asked again for a file that it lacks.
const MISSING_FOR: Duration = Duration::from_secs(10);

/// The signature of the last record of a zip archive, and the size of that with the longest comment.
const ZIP_END: &[u8] = b"PK\x05\x06";
const ZIP_END_BYTES_MAX: usize = 22 + 0xffff;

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
    pub(super) published: Option<OffsetDateTime>,
}

/// How far the download of a file is.
#[derive(Clone, Debug)]
pub(super) enum Stage {
    /// With its size.
    Arriving(Follower, Option<u64>),
    Stored(Digest, u64),
    /// With the upstream's answer, if that was a refusal.
    Failed(Option<Status>),
}

/// A client's part in a download.
pub(super) struct Pull(Flight<Stage>);

impl Wanted {
    /// Whether nothing says that this is other content.
    pub(super) fn may_be(&self, content: Digest) -> bool {
        self.checksum.as_ref().and_then(Checksum::digest).is_none_or(|digest| digest == content)
    }
}

impl Upstreams {
    /// The download of a file, which the first request for it starts.
    pub(super) async fn pull(
        self: &Arc<Self>,
        place: &Place,
        setting: &Setting,
        wanted: Wanted,
    ) -> Result<Pull, ApiError> {
        let login = self.client_for(place).revision().await;
        let key = format!("{place}/{} {} {:?} {login:?}", wanted.name, setting.digest, wanted.checksum);
        let start = |reporter| {
            drop(self.tasks.spawn(Arc::clone(self).run(place.clone(), setting.clone(), wanted, reporter)))
        };
        self.pulls.join(key, start).map(Pull).ok_or(ApiError::Busy)
    }

    async fn run(self: Arc<Self>, place: Place, setting: Setting, wanted: Wanted, reporter: Reporter<Stage>) {
        // Another request's download may have ended since the core has looked.
        if let Some((digest, size)) = self.kept(&place, &setting, &wanted).await {
            return reporter.finish(Stage::Stored(digest, size), Duration::ZERO);
        }
        let (mut refused, mut has_arrived) = (None, false);
        let pulling = async {
            let content = self.download(&place, &wanted, &reporter, &mut refused).await?;
            has_arrived = true;
            self.keep((&place, &setting), &wanted, content).await
        };
        let pulled = pulling.await;
        let is_local = has_arrived || pulled.as_ref().is_err_and(|error| error.is::<std::io::Error>());
        let pulled = pulled.map_err(|error| Chain(error.as_ref()).to_string());
        let failure = pulled.as_ref().err().map(|error| format!("{}: {error}", wanted.name));
        let for_users = failure
            .as_deref()
            .map(|cause| if is_local { gossamer_egress::Contacts::NOT_STORED } else { cause });
        self.contacts.record(&super::contact_key(&place.repository, &setting), for_users);
        self.health.record(&format!("files of {}", place.repository), failure);
        match pulled {
            Ok((digest, size)) => {
                info!(%place, file = wanted.name, size, "Downloaded a file from its upstream");
                reporter.finish(Stage::Stored(digest, size), Duration::ZERO);
            }
            Err(error) => {
                warn!(%place, file = wanted.name, error, "Cannot get a file from its upstream");
                let is_missing =
                    refused.as_ref().is_some_and(|status| status.code() == StatusCode::NOT_FOUND);
                reporter
                    .finish(Stage::Failed(refused), if is_missing { MISSING_FOR } else { Duration::ZERO });
            }
        }
    }

    /// The digest and size of a file that is certainly stored.
    async fn kept(&self, place: &Place, setting: &Setting, wanted: &Wanted) -> Option<(Digest, u64)> {
        let digest =
            self.fetched(place, setting, &wanted.name).await.ok()?.filter(|digest| wanted.may_be(*digest))?;
        Some((digest, self.registry.blob_size(place.upstream(), &digest).await.ok()??))
    }

    async fn download(
        &self,
        place: &Place,
        wanted: &Wanted,
        reporter: &Reporter<Stage>,
        refused: &mut Option<Status>,
    ) -> Result<Follower, PluginError> {
        let _permit = self.fetches.acquire().await?;
        let client = self.client_for(place);
        let how = if wanted.checksum.is_some() { Fetch::BRIEF.verified() } else { Fetch::BRIEF };
        let mut answer = client.fetch(client.request(Method::GET, &wanted.url)?, how).await?;
        if answer.status() != StatusCode::OK {
            return Err(SendError::answer(&wanted.url, refused.insert(Status::of(&answer))).into());
        }
        let spool = Spool::new(&self.directory)?;
        let content = spool.follower();
        reporter.report(Stage::Arriving(content.clone(), wanted.size.or(answer.content_length())));
        // What is stored is served for good, so without a hash there are at least these checks.
        let is_zip = [".whl", ".zip"].iter().any(|ending| wanted.name.ends_with(ending));
        let mut tail = (wanted.checksum.is_none() && is_zip && is_unframed(&answer)).then(Vec::new);
        let mut verifier = wanted.checksum.as_ref().map(Checksum::verifier);
        while let Some(chunk) = answer.chunk().await.map_err(|error| SendError::lost(&wanted.url, &error))? {
            if spool.written() + chunk.len() as u64 > wanted.size.unwrap_or(u64::MAX).min(FILE_BYTES_MAX) {
                return Err("it is longer than the upstream's page says, or than a file may be".into());
            }
            if verifier.is_none() && spool.written() == 0 && chunk.trim_ascii_start().starts_with(b"<") {
                return Err("the upstream has sent a web page in its place".into());
            }
            if let Some(tail) = &mut tail {
                tail.extend_from_slice(&chunk);
                tail.drain(..tail.len().saturating_sub(ZIP_END_BYTES_MAX));
            }
            verifier.iter_mut().for_each(|verifier| verifier.update(&chunk));
            spool.write(chunk).await?;
        }
        if !verifier.is_none_or(Verifier::matches) || wanted.size.is_some_and(|size| size != spool.written())
        {
            return Err("it does not match the upstream's page".into());
        }
        if tail.is_some_and(|tail| !tail.windows(ZIP_END.len()).any(|part| part == ZIP_END)) {
            return Err("it is cut off".into());
        }
        spool.finish();
        Ok(content)
    }

    /// Stores a file in the registry, from where the core serves it. Returns its digest and size.
    async fn keep(
        &self,
        (place, setting): (&Place, &Setting),
        wanted: &Wanted,
        content: Follower,
    ) -> Result<(Digest, u64), PluginError> {
        let (digest, size) =
            self.registry.push_stream(place.upstream(), Body::from_stream(content.into_stream())).await?;
        let (tag, image) = (
            tag(setting, &wanted.name).ok_or("no tag for its name")?,
            fetched::image(place, &wanted.name, wanted.published, (digest, size))?,
        );
        self.registry.put_image(place.upstream(), &tag, &image, Precondition::Anything).await?;
        Ok((digest, size))
    }
}

impl Pull {
    /// The answer once the file is stored. The core judges what `registry` reads for a user.
    pub(super) async fn stored(
        mut self,
        registry: &RegistryClient,
        place: &Place,
    ) -> Result<Response, ApiError> {
        match timeout(STORED_MAX, self.0.end()).await.map_err(|_| ApiError::NotStoredYet)? {
            Some(Stage::Stored(digest, size)) => Ok(answer(
                registry.blob(place.upstream(), &digest).await?.ok_or(ApiError::NotStoredYet)?,
                Some(size),
            )),
            Some(Stage::Failed(status)) => Err(refusal(status.as_ref())),
            Some(Stage::Arriving(..)) | None => Err(ApiError::Upstream),
        }
    }

    /// The answer, as soon as part of the file is available.
    pub(super) async fn streamed(
        mut self,
        registry: &RegistryClient,
        place: &Place,
    ) -> Result<Response, ApiError> {
        if let Some(Stage::Arriving(mut content, size)) = self.0.result().await
            && content.has_begun().await
        {
            return Ok(answer(Body::from_stream(content.into_stream()), size));
        }
        self.stored(registry, place).await
    }
}

fn answer(content: Body, size: Option<u64>) -> Response {
    let size = size.map(|size| [(header::CONTENT_LENGTH, size)]);
    ([(header::CONTENT_TYPE, "application/octet-stream")], size, content).into_response()
}

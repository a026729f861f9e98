//! Pushing one file: the config, the content as it streams in, then the manifest that makes both visible.

use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, ready};

use axum::body::{Body, BodyDataStream, HttpBody as _};
use bytes::Bytes;
use futures::future::BoxFuture;
use futures::{Stream, StreamExt as _, stream};
use gossamer_oci::push::Step;
use gossamer_oci::{Algorithm, Descriptor, Digest, Hasher, RepositoryName};
use gossamer_wire::NodeId;
use http::header::{CONTENT_LENGTH, HeaderName, LOCATION};
use http::{Response, Uri};
use tracing::debug;

use super::transport::TransportError;
use super::{
    Artifact, ClientError, Image, Precondition, Pushed, RegistryClient, Tagged, built, expect, is_elsewhere,
    outage_of, request_for,
};
use crate::layout::TITLE;

/// Content that is known to be at most this long is kept in memory, and sent in one request.
const WHOLE_BYTES_MAX: usize = 64 << 10;

const HASH: HeaderName = HeaderName::from_static("gossamer-hash");
const DIGEST: HeaderName = HeaderName::from_static("docker-content-digest");

/// Content of which enough was read to tell whether it fits into one request.
pub(crate) enum Buffered {
    Small(Bytes),
    Large(Body),
}

/// An upload session, which exists only on the core that opened it.
struct Session {
    core: NodeId,
    /// The path and query of the next request.
    location: String,
    /// The core has agreed to tell the digest. Hashing is the largest cost of an upload, and it does so anyway.
    is_hashed: bool,
}

/// Size and hash of the content read so far, and whether it is complete.
#[derive(Clone)]
struct Meter(Arc<Mutex<Gauge>>);

struct Gauge {
    hasher: Option<Hasher>,
    size: u64,
    end: Option<End>,
}

enum End {
    Whole,
    Broken,
}

/// Content that is hashed and counted while it is read.
struct Metered {
    content: BodyDataStream,
    meter: Meter,
}

pub(super) async fn push(
    client: &RegistryClient,
    artifact: &Artifact,
    content: Body,
) -> Result<Pushed, ClientError> {
    let Artifact { repository, tag, .. } = artifact;
    let config = client.put_blob(repository, Bytes::new());
    let (_, (layer, size)) = futures::try_join!(config, client.push_blob(repository, content))?;
    let image = artifact.image(layer, size);
    let Tagged { manifest, event } = client.set_tag(repository, tag, &image, Precondition::Anything).await?;
    Ok(Pushed { manifest, layer, size, event })
}

// === impl Buffered ===

impl Buffered {
    pub(crate) async fn read(content: Body) -> Result<Self, ClientError> {
        let mut rest = content.into_data_stream();
        let mut beginning = Vec::new();
        while beginning.len() <= WHOLE_BYTES_MAX {
            let Some(piece) = rest.next().await else { return Ok(Self::Small(beginning.into())) };
            beginning.extend_from_slice(&piece.map_err(|_| ClientError::Content)?);
        }
        Ok(Self::Large(Body::from_stream(stream::iter([Ok(beginning.into())]).chain(rest))))
    }
}

// === impl Artifact ===

impl Artifact {
    /// The manifest that presents content from [`RegistryClient::push_blob`] as this file.
    /// [`RegistryClient::put_image`] points the tag at it, conditionally if needed.
    pub fn image(&self, content: Digest, size: u64) -> Image {
        let file = Descriptor {
            media_type: self.layer_media_type.clone(),
            digest: content,
            size,
            artifact_type: None,
            annotations: BTreeMap::from([(TITLE.to_owned(), self.title.clone())]),
        };
        Image {
            config_media_type: self.config_media_type.clone(),
            layers: vec![file],
            annotations: BTreeMap::new(),
        }
    }
}

// === impl RegistryClient ===

impl RegistryClient {
    /// Streams `content` into the repository and returns its digest and size. It is not visible until a manifest names
    /// it.
    pub async fn push_blob(
        &self,
        repository: &RepositoryName,
        content: Body,
    ) -> Result<(Digest, u64), ClientError> {
        self.push_blob_boxed(repository, content).await
    }

    fn push_blob_boxed<'a>(
        &'a self,
        repository: &'a RepositoryName,
        content: Body,
    ) -> BoxFuture<'a, Result<(Digest, u64), ClientError>> {
        Box::pin(async move {
            // A session takes three requests, and the core syncs its file twice.
            if content.size_hint().exact().is_some_and(|size| size <= WHOLE_BYTES_MAX as u64) {
                let whole =
                    axum::body::to_bytes(content, WHOLE_BYTES_MAX).await.map_err(|_| ClientError::Content)?;
                let size = whole.len() as u64;
                return Ok((self.put_blob(repository, whole).await?, size));
            }
            let session = self.open_session(repository).await?;
            let (core, place) = (session.core, session.location.clone());
            let uploaded = self.upload(session, content).await;
            // An open session counts towards a limit, and keeps a collection from the repository's unused blobs.
            if uploaded.is_err() {
                self.cancel(core, &place).await;
            }
            uploaded
        })
    }

    /// Like [`push_blob`](Self::push_blob), for content of unknown length that is often small: it waits for the
    /// beginning, and saves two requests if that is all.
    pub async fn push_stream(
        &self,
        repository: &RepositoryName,
        content: Body,
    ) -> Result<(Digest, u64), ClientError> {
        match Buffered::read(content).await? {
            Buffered::Small(whole) => self.push_blob(repository, whole.into()).await,
            Buffered::Large(content) => self.push_blob(repository, content).await,
        }
    }

    /// Opens an upload on the first core that accepts it. Unfinished uploads expire.
    async fn open_session(&self, repository: &RepositoryName) -> Result<Session, ClientError> {
        let step = Step::open_upload(repository);
        let mut last = None;
        let mut outage = None;
        for core in self.transport.cores().await {
            let request =
                request_for(&step).header(HASH, "sha256").header(CONTENT_LENGTH, 0).body(Body::empty());
            match self.send_in_time(core, built(request)?).await {
                Ok(answer) if is_elsewhere(answer.status()) => {
                    last = Some(TransportError::Unavailable(answer.status()));
                    outage = outage_of(answer).await.or(outage);
                }
                Ok(answer) => {
                    let answer = expect(answer, step.success).await?;
                    let is_hashed = answer.headers().contains_key(HASH);
                    return Ok(Session { core, location: location(&answer)?, is_hashed });
                }
                Err(error) => last = Some(error),
            }
            debug!(%core, error = ?last, "A core did not open an upload, trying the next one");
        }
        Err(outage.unwrap_or(ClientError::Unreachable(last)))
    }

    async fn upload(&self, session: Session, content: Body) -> Result<(Digest, u64), ClientError> {
        let Session { core, location: place, is_hashed } = session;
        let meter = Meter::new((!is_hashed).then(|| Hasher::new(Algorithm::Sha256)));
        let metered = Metered { content: content.into_data_stream(), meter: meter.clone() };
        let step = Step::append(&place);
        let request = request_for(&step).header(HASH, "sha256").body(Body::from_stream(metered));
        // No deadline here: the content arrives as slowly as its sender likes, and pings detect a dead core.
        let answer = match self.send(core, built(request)?).await {
            Ok(answer) => expect(answer, step.success).await?,
            Err(error) => {
                return Err(if meter.is_broken() { ClientError::Content } else { ClientError::Lost(error) });
            }
        };
        let (digest, size) = meter.finish().ok_or(ClientError::Content)?;
        let told = || answer.headers().get(DIGEST)?.to_str().ok()?.parse().ok();
        let digest = digest.or_else(told).ok_or(ClientError::Nonsense("no digest for the upload"))?;
        self.finish(core, &location(&answer)?, &digest).await?;
        Ok((digest, size))
    }

    async fn finish(&self, core: NodeId, location: &str, digest: &Digest) -> Result<(), ClientError> {
        let step = Step::finish_upload(location, digest);
        let request = request_for(&step).header(CONTENT_LENGTH, 0).body(Body::empty());
        // No deadline here either: a bucket may take minutes to copy the content, and the core limits that.
        let answer = self.send(core, built(request)?).await.map_err(ClientError::Lost)?;
        expect(answer, step.success).await.map(drop)
    }

    async fn cancel(&self, core: NodeId, location: &str) {
        let Ok(request) = request_for(&Step::cancel_upload(location)).body(Body::empty()) else { return };
        if let Err(error) = self.send_in_time(core, request).await {
            debug!(%core, %error, "Cancelling an upload failed; it will expire");
        }
    }
}

/// The path and query of the `Location` header, which may be absolute.
fn location<B>(answer: &Response<B>) -> Result<String, ClientError> {
    let text = answer.headers().get(LOCATION).and_then(|value| value.to_str().ok());
    let uri: Option<Uri> = text.and_then(|text| text.parse().ok());
    let place = uri.as_ref().and_then(Uri::path_and_query);
    place.map(ToString::to_string).ok_or(ClientError::Nonsense("no Location for the upload"))
}

// === impl Meter ===

impl Meter {
    fn new(hasher: Option<Hasher>) -> Self {
        Self(Arc::new(Mutex::new(Gauge { hasher, size: 0, end: None })))
    }

    fn gauge(&self) -> MutexGuard<'_, Gauge> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The digest, if it was hashed here, and the size of the content. None unless all of it was read.
    fn finish(&self) -> Option<(Option<Digest>, u64)> {
        let mut gauge = self.gauge();
        match gauge.end {
            Some(End::Whole) => Some((gauge.hasher.take().map(Hasher::finish), gauge.size)),
            Some(End::Broken) | None => None,
        }
    }

    fn is_broken(&self) -> bool {
        matches!(self.gauge().end, Some(End::Broken))
    }
}

// === impl Metered ===

impl Stream for Metered {
    type Item = Result<Bytes, axum::Error>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let chunk = ready!(Pin::new(&mut self.content).poll_next(context));
        let mut gauge = self.meter.gauge();
        match &chunk {
            Some(Ok(chunk)) => {
                gauge.size = gauge.size.saturating_add(chunk.len() as u64);
                if let Some(hasher) = gauge.hasher.as_mut() {
                    hasher.update(chunk);
                }
            }
            Some(Err(_)) => gauge.end = Some(End::Broken),
            None => gauge.end = Some(End::Whole),
        }
        drop(gauge);
        Poll::Ready(chunk)
    }
}

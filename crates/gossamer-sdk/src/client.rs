//! The registry client of a plugin: `/v2` of any live core, authenticated as the plugin.

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use bytes::Bytes;
use futures::future::BoxFuture;
use gossamer_cluster::Cluster;
use gossamer_events::{LogId, Position, Sequence};
use gossamer_identity::Identity;
use gossamer_keep::calls::{IF_EXISTS_HEADER, IF_UNUSED_HEADER};
use gossamer_oci::files::{CALLS_HEADER, REPEATED_HEADER};
use gossamer_oci::push::Step;
use gossamer_oci::refusal::Code;
use gossamer_oci::{Digest, InvalidManifest, Manifest, MediaType, Reference, RepositoryName, Tag};
use gossamer_wire::NodeId;
use gossamer_wire::batch::{GIVEN_UP_PATH, GivenUpEvent};
use http::header::{ACCEPT, CONTENT_LENGTH, CONTENT_TYPE, LINK};
use http::{HeaderValue, Request, Response, StatusCode, Uri};
use serde::Deserialize;
use tokio_util::task::TaskTracker;
use tracing::debug;

use crate::Delegation;

pub(crate) mod attempt;
pub(crate) mod bulk;
pub(crate) mod clean_up;
mod contents;
pub(crate) mod copy;
mod feed;
mod files;
mod image;
mod mesh;
mod push;
mod reader;
mod recording;
pub(crate) mod records;
mod relay;
mod transport;

pub use contents::TagEntry;
pub use image::{Image, Precondition, Tagged};
pub(crate) use push::Buffered;
pub use transport::TransportError;
use transport::{InProcess, Transport};

#[cfg(test)]
mod tests;

/// How long a core may take to begin its response. A disk that syncs is slow; a dead core never responds.
const ANSWER_MAX: Duration = Duration::from_secs(30);

/// Pauses before each round of trying every core. By the last round a restarting core is back, or out of the view.
const ROUNDS: [Duration; 3] = [Duration::ZERO, Duration::from_millis(250), Duration::from_secs(1)];

/// How much of an error response is read, in bytes: its text becomes part of our error.
const REFUSAL_BYTES_MAX: usize = 16 * 1024;

/// Tags per page of the registry.
const TAGS_PAGE: usize = 1000;

/// The longest such page: each tag has 128 bytes, two quotes and a comma.
const TAGS_BYTES_MAX: usize = TAGS_PAGE * 131 + 1024;

/// Repositories per page of the registry. The longest page has names of 255 bytes.
const REPOSITORIES_PAGE: usize = 1000;
const REPOSITORIES_BYTES_MAX: usize = REPOSITORIES_PAGE * 258 + 1024;

/// The header in which the registry returns the sequence of the event that a change created.
pub(crate) const SEQUENCE_HEADER: &str = "gossamer-sequence";
const LOG_HEADER: &str = "gossamer-log";

/// The accepted manifest types, in order of preference.
const MANIFEST_TYPES: &str = "application/vnd.oci.image.manifest.v1+json, application/vnd.oci.image.index.v1+json, \
     application/vnd.docker.distribution.manifest.v2+json, \
     application/vnd.docker.distribution.manifest.list.v2+json";

/// A client of the mesh's registry. Cheap to clone; all clones share their connections.
#[derive(Clone)]
pub struct RegistryClient {
    transport: Arc<dyn Transport>,
    /// Whether requests are made for the user whose request is being answered.
    is_for_user: bool,
    /// A header that states a premise of its writes.
    condition: Option<&'static str>,
}

/// One file as an OCI artifact: a manifest with an empty config and one titled layer.
#[derive(Clone, Debug)]
pub struct Artifact {
    pub repository: RepositoryName,
    pub tag: Tag,
    pub config_media_type: MediaType,
    pub layer_media_type: MediaType,
    /// The annotation `org.opencontainers.image.title` of the layer.
    pub title: String,
}

/// The result of a push, which is durable.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Pushed {
    pub manifest: Digest,
    pub layer: Digest,
    /// Size of the layer in bytes.
    pub size: u64,
    /// The event. None if nothing changed or the core did not name it.
    pub event: Option<Position>,
}

/// The result of a delete.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Deleted {
    /// It was deleted; with the event, if the core named it.
    Now(Option<Position>),
    /// It did not exist.
    Before,
}

/// Why a registry request failed.
#[derive(Debug, thiserror::Error)]
pub enum ClientError {
    /// Nothing was sent to any core, or no core answered a request that is safe to repeat.
    #[error("no core of the mesh can be reached")]
    Unreachable(#[source] Option<TransportError>),
    /// The core may have carried out the request all the same.
    #[error("the connection to the core was lost")]
    Lost(#[source] TransportError),
    /// Another instance owns the repository now, and its event is delivered there. Nothing was changed.
    #[error("this instance no longer owns the repository: {message}")]
    Fenced { message: String },
    /// The tag does not point at the expected manifest; nothing was changed.
    #[error("another writer was first: {message}")]
    Conflict { message: String },
    #[error("the registry answered {status}: {message}")]
    Refused { status: StatusCode, message: String },
    #[error("cannot parse the registry's answer: {0}")]
    Nonsense(&'static str),
    #[error("the registry holds an invalid manifest")]
    InvalidManifest(#[from] InvalidManifest),
    /// The sender of the content stopped early; nothing of it is kept.
    #[error("the content ended early")]
    Content,
}

impl Deleted {
    pub fn event(self) -> Option<Position> {
        if let Self::Now(event) = self { event } else { None }
    }
}

// === impl ClientError ===

impl ClientError {
    /// A refusal in the plugin's own words.
    #[doc(hidden)]
    pub fn refusal(status: StatusCode, code: Code, reason: &str) -> Self {
        Self::Refused { status, message: serde_json::json!({ "code": code, "detail": reason }).to_string() }
    }

    /// The error for an answer of the registry that is no success.
    #[doc(hidden)]
    pub async fn of_answer(answer: Response<Body>) -> Self {
        refused(answer).await
    }

    /// The registry's code if that is a specific one, and otherwise that of [`status`](Self::status).
    #[doc(hidden)]
    pub fn code(&self) -> Code {
        let Self::Refused { status, message } = self else { return Code::of_status(self.status()) };
        let body: serde_json::Value = serde_json::from_str(message).unwrap_or_default();
        let code = Code::received(*status, body.get("code").and_then(|code| code.as_str()));
        if code == Code::of_status(*status) { Code::of_status(self.status()) } else { code }
    }

    /// The reason, if the core's database or bucket is unavailable. Anyone may see it.
    pub fn outage(&self) -> Option<String> {
        let Self::Refused { status: StatusCode::SERVICE_UNAVAILABLE, message } = self else { return None };
        let body: serde_json::Value = serde_json::from_str(message).ok()?;
        let error = body
            .pointer("/errors/0")
            .filter(|error| error.get("code").is_some_and(|code| code == "UNAVAILABLE"))?;
        error.get("message")?.as_str().map(str::to_owned)
    }

    /// Whether content that the plugin has just stored or listed is gone, as after a deletion of its repository.
    #[doc(hidden)]
    pub fn lacks_content(&self) -> bool {
        let Self::Refused { status: StatusCode::BAD_REQUEST, message } = self else { return false };
        let body: serde_json::Value = serde_json::from_str(message).unwrap_or_default();
        body.pointer("/errors/0/code").is_some_and(|code| code == "MANIFEST_BLOB_UNKNOWN")
    }

    /// What to tell the user of a plugin. Unlike the plugin's author, they have not left out any content.
    #[doc(hidden)]
    pub fn reason_for_user(&self) -> String {
        if self.lacks_content() {
            return "the content was deleted meanwhile, perhaps with its repository, and is not published: try again".to_owned();
        }
        self.reason()
    }

    /// What the registry has said, without the JSON around it.
    pub fn reason(&self) -> String {
        let said = || {
            let (Self::Refused { message, .. } | Self::Conflict { message }) = self else { return None };
            let body: serde_json::Value = serde_json::from_str(message).ok()?;
            body.pointer("/errors/0/message").or(body.get("detail"))?.as_str().map(str::to_owned)
        };
        said().unwrap_or_else(|| self.to_string())
    }

    /// The status with which a plugin answers a request that failed with this error.
    pub fn status(&self) -> StatusCode {
        match self {
            Self::Content => StatusCode::BAD_REQUEST,
            Self::Refused { status: StatusCode::CONFLICT, .. } => StatusCode::CONFLICT,
            Self::Refused { .. } if self.lacks_content() => StatusCode::CONFLICT,
            // A client that retries reaches the new owner, or sees what the other writer did.
            Self::Fenced { .. } | Self::Conflict { .. } | Self::Unreachable(_) | Self::Lost(_) => {
                StatusCode::SERVICE_UNAVAILABLE
            }
            Self::Refused { status: StatusCode::SERVICE_UNAVAILABLE, .. } => StatusCode::SERVICE_UNAVAILABLE,
            // The last of these means that the registry does not delete anything.
            Self::Refused {
                status: StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN | StatusCode::METHOD_NOT_ALLOWED,
                ..
            } => StatusCode::FORBIDDEN,
            Self::Refused {
                status: StatusCode::TOO_MANY_REQUESTS | StatusCode::INSUFFICIENT_STORAGE,
                ..
            } => StatusCode::INSUFFICIENT_STORAGE,
            Self::Refused { .. } | Self::Nonsense(_) | Self::InvalidManifest(_) => {
                StatusCode::INTERNAL_SERVER_ERROR
            }
        }
    }
}

#[derive(Deserialize)]
struct TagList {
    tags: Vec<String>,
}

#[derive(Deserialize)]
struct Catalog {
    repositories: Vec<RepositoryName>,
}

struct CatalogPage {
    repositories: Vec<RepositoryName>,
    /// The location of the next page, if there may be more.
    next: Option<String>,
}

/// The header that fences off former owners: requests carry the fence under which the plugin owns the repository,
/// answers the one that may write now.
const FENCE_HEADER: &str = "gossamer-fence";

tokio::task_local! {
    /// The fences under which this instance owns the repository of the event that is being handled.
    static FENCES: String;
}

/// Runs a handler. Its writes to the registry are refused once another instance owns the repository.
pub(crate) async fn fenced<T>(fences: String, handling: impl Future<Output = T>) -> T {
    FENCES.scope(fences, handling).await
}

/// Empty outside of a handler.
pub(crate) fn fences() -> String {
    FENCES.try_with(String::clone).unwrap_or_default()
}

/// Adds the fences if called from a handler, and the mark of a clean-up if called from one.
fn with_fence(request: http::request::Builder) -> http::request::Builder {
    let request = clean_up::marked(request);
    let fences = fences();
    if fences.is_empty() { request } else { request.header(FENCE_HEADER, fences) }
}

// === impl RegistryClient ===

impl RegistryClient {
    /// The registry of the mesh, through any of its cores.
    pub(crate) fn of_mesh(cluster: Cluster, identity: &Identity, tasks: TaskTracker) -> Self {
        Self {
            transport: Arc::new(mesh::Mesh::new(cluster, identity, tasks)),
            is_for_user: true,
            condition: None,
        }
    }

    /// A registry in this process: `router` answers `/v2`. For tests of plugins.
    pub fn in_process(registry: Router) -> Self {
        Self { transport: Arc::new(InProcess::new(registry)), is_for_user: true, condition: None }
    }

    /// A client with the plugin's own rights, also while a user's request is being answered.
    ///
    /// Use it for what the plugin derives and no user chooses: index pages, metadata, caches, its own settings. A user who
    /// may only create files must be able to cause a new index, but not to replace a file.
    pub fn as_plugin(&self) -> Self {
        Self { is_for_user: false, ..self.clone() }
    }

    /// A client whose writes are refused with 409 once their repository has no part left.
    ///
    /// Use it for what the plugin derives or fetches, so that work in progress does not bring back a deleted repository.
    pub fn if_exists(&self) -> Self {
        Self { condition: Some(IF_EXISTS_HEADER), ..self.clone() }
    }

    /// A client whose write of a snapshot's mark is refused with 409 if the repository has content. It creates
    /// the repository, also if this client would not.
    pub(crate) fn if_unused(&self) -> Self {
        Self { condition: Some(IF_UNUSED_HEADER), ..self.clone() }
    }

    /// Deletes a manifest that has lost its tag, unless an upload or an undo has given it one again.
    #[doc(hidden)]
    pub async fn delete_untagged(
        &self,
        repository: &RepositoryName,
        manifest: &Digest,
    ) -> Result<(), ClientError> {
        let path = format!("/v2/{repository}/manifests/{manifest}?if_tags={}", Digest::sha256(b""));
        let ask = || with_fence(Request::delete(&path)).body(Body::empty());
        let answer = self.ask(&ask).await?;
        if answer.status() == StatusCode::CONFLICT { Ok(()) } else { found(answer).await.map(drop) }
    }

    /// Streams `content` into the registry as one artifact and tags it. `Ok` means that it is durable.
    pub async fn push_artifact(&self, artifact: &Artifact, content: Body) -> Result<Pushed, ClientError> {
        push::push(self, artifact, content).await
    }

    /// The manifest and its digest, or none if it does not exist.
    pub async fn manifest(
        &self,
        repository: &RepositoryName,
        reference: &Reference,
    ) -> Result<Option<(Digest, Manifest)>, ClientError> {
        Ok(self
            .manifest_as_pushed(repository, reference)
            .await?
            .map(|(digest, manifest, _)| (digest, manifest)))
    }

    async fn manifest_as_pushed(
        &self,
        repository: &RepositoryName,
        reference: &Reference,
    ) -> Result<Option<(Digest, Manifest, Bytes)>, ClientError> {
        let path = format!("/v2/{repository}/manifests/{reference}");
        let ask = || Request::get(&path).header(ACCEPT, MANIFEST_TYPES).body(Body::empty());
        let Some(answer) = found(self.ask(&ask).await?).await? else { return Ok(None) };
        let media_type = answer.headers().get(CONTENT_TYPE).and_then(|value| value.to_str().ok());
        let media_type: Option<MediaType> = media_type.and_then(|text| text.parse().ok());
        let content = read(answer, Manifest::SIZE_MAX).await?;
        let digest = match reference {
            Reference::Tag(_) => Digest::sha256(&content),
            Reference::Digest(expected) => {
                let expected = *expected;
                if Digest::of(expected.algorithm(), &content) != expected {
                    return Err(ClientError::Nonsense("the manifest has a different digest"));
                }
                expected
            }
        };
        Ok(Some((digest, Manifest::parse(&content, media_type.as_ref())?, content)))
    }

    /// Every tag of a repository, in the registry's order. Empty if the repository does not exist.
    pub async fn tags(&self, repository: &RepositoryName) -> Result<Vec<Tag>, ClientError> {
        let mut tags: Vec<Tag> = Vec::new();
        loop {
            let last = tags.last().map(|tag| format!("&last={tag}")).unwrap_or_default();
            let path = format!("/v2/{repository}/tags/list?n={TAGS_PAGE}{last}");
            let ask = || Request::get(&path).body(Body::empty());
            let Some(answer) = found(self.ask(&ask).await?).await? else { return Ok(tags) };
            let is_last = !answer.headers().contains_key(LINK);
            let page = read(answer, TAGS_BYTES_MAX).await?;
            let TagList { tags: page } =
                serde_json::from_slice(&page).map_err(|_| ClientError::Nonsense("not a list of tags"))?;
            let parsed = page.iter().map(|tag| tag.parse());
            let before = tags.len();
            tags.extend(
                parsed.collect::<Result<Vec<_>, _>>().map_err(|_| ClientError::Nonsense("invalid tag"))?,
            );
            if is_last || tags.len() == before {
                return Ok(tags);
            }
        }
    }

    /// The repositories whose names begin with `prefix`, in the registry's order.
    pub async fn repositories(&self, prefix: &str) -> Result<Vec<RepositoryName>, ClientError> {
        let mut all = Vec::new();
        // Names are sorted, so the matching ones are adjacent, right after the prefix itself.
        let mut next = Some(catalog_after(prefix));
        while let Some(path) = next {
            let page = self.catalog(&path, prefix).await?;
            next = page.next;
            all.extend(page.repositories);
        }
        Ok(all)
    }

    /// Some of the repositories whose names begin with `prefix`, from those after `after` in byte order; empty at the
    /// end.
    pub async fn repositories_after(
        &self,
        prefix: &str,
        after: &str,
    ) -> Result<Vec<RepositoryName>, ClientError> {
        let mut next = Some(catalog_after(after.max(prefix)));
        while let Some(path) = next {
            let page = self.catalog(&path, prefix).await?;
            next = page.next;
            if !page.repositories.is_empty() {
                return Ok(page.repositories);
            }
        }
        Ok(Vec::new())
    }

    /// The repositories below `prefix` on one page of the catalog.
    fn catalog<'a>(
        &'a self,
        path: &'a str,
        prefix: &'a str,
    ) -> BoxFuture<'a, Result<CatalogPage, ClientError>> {
        Box::pin(async move {
            let answer = self.ask(&|| Request::get(path).body(Body::empty())).await?;
            let answer = expect(answer, StatusCode::OK).await?;
            let next = answer.headers().get(LINK).and_then(next_page);
            let page = read(answer, REPOSITORIES_BYTES_MAX).await?;
            let Catalog { mut repositories } = serde_json::from_slice(&page)
                .map_err(|_| ClientError::Nonsense("not a list of repositories"))?;
            let is_meant = |name: &RepositoryName| name.as_str().starts_with(prefix);
            let next = next.filter(|_| repositories.last().is_none_or(is_meant));
            repositories.retain(is_meant);
            Ok(CatalogPage { repositories, next })
        })
    }

    /// Deletes a manifest and every tag that points at it.
    pub async fn delete_manifest(
        &self,
        repository: &RepositoryName,
        digest: &Digest,
    ) -> Result<Deleted, ClientError> {
        self.delete(repository, &Reference::Digest(*digest)).await
    }

    /// Deletes a tag and keeps its manifest, or deletes a manifest with all its tags.
    pub async fn delete(
        &self,
        repository: &RepositoryName,
        reference: &Reference,
    ) -> Result<Deleted, ClientError> {
        let path = format!("/v2/{repository}/manifests/{reference}");
        let ask = || with_fence(Request::delete(&path)).body(Body::empty());
        let answer = found(self.ask(&ask).await?).await?;
        Ok(answer.map_or(Deleted::Before, |answer| Deleted::Now(event(&answer))))
    }

    /// Frees the space of a manifest that the plugin has replaced and deleted. Clients can then no longer read its blobs.
    #[doc(hidden)]
    pub async fn forget_replaced(
        &self,
        repository: &RepositoryName,
        digest: &Digest,
    ) -> Result<(), ClientError> {
        let path = format!("/v2/{repository}/manifests/{digest}?replaced=true");
        let ask = || Request::delete(&path).body(Body::empty());
        found(self.ask(&ask).await?).await.map(drop)
    }

    /// The content of a blob as a stream, or none if it does not exist. The digest is not verified on the way.
    pub async fn blob(
        &self,
        repository: &RepositoryName,
        digest: &Digest,
    ) -> Result<Option<Body>, ClientError> {
        let path = format!("/v2/{repository}/blobs/{digest}");
        let answer = found(self.ask(&|| Request::get(&path).body(Body::empty())).await?).await?;
        Ok(answer.map(Response::into_body))
    }

    /// The size of a blob in bytes; none if it does not exist.
    ///
    /// The caller may be about to reference the blob, so garbage collection spares it for the registry's grace period
    /// from now on.
    pub async fn blob_size(
        &self,
        repository: &RepositoryName,
        digest: &Digest,
    ) -> Result<Option<u64>, ClientError> {
        let path = format!("/v2/{repository}/blobs/{digest}");
        let Some(answer) = found(self.ask(&|| Request::head(&path).body(Body::empty())).await?).await? else {
            return Ok(None);
        };
        let length = answer.headers().get(CONTENT_LENGTH).and_then(|value| value.to_str().ok()?.parse().ok());
        length.map(Some).ok_or(ClientError::Nonsense("a blob has no length"))
    }

    /// Reports an event that its handler gave up to the core that delivered it. `Ok` means that the core keeps it as a
    /// dead letter.
    pub(crate) async fn give_up(&self, event: &GivenUpEvent) -> Result<(), ClientError> {
        self.report_to_log(GIVEN_UP_PATH, event.encode()).await
    }

    /// Posts a report to the first core that has the log which it names.
    pub(crate) async fn report_to_log(&self, path: &str, report: Bytes) -> Result<(), ClientError> {
        let mut refused = ClientError::Unreachable(None);
        for core in self.transport.cores().await {
            let request = built(Request::post(path).body(Body::from(report.clone())))?;
            match self.send_in_time(core, request).await {
                Ok(answer) if answer.status().is_success() => return Ok(()),
                Ok(answer) => refused = self::refused(answer).await, // the log of another core
                Err(error) => refused = ClientError::Unreachable(Some(error)),
            }
        }
        Err(refused)
    }

    /// Tries one core after the other until one answers. Only for requests that are safe to repeat.
    fn ask<'a>(
        &'a self,
        request: &'a (dyn Fn() -> http::Result<Request<Body>> + Sync),
    ) -> BoxFuture<'a, Result<Response<Body>, ClientError>> {
        Box::pin(async move {
            let mut last = None;
            let mut outage = None;
            let mut may_have_arrived = false;
            for pause in ROUNDS {
                if !pause.is_zero() {
                    tokio::time::sleep(pause).await;
                }
                for core in self.transport.cores().await {
                    let mut request = built(request())?;
                    if may_have_arrived {
                        request.headers_mut().insert(REPEATED_HEADER, HeaderValue::from_static("1"));
                    }
                    match self.send_in_time(core, request).await {
                        Ok(answer) if is_elsewhere(answer.status()) => {
                            may_have_arrived |= answer.headers().contains_key(CALLS_HEADER);
                            last = Some(TransportError::Unavailable(answer.status()));
                            outage = outage_of(answer).await.or(outage);
                        }
                        Ok(answer) => return Ok(answer),
                        Err(error) => {
                            may_have_arrived |=
                                matches!(error, TransportError::Http(_) | TransportError::Silent);
                            last = Some(error);
                        }
                    }
                    debug!(%core, error = ?last, "A core did not answer, trying the next one");
                }
                // The core has retried already.
                if let Some(outage) = outage {
                    return Err(outage);
                }
            }
            Err(ClientError::Unreachable(last))
        })
    }

    async fn send(&self, core: NodeId, mut request: Request<Body>) -> Result<Response<Body>, TransportError> {
        let delegation = if self.is_for_user { Delegation::current() } else { Delegation::default() };
        delegation.attach(request.headers_mut());
        clean_up::mark_write(request.headers_mut());
        if let Some(condition) = self.condition {
            request.headers_mut().insert(condition, HeaderValue::from_static("1"));
        }
        if !request.method().is_safe() {
            attempt::attach(request.headers_mut());
        }
        gossamer_node::traces::propagate(request.headers_mut());
        let answer = self.transport.send(core, request).await?;
        delegation.observe(answer.headers());
        attempt::observe(answer.headers());
        Ok(answer)
    }

    async fn send_in_time(
        &self,
        core: NodeId,
        request: Request<Body>,
    ) -> Result<Response<Body>, TransportError> {
        let mut sending = std::pin::pin!(self.send(core, request));
        loop {
            if let Ok(answer) = tokio::time::timeout(ANSWER_MAX, sending.as_mut()).await {
                return answer;
            }
            // On a slow link, the request or its answer may be waiting behind a blob.
            if !self.transport.was_delayed_within(core, ANSWER_MAX) {
                return Err(TransportError::Silent);
            }
        }
    }
}

fn catalog_after(name: &str) -> String {
    format!("/v2/_catalog?last={name}&n={REPOSITORIES_PAGE}")
}

/// Whether another core may be able to answer.
fn is_elsewhere(status: StatusCode) -> bool {
    matches!(status, StatusCode::BAD_GATEWAY | StatusCode::SERVICE_UNAVAILABLE | StatusCode::GATEWAY_TIMEOUT)
}

/// The request for a step of a push, which still needs its body.
fn request_for(step: &Step) -> http::request::Builder {
    let request = Request::builder().method(step.method.clone()).uri(&step.target);
    match &step.content_type {
        Some(content_type) => request.header(CONTENT_TYPE, content_type),
        None => request,
    }
}

fn built(request: http::Result<Request<Body>>) -> Result<Request<Body>, ClientError> {
    request.map_err(|_| ClientError::Nonsense("the location of the next page is not a URL"))
}

/// The answer if it is a success, none for 404, and an error for any other refusal.
async fn found(answer: Response<Body>) -> Result<Option<Response<Body>>, ClientError> {
    if answer.status() == StatusCode::NOT_FOUND {
        return Ok(None);
    }
    if answer.status().is_success() { Ok(Some(answer)) } else { Err(refused(answer).await) }
}

async fn expect(answer: Response<Body>, status: StatusCode) -> Result<Response<Body>, ClientError> {
    if answer.status() == status { Ok(answer) } else { Err(refused(answer).await) }
}

async fn outage_of(answer: Response<Body>) -> Option<ClientError> {
    Some(refused(answer).await).filter(|error| error.outage().is_some())
}

async fn refused(answer: Response<Body>) -> ClientError {
    let status = answer.status();
    let is_fenced = answer.headers().contains_key(FENCE_HEADER);
    let code = answer.headers().get(Code::HEADER).cloned();
    let text = read(answer, REFUSAL_BYTES_MAX).await.unwrap_or_default();
    let message = String::from_utf8_lossy(&text).into_owned();
    match status {
        StatusCode::PRECONDITION_FAILED if is_fenced => ClientError::Fenced { message },
        StatusCode::PRECONDITION_FAILED => ClientError::Conflict { message },
        _ => ClientError::Refused { status, message: with_code(&message, code).unwrap_or(message) },
    }
}

/// Puts the code into the JSON of a refusal, since plugins build and match [`ClientError::Refused`] by its two fields.
fn with_code(body: &str, code: Option<HeaderValue>) -> Option<String> {
    let mut body: serde_json::Value = serde_json::from_str(body).ok()?;
    body.as_object_mut()?.insert("code".to_owned(), code?.to_str().ok()?.into());
    Some(body.to_string())
}

async fn read(answer: Response<Body>, bytes_max: usize) -> Result<Bytes, ClientError> {
    let read = axum::body::to_bytes(answer.into_body(), bytes_max).await;
    read.map_err(|_| ClientError::Nonsense("too long, or cut off"))
}

/// The target of `Link: <…>; rel="next"`.
fn next_page(link: &HeaderValue) -> Option<String> {
    let (target, _) = link.to_str().ok()?.strip_prefix('<')?.split_once('>')?;
    target.parse::<Uri>().ok()?.path_and_query().map(ToString::to_string)
}

fn event(answer: &Response<Body>) -> Option<Position> {
    let text = |name: &str| answer.headers().get(name)?.to_str().ok();
    let log = match text(LOG_HEADER) {
        Some(log) => log.parse().ok()?,
        None => LogId::UNNAMED,
    };
    Some(Position { log, sequence: Sequence::new(text(SEQUENCE_HEADER)?.parse().ok()?) })
}

impl std::fmt::Debug for RegistryClient {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("RegistryClient").finish_non_exhaustive()
    }
}

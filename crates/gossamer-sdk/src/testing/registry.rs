//! A registry in memory, for tests: it stores what is pushed and sends a plugin every event, as a core would.

mod files;
mod records;

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use axum::body::to_bytes;
use axum::extract::{Path, Request, State};
use axum::http::header::{CONTENT_TYPE, IF_MATCH, IF_NONE_MATCH, LOCATION};
use axum::http::{HeaderMap, Method, StatusCode};
use axum::response::{IntoResponse, Response};
use axum::routing::any;
use axum::{Json, Router};
use bytes::Bytes;
use gossamer_events::{Action, Event, Occasion, Origin, Sequence};
use gossamer_oci::{Descriptor, Digest, Manifest, MediaType, Tag, media_type};
use gossamer_settings::Setting;
use gossamer_settings::calls::{GROUPS_PATH, RECORD_PATH};
use gossamer_wire::contents::{self, CONTENTS_PATH, TAGGED_MAX, Tagged};
use serde_json::json;
use time::OffsetDateTime;

use super::deliver;
use crate::RegistryClient;
use crate::client::SEQUENCE_HEADER;

/// Longest blob or manifest, in bytes. Tests that need more should use a real core.
const CONTENT_BYTES_MAX: usize = 64 << 20;

/// A registry in memory. Cheap to clone; all clones are the same registry.
///
/// Pass [`Registry::router`] to [`InProcess::start`](super::InProcess::start), and then the plugin's service to
/// [`Registry::tell`].
#[derive(Clone, Debug, Default)]
pub struct Registry {
    contents: Arc<Mutex<Contents>>,
    plugin: Arc<OnceLock<Router>>,
    keeps_all: Arc<AtomicBool>,
}

#[derive(Debug, Default)]
struct Contents {
    blobs: BTreeMap<Digest, Bytes>,
    /// Open uploads, by number.
    uploads: BTreeMap<usize, Vec<u8>>,
    /// By repository and tag.
    manifests: BTreeMap<(String, String), Bytes>,
    sequence: u64,
    listed: files::Listed,
    /// By the digests of their stubs.
    settings: BTreeMap<Digest, Setting>,
}

// === impl Registry ===

impl Registry {
    /// Answers for a core: `/v2`, and the other requests that plugins make.
    pub fn router(&self) -> Router {
        Router::new()
            .route("/v2/{*path}", any(answer))
            .route(&format!("{CONTENTS_PATH}{{*repository}}"), any(whole))
            .route(&format!("{}{{*repository}}", gossamer_oci::files::PATH), any(files::answer))
            .route(&format!("{RECORD_PATH}{{*repository}}"), any(records::record))
            .route(GROUPS_PATH, any(records::groups))
            .with_state(self.clone())
    }

    /// A client of this registry, to push content whose events the plugin is to receive.
    pub fn client(&self) -> RegistryClient {
        RegistryClient::in_process(self.router())
    }

    /// From now on this plugin receives every event, before the writer has an answer. Only the first call counts.
    pub fn tell(&self, plugin: Router) {
        self.plugin.get_or_init(|| plugin);
    }

    /// Stores a manifest without sending the plugin an event, as if another instance had received it.
    pub fn keep_untold(&self, repository: &str, tag: &str, manifest: impl Into<Bytes>) {
        let key = (repository.to_owned(), tag.to_owned());
        self.contents().manifests.insert(key, manifest.into());
    }

    /// From now on nothing is deleted, as with `registry.deletes = false`.
    pub fn keep_all(&self) {
        self.keeps_all.store(true, Ordering::Relaxed);
    }

    /// Whether no repository has a tag.
    pub fn is_empty(&self) -> bool {
        self.contents().manifests.is_empty()
    }

    /// The newest event that the plugin received.
    pub fn head(&self) -> Sequence {
        Sequence::new(self.contents().sequence)
    }

    fn refuses(&self, request: &Request) -> bool {
        request.method() == Method::DELETE && self.keeps_all()
    }

    fn keeps_all(&self) -> bool {
        self.keeps_all.load(Ordering::Relaxed)
    }

    fn contents(&self) -> MutexGuard<'_, Contents> {
        self.contents.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Counts a change and sends the plugin its event.
    async fn commit(&self, repository: &str, action: Action, tag: Option<&str>, manifest: Bytes) -> u64 {
        let sequence = {
            let mut contents = self.contents();
            contents.sequence += 1;
            contents.sequence
        };
        let (Some(plugin), Ok(repository)) = (self.plugin.get(), repository.parse()) else { return sequence };
        let event = Event {
            sequence: Sequence::new(sequence),
            repository,
            digest: Digest::sha256(&manifest),
            tag: tag.and_then(|tag| tag.parse().ok()),
            media_type: parsed(&manifest).and_then(|manifest| manifest.event_media_type().cloned()),
            payload: manifest,
            action,
            origin: Origin::External { principal: "test".to_owned() },
            time: OffsetDateTime::UNIX_EPOCH,
            traceparent: None,
            occasion: Occasion::Live,
        };
        deliver(plugin.clone(), &event).await;
        sequence
    }

    async fn manifest(&self, (repository, reference): (&str, &str), request: Request) -> Response {
        let key = (repository.to_owned(), reference.to_owned());
        match *request.method() {
            Method::GET => {
                let contents = self.contents();
                let by_digest = || contents.at(repository, reference).map(|(_, manifest)| manifest);
                match contents.manifests.get(&key).cloned().or_else(by_digest) {
                    Some(manifest) => {
                        let own = parsed(&manifest).map(|parsed| parsed.media_type().to_string());
                        (
                            [(CONTENT_TYPE, own.unwrap_or_else(|| media_type::IMAGE_MANIFEST.to_owned()))],
                            manifest,
                        )
                            .into_response()
                    }
                    None => StatusCode::NOT_FOUND.into_response(),
                }
            }
            Method::PUT => {
                let headers = request.headers().clone();
                let Ok(manifest) = to_bytes(request.into_body(), CONTENT_BYTES_MAX).await else {
                    return StatusCode::BAD_REQUEST.into_response();
                };
                let manifest = self.contents().stub_of(&key, &manifest).unwrap_or(manifest);
                {
                    let mut contents = self.contents();
                    if !holds(&headers, contents.manifests.get(&key)) {
                        return StatusCode::PRECONDITION_FAILED.into_response();
                    }
                    contents.manifests.insert(key, manifest.clone());
                }
                let sequence = self.commit(repository, Action::ManifestPut, Some(reference), manifest).await;
                (StatusCode::CREATED, [(SEQUENCE_HEADER, sequence.to_string())]).into_response()
            }
            Method::DELETE => {
                let Some((_, manifest)) = self.contents().at(repository, reference) else {
                    return StatusCode::NOT_FOUND.into_response();
                };
                self.contents().manifests.retain(|(name, _), kept| name != repository || *kept != manifest);
                let sequence = self.commit(repository, Action::ManifestDelete, None, manifest).await;
                (StatusCode::ACCEPTED, [(SEQUENCE_HEADER, sequence.to_string())]).into_response()
            }
            _ => StatusCode::METHOD_NOT_ALLOWED.into_response(),
        }
    }

    /// `POST` opens an upload, `PATCH` appends to it, and a request with a digest completes it; one request may do all
    /// of that.
    async fn upload(&self, path: &str, request: Request) -> Response {
        let query = request.uri().query().unwrap_or_default();
        let digest = query.split('&').find_map(|part| part.strip_prefix("digest=")?.parse::<Digest>().ok());
        let mount = query.split('&').find_map(|part| part.strip_prefix("mount=")?.parse::<Digest>().ok());
        if mount.is_some_and(|blob| self.contents().blobs.contains_key(&blob)) {
            return StatusCode::CREATED.into_response();
        }
        let Ok(content) = to_bytes(request.into_body(), CONTENT_BYTES_MAX).await else {
            return StatusCode::BAD_REQUEST.into_response();
        };
        let mut contents = self.contents();
        let (place, number) = path.rsplit_once('/').unwrap_or_default();
        let number = number
            .parse()
            .unwrap_or_else(|_| contents.uploads.last_key_value().map_or(1, |(last, _)| last + 1));
        let mut blob = contents.uploads.remove(&number).unwrap_or_default();
        blob.extend_from_slice(&content);
        let Some(digest) = digest else {
            contents.uploads.insert(number, blob);
            return (StatusCode::ACCEPTED, [(LOCATION, format!("/v2/{place}/{number}"))]).into_response();
        };
        if Digest::of(digest.algorithm(), &blob) != digest {
            return StatusCode::BAD_REQUEST.into_response();
        }
        contents.blobs.insert(digest, blob.into());
        StatusCode::CREATED.into_response()
    }

    fn catalog(&self, after: &str) -> Response {
        let contents = self.contents();
        let mut names: Vec<_> = contents.manifests.keys().map(|(name, _)| name.as_str()).collect();
        names.retain(|name| *name > after);
        names.dedup();
        Json(json!({ "repositories": names })).into_response()
    }

    fn referrers(&self, repository: &str, subject: &str) -> Response {
        let mut all = self.contents().referrers(repository);
        all.retain(|(named, _)| named.to_string() == subject);
        let manifests: Vec<_> = all.into_iter().map(|(_, referrer)| referrer).collect();
        Json(json!({ "schemaVersion": 2, "manifests": manifests })).into_response()
    }

    fn tags(&self, repository: &str) -> Response {
        let contents = self.contents();
        let tags: Vec<_> = contents.of(repository, "").map(|(tag, _)| tag).collect();
        Json(json!({ "name": repository, "tags": tags })).into_response()
    }
}

async fn answer(State(registry): State<Registry>, Path(path): Path<String>, request: Request) -> Response {
    if registry.refuses(&request) {
        return StatusCode::METHOD_NOT_ALLOWED.into_response();
    }
    if let Some(place) = path.split_once("/manifests/") {
        return registry.manifest(place, request).await;
    }
    if path.contains("/blobs/uploads/") {
        return registry.upload(&path, request).await;
    }
    if let Some((_, digest)) = path.split_once("/blobs/") {
        let blob =
            digest.parse().ok().and_then(|digest: Digest| registry.contents().blobs.get(&digest).cloned());
        return blob.map_or(StatusCode::NOT_FOUND.into_response(), IntoResponse::into_response);
    }
    if let Some((repository, subject)) = path.split_once("/referrers/") {
        return registry.referrers(repository, subject);
    }
    match path.strip_suffix("/tags/list") {
        Some(repository) => registry.tags(repository),
        None if path == "_catalog" => registry.catalog(&after(&request, "last=")),
        None => StatusCode::NOT_FOUND.into_response(),
    }
}

/// Lists a page of a repository, or deletes the repository.
async fn whole(
    State(registry): State<Registry>,
    Path(repository): Path<String>,
    request: Request,
) -> Response {
    if registry.refuses(&request) {
        return StatusCode::METHOD_NOT_ALLOWED.into_response();
    }
    if request.method() == Method::DELETE {
        let had = registry.contents().manifests.len();
        registry.contents().manifests.retain(|(name, _), _| *name != repository);
        if registry.contents().manifests.len() == had {
            return StatusCode::NOT_FOUND.into_response();
        }
        let sequence = registry.commit(&repository, Action::RepositoryDelete, None, Bytes::new()).await;
        return (StatusCode::ACCEPTED, [(SEQUENCE_HEADER, sequence.to_string())]).into_response();
    }
    let after = after(&request, "after=");
    let contents = registry.contents();
    let tagged = contents.of(&repository, &after).filter_map(tagged);
    contents::encode(&tagged.take(TAGGED_MAX).collect::<Vec<_>>()).into_response()
}

fn after(request: &Request, key: &str) -> String {
    let query = request.uri().query().unwrap_or_default();
    query.split('&').find_map(|part| part.strip_prefix(key)).unwrap_or_default().to_owned()
}

fn tagged((tag, manifest): (&str, &Bytes)) -> Option<Tagged> {
    Some(Tagged {
        tag: tag.parse::<Tag>().ok()?,
        digest: Digest::sha256(manifest),
        media_type: parsed(manifest).map(|parsed| parsed.media_type().clone()).or_else(image_manifest)?,
        manifest: manifest.clone(),
    })
}

fn parsed(manifest: &Bytes) -> Option<Manifest> {
    let index = || Manifest::parse(manifest, media_type::IMAGE_INDEX.parse().ok().as_ref());
    Manifest::parse(manifest, image_manifest().as_ref()).or_else(|_| index()).ok()
}

fn image_manifest() -> Option<MediaType> {
    media_type::IMAGE_MANIFEST.parse().ok()
}

/// Whether a push's conditions hold for the tag's current manifest.
fn holds(headers: &HeaderMap, present: Option<&Bytes>) -> bool {
    let etag = present.map(|manifest| format!("\"{}\"", Digest::sha256(manifest)));
    let is_wanted =
        headers.get(IF_MATCH).is_none_or(|wanted| etag.as_deref().is_some_and(|etag| *wanted == *etag));
    is_wanted && (present.is_none() || !headers.contains_key(IF_NONE_MATCH))
}

// === impl Contents ===

impl Contents {
    /// Tags after `after` in byte order, with their manifests; all of them after "".
    fn of<'a>(&'a self, repository: &'a str, after: &str) -> impl Iterator<Item = (&'a str, &'a Bytes)> {
        let from = Bound::Excluded((repository.to_owned(), after.to_owned()));
        let rest = self.manifests.range((from, Bound::Unbounded));
        let rest = rest.take_while(move |((name, _), _)| name == repository);
        rest.map(|((_, tag), manifest)| (tag.as_str(), manifest))
    }

    fn manifest(&self, repository: &str, tag: &str) -> Option<Bytes> {
        self.manifests.get(&(repository.to_owned(), tag.to_owned())).cloned()
    }

    /// The manifests that were pushed by their digest and have a subject, each after that subject.
    fn referrers(&self, repository: &str) -> Vec<(Digest, Descriptor)> {
        let referrer = |(reference, content): (&str, &Bytes)| {
            let digest: Digest = reference.parse().ok()?;
            let manifest = parsed(content)?;
            Some((manifest.subject()?.digest, manifest.descriptor(digest, content.len() as u64)))
        };
        self.of(repository, "sha256:").filter_map(referrer).collect()
    }

    /// The manifest with this digest.
    fn at(&self, repository: &str, digest: &str) -> Option<(String, Bytes)> {
        let found =
            self.of(repository, "").find(|(_, manifest)| Digest::sha256(manifest).to_string() == digest);
        found.map(|(tag, manifest)| (tag.to_owned(), manifest.clone()))
    }
}

//! The upstream's page of a project: requested again when it is outdated, and remembered in case the upstream is down.

use std::collections::BTreeMap;
use std::sync::{Arc, PoisonError};
use std::time::Duration;

use axum::body::to_bytes;
use bytes::Bytes;
use gossamer_egress::{Fetch, RequestError, SendError, Status, read};
use gossamer_sdk::{Chain, Descriptor, Digest, Image, Precondition, Reference};
use reqwest::{Method, StatusCode, header};
use time::OffsetDateTime;
use tracing::warn;

use super::{CONFIG_TYPE, Setting, Upstreams, is_unframed, refusal, tag};
use crate::error::ApiError;
use crate::names::Place;
use crate::page::{PAGE_BYTES_MAX, ProjectPage};

/// The type of the layer that holds an upstream's page.
const PAGE_TYPE: &str = "application/vnd.gossamer.pypi.upstream.page.v1+json";

/// What pip asks for.
const ACCEPTED: &str =
    "application/vnd.pypi.simple.v1+json, application/vnd.pypi.simple.v1+html; q=0.1, text/html; q=0.01";

/// How long a missing project is remembered as missing: it may be published at any moment.
const NOTHING_FRESH: Duration = Duration::from_secs(60);

/// How long an upstream that did not answer is left alone.
const SILENCE_FRESH: Duration = Duration::from_secs(10);

/// How long a client waits for a page if an older one is stored, and if none is. Installers give up after 15 s.
const REVALIDATION_MAX: Duration = Duration::from_secs(3);
const WAIT_MAX: Duration = Duration::from_secs(10);

/// From the request to the last byte of the answer, with or without a client.
const ANSWER_MAX: Duration = Duration::from_secs(120);

/// One answer.
enum Answer {
    Same,
    Nothing,
    Page {
        page: ProjectPage,
        etag: Option<String>,
        /// It is HTML without a link to a file, like a proxy's page for logging in.
        is_blank: bool,
    },
}

/// Why there is no usable answer.
#[derive(Debug, thiserror::Error)]
enum NoAnswer {
    #[error(transparent)]
    Request(#[from] SendError),
    #[error(transparent)]
    Forbidden(#[from] RequestError),
    #[error("it redirects from https to http")]
    Downgrade,
    #[error("its page no longer lists any file")]
    Blank,
    #[error("it answers 404 even for its list of projects")]
    Unrouted,
    #[error("its page is cut off")]
    CutOff,
    #[error("it answered {0}")]
    Status(Status),
    #[error("its page is neither HTML nor JSON as specified by PEP 691")]
    Unreadable(#[source] Option<serde_json::Error>),
}

// === impl Upstreams ===

impl Upstreams {
    /// The upstream's page of a project, with the upstream's URLs.
    pub(super) async fn upstream_page(
        self: &Arc<Self>,
        place: &Place,
        setting: &Setting,
    ) -> Result<ProjectPage, ApiError> {
        let key = self.page_key(place, setting).await;
        let flight = self.pages.join(key.clone(), |reporter| {
            let (this, place, setting, key) = (Arc::clone(self), place.clone(), setting.clone(), key.clone());
            self.tasks.spawn(async move {
                let refreshed = this.refresh(&place, &setting, &key).await;
                let (page, fresh) = refreshed.unwrap_or_else(|error| (Err(error), Duration::ZERO));
                reporter.finish(page.map_err(Arc::new), fresh.min(setting.rules.refresh()));
            });
        });
        let within = async |patience| flight.clone()?.result_within(patience).await;
        let digest = match within(REVALIDATION_MAX).await {
            Some(digest) => digest?,
            None => match self.last(place, setting).await? {
                Some(last) => last,
                None => within(WAIT_MAX).await.ok_or(ApiError::UpstreamBusy)??,
            },
        };
        let page = self.remembered(place, &digest).await?;
        if page.is_none() {
            // The registry has deleted or lost it, so the next request must fetch all of it.
            self.etags.of(&key).lock().unwrap_or_else(PoisonError::into_inner).take();
            self.pages.forget(&key);
        }
        page.ok_or(ApiError::Upstream)
    }

    /// What clients get, and for how long.
    async fn refresh(
        &self,
        place: &Place,
        setting: &Setting,
        key: &str,
    ) -> Result<(Result<Digest, ApiError>, Duration), ApiError> {
        let (last, slot) = (self.last(place, setting).await?, self.etags.of(key));
        let known = || slot.lock().unwrap_or_else(PoisonError::into_inner);
        let etag = known().clone().filter(|(digest, _)| last == Some(*digest)).map(|(_, etag)| etag);
        let answer = match (self.fetch(place, setting, etag.as_deref()).await, last) {
            (Ok(Answer::Page { is_blank: true, .. }), Some(last))
                if self.remembered(place, &last).await?.is_some_and(|page| !page.files().is_empty()) =>
            {
                Err(NoAnswer::Blank)
            }
            (Ok(Answer::Nothing), Some(_)) if self.is_unrouted(place, setting).await => {
                Err(NoAnswer::Unrouted)
            }
            (answer, _) => answer,
        };
        let failure = answer.as_ref().err().map(|error| format!("{}: {}", place.project, Chain(error)));
        self.record("pages", place, setting, failure);
        Ok(match answer {
            Ok(Answer::Same) => (last.ok_or(ApiError::Upstream), setting.rules.refresh()),
            Ok(Answer::Nothing) => (Err(ApiError::NotFound(place.to_string())), NOTHING_FRESH),
            Ok(Answer::Page { mut page, mut etag, .. }) => {
                let before = self.last_page(place, setting).await?;
                if let Some(before) = &before
                    && let Some(corrected) = self.as_fetched(place, setting, &page, before).await?
                {
                    (page, etag) = (corrected, None);
                }
                let page = page.sighted(before.as_ref(), OffsetDateTime::now_utc());
                let digest = match (self.remember(place, setting, &page).await, last) {
                    (Err(error), Some(last)) if !matches!(error, ApiError::Upstream) => {
                        warn!(%place, error = %Chain(&error), "Cannot store the page of an upstream, so clients get the last one");
                        return Ok((Ok(last), SILENCE_FRESH));
                    }
                    (stored, _) => stored?,
                };
                *known() = etag.map(|etag| (digest, etag));
                (Ok(digest), setting.rules.refresh())
            }
            Err(error) => {
                warn!(%place, error = %Chain(&error), is_remembered = last.is_some(), "Cannot get a page from an upstream");
                let status = if let NoAnswer::Status(status) = &error { Some(status) } else { None };
                (last.ok_or_else(|| refusal(status)), SILENCE_FRESH)
            }
        })
    }

    /// A proxy whose index is away may answer 404 to everything, which must not pass for a deletion.
    async fn is_unrouted(&self, place: &Place, setting: &Setting) -> bool {
        let (client, root) = (self.client_for(place), setting.document.page(&place.project));
        let Some(request) = root.and_then(|page| client.request(Method::HEAD, &page.join("..").ok()?).ok())
        else {
            return false;
        };
        client.fetch(request, Fetch::BRIEF).await.is_ok_and(|answer| answer.status() == StatusCode::NOT_FOUND)
    }

    async fn fetch(&self, place: &Place, setting: &Setting, etag: Option<&str>) -> Result<Answer, NoAnswer> {
        let Some(url) = setting.document.page(&place.project) else { return Ok(Answer::Nothing) };
        let client = self.client_for(place);
        let request = client.request(Method::GET, &url)?;
        let mut request = request.header(header::ACCEPT, ACCEPTED).timeout(ANSWER_MAX);
        if let Some(etag) = etag {
            request = request.header(header::IF_NONE_MATCH, etag);
        }
        let answer = client.fetch(request, Fetch::BRIEF).await?;
        if url.scheme() == "https" && answer.url().scheme() != "https" {
            return Err(NoAnswer::Downgrade); // anyone could have changed the hashes on the way
        }
        match answer.status() {
            StatusCode::OK => {}
            StatusCode::NOT_MODIFIED if etag.is_some() => return Ok(Answer::Same),
            StatusCode::NOT_FOUND => return Ok(Answer::Nothing),
            _ => return Err(NoAnswer::Status(Status::of(&answer))),
        }
        let text = |name| answer.headers().get(name).and_then(|value| value.to_str().ok());
        if !["json", "html"].iter().any(|kind| text(header::CONTENT_TYPE).unwrap_or_default().contains(kind))
        {
            return Err(NoAnswer::Unreadable(None));
        }
        let (etag, base) = (text(header::ETAG).map(str::to_owned), answer.url().clone());
        let is_html = text(header::CONTENT_TYPE).unwrap_or_default().contains("html");
        let is_unframed = is_unframed(&answer);
        let content = read(answer, PAGE_BYTES_MAX).await?;
        let has =
            |mark: &str| content.windows(mark.len()).any(|part| part.eq_ignore_ascii_case(mark.as_bytes()));
        if is_unframed && is_html && has("<html") && !has("</html") && !has("</body") {
            return Err(NoAnswer::CutOff);
        }
        let is_of_index = || has("pypi:repository-version") || has("Links for");
        let page = super::foreign::parse(&content, &base, &place.project);
        let page = page.map_err(|error| NoAnswer::Unreadable(Some(error)))?;
        Ok(Answer::Page { is_blank: is_html && page.files().is_empty() && !is_of_index(), page, etag })
    }

    /// Stores a page in the registry and returns its digest.
    async fn remember(
        &self,
        place: &Place,
        setting: &Setting,
        page: &ProjectPage,
    ) -> Result<Digest, ApiError> {
        let content = Bytes::from(serde_json::to_vec(page).map_err(ApiError::internal)?);
        if content.len() > PAGE_BYTES_MAX {
            warn!(%place, "The page of an upstream is too long to be stored");
            return Err(ApiError::Upstream);
        }
        let size = content.len() as u64;
        let digest = self.registry.put_blob(place.upstream(), content).await?;
        let media_type = PAGE_TYPE.parse().map_err(ApiError::internal)?;
        let annotations = BTreeMap::new();
        let image = Image {
            config_media_type: CONFIG_TYPE.parse().map_err(ApiError::internal)?,
            layers: vec![Descriptor { media_type, digest, size, artifact_type: None, annotations }],
            annotations: BTreeMap::new(),
        };
        if let Some(tag) = tag(setting, "") {
            self.registry.put_image(place.upstream(), &tag, &image, Precondition::Anything).await?;
        }
        Ok(digest)
    }

    /// The page that any instance stored last.
    async fn last(&self, place: &Place, setting: &Setting) -> Result<Option<Digest>, ApiError> {
        let Some(tag) = tag(setting, "") else { return Ok(None) };
        let found = self.registry.manifest(place.upstream(), &Reference::Tag(tag)).await?;
        Ok(found.and_then(|(_, manifest)| manifest.layers().first().map(|layer| layer.digest)))
    }

    /// The content of that page, without a request to the upstream.
    pub(super) async fn last_page(
        &self,
        place: &Place,
        setting: &Setting,
    ) -> Result<Option<ProjectPage>, ApiError> {
        let Some(digest) = self.last(place, setting).await? else { return Ok(None) };
        self.remembered(place, &digest).await
    }

    async fn remembered(&self, place: &Place, digest: &Digest) -> Result<Option<ProjectPage>, ApiError> {
        let Some(content) = self.registry.blob(place.upstream(), digest).await? else { return Ok(None) };
        let content = to_bytes(content, PAGE_BYTES_MAX).await.map_err(ApiError::internal)?;
        Ok(Some(serde_json::from_slice(&content).map_err(ApiError::internal)?))
    }
}

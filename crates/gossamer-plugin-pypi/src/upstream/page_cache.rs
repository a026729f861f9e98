//! The upstream's page of a project: requested again when it is outdated, and remembered in case the upstream is down.

use std::collections::BTreeMap;
use std::time::Duration;

use axum::body::to_bytes;
use bytes::Bytes;
use gossamer_egress::{RequestError, SendError, Status, read};
use gossamer_sdk::{Chain, Descriptor, Digest, Image, Precondition, Reference};
use reqwest::{Method, StatusCode, header};
use tokio::time::Instant;
use tracing::warn;

use super::{CONFIG_TYPE, Setting, Upstreams, tag};
use crate::error::ApiError;
use crate::names::Place;
use crate::page::{PAGE_BYTES_MAX, ProjectPage};

/// The type of the layer that holds an upstream's page.
const PAGE_TYPE: &str = "application/vnd.gossamer.pypi.upstream.page.v1+json";

/// What pip asks for.
const ACCEPTED: &str =
    "application/vnd.pypi.simple.v1+json, application/vnd.pypi.simple.v1+html; q=0.1, text/html; q=0.01";

/// How long a page is valid; PyPI tells its clients the same.
const PAGE_FRESH: Duration = Duration::from_secs(600);

/// How long a missing project is remembered as missing: it may be published at any moment.
const NOTHING_FRESH: Duration = Duration::from_secs(60);

/// How long an upstream that did not answer is left alone.
const SILENCE_FRESH: Duration = Duration::from_secs(10);

/// From the request to the last byte of the answer. Installers give up after 15 s.
const ANSWER_MAX: Duration = Duration::from_secs(10);

/// The last answer about a project.
#[derive(Debug, Default)]
pub(super) struct CacheEntry {
    /// When to ask again.
    until: Option<Instant>,
    page: CachedPage,
    etag: Option<String>,
    /// The credentials that were withheld from the last request, if that was refused.
    withheld: Option<String>,
}

#[derive(Clone, Copy, Debug, Default)]
enum CachedPage {
    /// An unusable answer.
    #[default]
    Unusable,
    /// The project does not exist.
    Nothing,
    /// The page, as stored in the registry.
    Page(Digest),
}

/// One answer.
enum Answer {
    Same,
    Nothing,
    Page { page: ProjectPage, etag: Option<String> },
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
    #[error("it answered {0}")]
    Status(Status),
    #[error("its page is neither HTML nor JSON as specified by PEP 691")]
    Unreadable(#[source] Option<serde_json::Error>),
}

// === impl Upstreams ===

impl Upstreams {
    /// The upstream's page of a project, with the upstream's URLs.
    pub(super) async fn upstream_page(
        &self,
        place: &Place,
        setting: &Setting,
    ) -> Result<ProjectPage, ApiError> {
        let slot = self.page_cache.of(&format!("{place} {}", setting.digest));
        let mut entry = slot.lock().await;
        if entry.until.is_none_or(|until| until <= Instant::now()) {
            self.refresh(place, setting, &mut entry).await?;
        }
        let page = match entry.page {
            CachedPage::Unusable => {
                return Err(entry.withheld.clone().map_or(ApiError::Upstream, ApiError::Withheld));
            }
            CachedPage::Nothing => return Err(ApiError::NotFound(place.to_string())),
            CachedPage::Page(digest) => self.remembered(place, &digest).await?,
        };
        if page.is_none() {
            *entry = CacheEntry::default(); // it was deleted from the registry
        }
        page.ok_or(ApiError::Upstream)
    }

    async fn refresh(
        &self,
        place: &Place,
        setting: &Setting,
        entry: &mut CacheEntry,
    ) -> Result<(), ApiError> {
        entry.withheld = None;
        let (page, fresh) = match self.fetch(place, setting, entry.etag.as_deref()).await {
            Ok(Answer::Same) => (entry.page, PAGE_FRESH),
            Ok(Answer::Nothing) => (CachedPage::Nothing, NOTHING_FRESH),
            Ok(Answer::Page { page, etag }) => {
                entry.etag = etag;
                (CachedPage::Page(self.remember(place, setting, &page).await?), PAGE_FRESH)
            }
            Err(error) => {
                if let NoAnswer::Status(status) = &error {
                    entry.withheld = status.withheld().map(str::to_owned);
                }
                let last = match entry.page {
                    CachedPage::Unusable | CachedPage::Nothing => self.last(place, setting).await?,
                    CachedPage::Page(digest) => Some(digest),
                };
                warn!(
                    %place, error = %Chain(&error), is_remembered = last.is_some(),
                    "Cannot get a page from an upstream"
                );
                (last.map_or(CachedPage::Unusable, CachedPage::Page), SILENCE_FRESH)
            }
        };
        if !matches!(page, CachedPage::Page(_)) {
            entry.etag = None; // it was the digest of a page
        }
        entry.page = page;
        entry.until = Some(Instant::now() + fresh);
        Ok(())
    }

    async fn fetch(&self, place: &Place, setting: &Setting, etag: Option<&str>) -> Result<Answer, NoAnswer> {
        let Some(url) = setting.document.page(&place.project) else { return Ok(Answer::Nothing) };
        let client = self.client_for(place);
        let request = client.request(Method::GET, &url)?;
        let mut request = request.header(header::ACCEPT, ACCEPTED).timeout(ANSWER_MAX);
        if let Some(etag) = etag {
            request = request.header(header::IF_NONE_MATCH, etag);
        }
        let answer = client.send(request).await?;
        if url.scheme() == "https" && answer.url().scheme() != "https" {
            return Err(NoAnswer::Downgrade); // anyone could have changed the hashes on the way
        }
        match answer.status() {
            StatusCode::OK => {}
            StatusCode::NOT_MODIFIED => return Ok(Answer::Same),
            StatusCode::NOT_FOUND => return Ok(Answer::Nothing),
            _ => return Err(NoAnswer::Status(Status::of(&answer))),
        }
        let text = |name| answer.headers().get(name).and_then(|value| value.to_str().ok());
        if !["json", "html"].iter().any(|kind| text(header::CONTENT_TYPE).unwrap_or_default().contains(kind))
        {
            return Err(NoAnswer::Unreadable(None));
        }
        let (etag, base) = (text(header::ETAG).map(str::to_owned), answer.url().clone());
        let page = super::foreign::parse(&read(answer, PAGE_BYTES_MAX).await?, &base, &place.project);
        Ok(Answer::Page { page: page.map_err(|error| NoAnswer::Unreadable(Some(error)))?, etag })
    }

    /// Stores a page in the registry and returns its digest.
    async fn remember(
        &self,
        place: &Place,
        setting: &Setting,
        page: &ProjectPage,
    ) -> Result<Digest, ApiError> {
        let content = Bytes::from(serde_json::to_vec(page).map_err(ApiError::internal)?);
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

    async fn remembered(&self, place: &Place, digest: &Digest) -> Result<Option<ProjectPage>, ApiError> {
        let Some(content) = self.registry.blob(place.upstream(), digest).await? else { return Ok(None) };
        let content = to_bytes(content, PAGE_BYTES_MAX).await.map_err(ApiError::internal)?;
        Ok(Some(serde_json::from_slice(&content).map_err(ApiError::internal)?))
    }
}

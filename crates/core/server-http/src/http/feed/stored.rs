//! `GET /gossamer/v1/events/feed/stored`: what a repository holds, for jobs that check it as they check pushes.

use axum::Json;
use axum::extract::{Extension, Query, State};
use gossamer_oci::{Digest, Manifest, RepositoryName};
use gossamer_registry::browse::is_attachment;
use gossamer_registry::{Error, Registry};
use gossamer_server_access::access::{Action, Principal};
use gossamer_wire::feed::{Page, Push};
use http::StatusCode;
use serde::Deserialize;
use time::OffsetDateTime;

use super::{Feed, Problem};

/// The manifests that are read for one page. The plugin records a run for each before it does anything else.
const READ_MAX: usize = 64;

/// What the layers of signatures and attestations begin with.
const ATTACHED_TYPES: [&str; 3] =
    ["application/vnd.dev.cosign.", "application/vnd.dsse.", "application/vnd.in-toto"];

#[derive(Deserialize)]
pub(super) struct Place {
    repository: RepositoryName,
    #[serde(default)]
    after: String,
}

pub(super) async fn list(
    State(feed): State<Feed>,
    principal: Option<Extension<Principal>>,
    Query(Place { repository, after }): Query<Place>,
) -> Result<Json<Page>, Problem> {
    let Some(Extension(plugin @ Principal::Plugin(_))) = principal else {
        return Err(Problem::new(StatusCode::FORBIDDEN, "only plugins can read the feed"));
    };
    if !feed.may(&plugin, Action::Pull, &repository).await? {
        let mut page = Page::default();
        page.has_gap = true;
        return Ok(Json(page));
    }
    let page = page(&feed.registry, &repository, after).await;
    page.map(Json).map_err(|error| Problem::of_registry(&error, "cannot list the repository"))
}

async fn page(registry: &Registry, repository: &RepositoryName, after: String) -> Result<Page, Error> {
    let rows = registry.digest_rows(repository.clone(), after).await?;
    let mut page = Page::default();
    if let Some(last) = rows.get(READ_MAX - 1) {
        page.cursor = last.digest.to_string();
    }
    // An image is still pulled by its digest when its tag has moved on. A file that was replaced is not.
    let has_files = repository.as_str().starts_with("artifacts/");
    for row in rows.iter().take(READ_MAX).filter(|row| row.is_reachable || !has_files) {
        page.pushes.extend(as_push(registry, repository, row.digest, row.pushed).await?);
    }
    Ok(page)
}

/// None for an attachment, and for what was deleted meanwhile.
async fn as_push(
    registry: &Registry,
    repository: &RepositoryName,
    digest: Digest,
    time: OffsetDateTime,
) -> Result<Option<Push>, Error> {
    let stored = match registry.manifest(repository, &digest.into()).await {
        Err(Error::ManifestUnknown(_)) => return Ok(None),
        stored => stored?,
    };
    let tags = registry.tags_of(repository, &digest).await?;
    let tag = tags.iter().find(|tag| !is_attachment(tag, digest)).cloned();
    if tag.is_none() && (!tags.is_empty() || is_attached(&stored.manifest)) {
        return Ok(None);
    }
    let mut push = Push::of_stored(repository.clone(), digest, time);
    push.tag = tag;
    push.media_type = stored.manifest.event_media_type().cloned();
    Ok(Some(push))
}

fn is_attached(manifest: &Manifest) -> bool {
    let layers = manifest.layers();
    let is_proof = |kind: &str| ATTACHED_TYPES.iter().any(|start| kind.starts_with(start));
    manifest.subject().is_some()
        || (!layers.is_empty() && layers.iter().all(|layer| is_proof(layer.media_type.as_str())))
}

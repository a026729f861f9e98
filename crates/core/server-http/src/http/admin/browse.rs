//! `/api/v1/browse`: repositories and their tags, for every user within their rights.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::{Path, State};
use axum::{Extension, Json};
use gossamer_oci::files::released::{Query, Selection};
use gossamer_oci::{Manifest, Reference, RepositoryName};
use gossamer_registry::backup::VersionFile;
use gossamer_registry::{Error, Page, Registry, StoredManifest, TaggedManifest};
use gossamer_server_access::access::{Action, Missing, Principal};
use gossamer_server_api::{Fields, api, text};
use gossamer_server_browse::content::failed;
use time::format_description::well_known::Rfc3339;
use tokio::time::Instant;

use super::Admin;
use super::input::{QueryOf, field, query};
use crate::http::problem::Problem;

const REPOSITORIES_MAX: usize = 100;
const TAGS_MAX: usize = 50;
const MANIFESTS_BYTES_MAX: usize = 8 << 20;
const REFERRERS_MAX: usize = 20;

/// Of the manifests that an index lists, so many count for its size.
const CHILDREN_MAX: usize = 64;

/// After this, a search for what a user may see returns what it has.
const SEARCH_MAX: Duration = Duration::from_millis(100);

/// The next page begins at a count, as a name could be one that the user may not see.
pub(super) async fn repositories(
    State(admin): State<Arc<Admin>>,
    Extension(principal): Extension<Principal>,
    wanted: QueryOf<api::RepositoriesQuery>,
) -> Result<Json<api::Repositories>, Problem> {
    let Fields::<api::RepositoriesQuery> { search, offset } = query(wanted)?.into();
    let access = &admin.gateway.access;
    if !access.may_everywhere(&principal, Action::List).await {
        return Err(Problem::missing(&Missing::new(&principal, Action::List, None)));
    }
    let search = search.unwrap_or_default().to_lowercase();
    let offset = offset.unwrap_or(0);
    let began = Instant::now();
    let answer = |repositories, next| Ok(Json(Fields::<api::Repositories> { repositories, next }.build()));
    let mut found = Vec::new();
    let mut page = Page { after: None, limit: None };
    let mut places = 0..;
    let prefixes = access.pull_prefixes(&principal);
    loop {
        let listing = admin.gateway.registry.repositories(&page).await.map_err(|error| failed(&error))?;
        page.after = text(listing.items.last());
        let named = listing.items.into_iter().zip(&mut places).filter(|(name, place)| {
            *place >= offset
                && prefixes.iter().any(|prefix| name.as_str().starts_with(prefix))
                && search.split_whitespace().all(|word| name.as_str().contains(word))
        });
        for (name, place) in named {
            // Where only hidden names match, the place of one must not tell.
            let resumable = place - place % REPOSITORIES_MAX;
            if found.is_empty() && resumable > offset && began.elapsed() > SEARCH_MAX {
                return answer(found, Some(resumable));
            }
            if access.may(&principal, Action::Pull, &name).await {
                found.push(name.to_string());
            }
            if found.len() == REPOSITORIES_MAX || (!found.is_empty() && began.elapsed() > SEARCH_MAX) {
                return answer(found, Some(place + 1));
            }
        }
        if !listing.more {
            return answer(found, None);
        }
    }
}

pub(super) async fn artifacts(
    State(admin): State<Arc<Admin>>,
    Extension(principal): Extension<Principal>,
    Path(name): Path<String>,
    wanted: QueryOf<api::ArtifactsQuery>,
) -> Result<Json<api::Artifacts>, Problem> {
    let repository = readable(&admin, &principal, &name).await?;
    let registry = &admin.gateway.registry;
    let page = Page { after: query(wanted)?.after, limit: Some(TAGS_MAX) };
    let read = async {
        let mut artifacts = Vec::new();
        for tagged in registry.contents(&repository, &page, MANIFESTS_BYTES_MAX).await? {
            artifacts.push(describe(registry, &repository, tagged).await?);
        }
        let last = artifacts.last().map(|last| last.tag.clone());
        let has_more = last.is_some()
            && !registry
                .tags(&repository, &Page { after: last.clone(), limit: Some(1) })
                .await?
                .items
                .is_empty();
        Ok(Fields::<api::Artifacts> { repository: name, artifacts, next: last.filter(|_| has_more) }.build())
    };
    read.await.map(Json).map_err(|error| failed(&error))
}

pub(super) async fn released(
    State(admin): State<Arc<Admin>>,
    Extension(principal): Extension<Principal>,
    Path(name): Path<String>,
    wanted: QueryOf<api::ArtifactsQuery>,
) -> Result<Json<api::ReleasedNames>, Problem> {
    let repository = readable(&admin, &principal, &name).await?;
    let after = query(wanted)?.after.map(|after| field("after", &after)).transpose()?;
    let page = admin.gateway.registry.released(&repository, Query { selection: Selection::Binding, after });
    let page = page.await.map_err(|error| failed(&error))?;
    let next = if page.len() < Query::RECORDS_MAX { None } else { text(page.last().map(|last| &last.key)) };
    let digests = page.iter().filter_map(|record| Some((record.key.to_string(), record.digest?.to_string())));
    Ok(Json(Fields::<api::ReleasedNames> { digests: digests.collect(), next }.build()))
}

async fn readable(admin: &Admin, principal: &Principal, name: &str) -> Result<RepositoryName, Problem> {
    let repository = field("name", &name)?;
    let access = &admin.gateway.access;
    if access.may(principal, Action::Pull, &repository).await {
        return Ok(repository);
    }
    // To whoever reads a nested repository, the part of its parent that has the same name does not exist.
    if access.may_on_whole(principal, Action::Pull, &repository).await {
        return Err(failed(&Error::NameUnknown(repository)));
    }
    Err(Problem::missing(&Missing::new(principal, Action::Pull, Some(&repository))))
}

async fn describe(
    registry: &Registry,
    repository: &RepositoryName,
    tagged: TaggedManifest,
) -> Result<api::Artifact, Error> {
    let TaggedManifest { tag, digest, media_type, content } = tagged;
    let manifest = Manifest::parse(&content, Some(&media_type)).ok();
    let stored = manifest.clone().map(|manifest| StoredManifest { digest, content, manifest });
    let file = stored.and_then(|stored| VersionFile::of(repository, &stored));
    let size = |manifest: &Manifest| manifest.blobs().fold(0, |sum: u64, blob| sum.saturating_add(blob.size));
    let mut bytes = manifest.as_ref().map_or(0, size);
    for child in manifest.iter().flat_map(Manifest::children).take(CHILDREN_MAX).collect::<Vec<_>>() {
        let stored = registry.manifest(repository, &Reference::Digest(child.digest)).await;
        bytes = bytes.saturating_add(stored.map_or(0, |stored| size(&stored.manifest)));
    }
    let referrers = registry
        .referrers(repository, &digest, None, &Page { after: None, limit: Some(REFERRERS_MAX) })
        .await?
        .items;
    let referrers = referrers.into_iter().map(|one| {
        Fields::<api::Referrer> {
            digest: one.digest.to_string(),
            artifact_type: text(one.artifact_type),
            annotations: one.annotations,
        }
        .build()
    });
    Ok(Fields::<api::Artifact> {
        pushed: registry.tag_time(repository, &tag).await?.and_then(|time| time.format(&Rfc3339).ok()),
        tag: tag.to_string(),
        digest: digest.to_string(),
        artifact_type: text(manifest.as_ref().and_then(Manifest::event_media_type)),
        title: manifest.as_ref().and_then(|manifest| {
            manifest.layers().first()?.annotations.get("org.opencontainers.image.title").cloned()
        }),
        content: file.as_ref().map(|file| file.content.to_string()),
        release: file.map(|file| file.release),
        bytes,
        referrers: referrers.collect(),
    }
    .build())
}

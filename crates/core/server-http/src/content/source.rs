//! Says where a repository's content comes from. It reads the stored settings, so it needs no running plugin.

use gossamer_events::snapshot_marks_of_any;
use gossamer_oci::{RepositoryName, Tag};
use gossamer_registry::{Error, Page};
use gossamer_server_api::api::RepositorySummary;
use gossamer_server_cache::cache::Caches;
use gossamer_server_gateway::gateway::Gateway;
use gossamer_server_gateway::settings;
use gossamer_settings::MirrorKind;
use serde_json::Value;

/// None if that cannot be read.
pub(super) async fn of(
    gateway: &Gateway,
    caches: Option<&Caches>,
    summary: &RepositorySummary,
) -> Option<&'static str> {
    let RepositorySummary { repository, plugin, .. } = summary;
    let name: RepositoryName = repository.parse().ok()?;
    // Every kind that declares its parts covers this one. For the prefix of a cache, it stands for any image.
    let below: RepositoryName = format!("{repository}/upstream").parse().ok()?;
    let marks = snapshot_marks_of_any(if plugin.is_some() { &below } else { &name })?;
    if !gateway.registry.tag_digests(&marks, &Page::default()).await.ok()?.is_empty() {
        return Some("snapshot");
    }
    if plugin.is_none() {
        let is_cached = caches.is_some_and(|caches| caches.of(&below).is_some());
        return Some(if is_cached { "cache" } else { "own" });
    }
    let Some((stored, tag)) = place_of_settings(gateway, repository, &below) else { return Some("own") };
    let found = match gateway.registry.manifest(&stored, &tag.into()).await {
        Err(Error::NameUnknown(_) | Error::ManifestUnknown(_)) => return Some("own"),
        found => found.ok()?,
    };
    let settings = settings::shown(&gateway.registry, &stored, &found.manifest).await?;
    Some(if settings.pointer("/includes/0").is_some() {
        "group"
    } else if settings.get("upstream").is_none_or(Value::is_null) {
        "own"
    } else if MirrorKind::of(repository).is_some() {
        "mirror"
    } else {
        "cache"
    })
}

fn place_of_settings(
    gateway: &Gateway,
    repository: &str,
    part: &RepositoryName,
) -> Option<(RepositoryName, Tag)> {
    if let Some(kind) = MirrorKind::of(repository) {
        return Some((format!("{repository}/{}", kind.part()).parse().ok()?, "properties".parse().ok()?));
    }
    let part = gateway.directory.snapshot().part(part)?;
    let (stored, place) = part.settings()?;
    Some((stored, place.tag.clone()))
}

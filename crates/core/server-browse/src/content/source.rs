//! Says where a repository's content comes from. It reads the stored settings, so it needs no running plugin.

use gossamer_events::snapshot_marks_of_any;
use gossamer_oci::RepositoryName;
use gossamer_registry::Page;
use gossamer_server_cache::cache::Caches;
use gossamer_server_gateway::gateway::Gateway;
use gossamer_server_gateway::settings;
use gossamer_settings::MirrorKind;
use gossamer_settings::images::Layout;
use serde_json::Value;

/// The words for where content comes from.
pub const ALL: [&str; 5] = ["own", "cache", "mirror", "group", "snapshot"];

/// The caches and the groups of images.
pub type Prefixes<'a> = (Option<&'a Caches>, Option<&'a Layout>);

/// None if that cannot be read. `may_exist` spares the catalog the questions about names that it does not have.
pub(super) async fn of(
    gateway: &Gateway,
    (caches, layout): Prefixes<'_>,
    (repository, has_plugin): (&str, bool),
    may_exist: impl Fn(&RepositoryName) -> bool,
) -> Option<&'static str> {
    if layout.is_some_and(|layout| layout.group(repository).is_some()) {
        return Some("group");
    }
    let name: RepositoryName = repository.parse().ok()?;
    // Every kind that declares its parts covers this one. For the prefix of a cache, it stands for any image.
    let below: RepositoryName = format!("{repository}/upstream").parse().ok()?;
    let marks = snapshot_marks_of_any(if has_plugin { &below } else { &name })?;
    if may_exist(&marks) && !gateway.registry.tag_digests(&marks, &Page::default()).await.ok()?.is_empty() {
        return Some("snapshot");
    }
    if !has_plugin {
        let is_cached = caches.is_some_and(|caches| caches.of(&below).is_some());
        return Some(if is_cached { "cache" } else { "own" });
    }
    let part = gateway.directory.snapshot().part(&below);
    let part = part.filter(|part| part.settings().is_some_and(|(stored, _)| may_exist(&stored)));
    let settings = match settings::of(&gateway.registry, repository, part.as_ref()).await.ok()? {
        None => return Some("own"),
        Some(Value::Null) => return None,
        Some(settings) => settings,
    };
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

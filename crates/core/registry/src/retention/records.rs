//! The tags below `artifacts/` that no rule removes, since they are no versions of each other: settings, indexes, and
//! the files of package formats. They are known by names and types, so that they stay also if their plugin is gone.

use gossamer_events::owner_key;
use gossamer_oci::{RepositoryName, Tag};

/// Begins the names of the repositories in which plugins keep their content.
pub(super) const PLUGINS: &str = "artifacts/";

/// Begins the types of all that package formats store, and of the settings and states of the other bundled plugins.
pub(crate) const TYPES: &str = "application/vnd.gossamer.";

/// Whether the names alone show that the tag is a plugin's own record.
pub(super) fn is_record(repository: &RepositoryName, tag: &Tag) -> bool {
    let name = repository.as_str();
    let part = name.strip_prefix(owner_key(repository)).and_then(|rest| rest.strip_prefix('/'));
    let plugin = name.strip_prefix(PLUGINS).and_then(|rest| rest.split('/').next());
    let tag = tag.as_str();
    match (plugin, part) {
        (_, Some("settings" | "index" | "repodata")) => true,
        // Without its record, a run of a job would be repeated.
        (Some("jobs"), Some("project" | "state" | "runs" | "authors")) => true,
        (Some("ostree"), Some(_)) => tag == "config" || tag.starts_with("summary"),
        _ => false,
    }
}

/// Whether it has what a cache or a snapshot notes about other repositories.
pub(crate) fn is_notes(repository: &RepositoryName) -> bool {
    ["/gossamer.cache", "/gossamer.snapshot"].iter().any(|own| repository.as_str().ends_with(own))
}

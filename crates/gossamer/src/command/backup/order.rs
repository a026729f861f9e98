//! Decides what of a repository is pushed again, and in which order, so that plugins and clients never see half of it.

use std::collections::{BTreeMap, BTreeSet};

use gossamer_server::backup::SnapshotEntry;

/// pypi writes these pages anew from the files.
const PAGE_TYPE: &str = "application/vnd.gossamer.pypi.page.v1.config+json";

/// What pypi keeps of a deleted file.
const DELETED_TYPE: &str = "application/vnd.gossamer.pypi.deleted.v1";

/// The part that marks a repository as a snapshot.
pub(super) const MARKS: &str = "gossamer.snapshot";

/// Each begins when the one before it is complete.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Phase {
    /// Tells a plugin that this will be a snapshot, whose metadata it must not write.
    Begin,
    /// The metadata of a hosted yum repository, only if there is none. The plugin replaces it as packages arrive, and
    /// learns from it whether it must sign. Likewise the indexes that a package format has kept of its upstream.
    Generated,
    /// Keys must be there before packages.
    Settings,
    /// Includes signatures, which an admission policy may require for a tag.
    Untagged,
    Content,
    /// From an upstream, and only what the repository lacks.
    Fetched,
    /// Names the content, or an upstream, whose packages would stand in for the local ones that are not back yet.
    Index,
    /// A snapshot takes nothing after this.
    Freeze,
}

/// Leaves out what plugins make again by themselves.
pub(super) fn phases(entries: Vec<SnapshotEntry>) -> BTreeMap<Phase, Vec<SnapshotEntry>> {
    // Mirrors and snapshots have metadata that was copied, which no plugin generates.
    let copies = entries.iter().filter_map(|entry| {
        let (owner, part) = entry.repository.rsplit_once('/')?;
        (part == MARKS || entry.tag.as_deref() == Some("sync")).then(|| owner.to_owned())
    });
    let copies = copies.collect();
    let filled = entries.iter().filter(|entry| entry.tag.as_ref().is_some_and(|tag| tag != "simple"));
    let filled = filled.filter(|entry| entry.artifact_type.as_deref() != Some(DELETED_TYPE));
    let filled = filled.map(|entry| entry.repository.clone()).collect();
    let mut phases = BTreeMap::<_, Vec<_>>::new();
    for entry in entries {
        if let Some(phase) = phase(&entry, &copies, &filled) {
            phases.entry(phase).or_default().push(entry);
        }
    }
    phases
}

fn phase(entry: &SnapshotEntry, copies: &BTreeSet<String>, filled: &BTreeSet<String>) -> Option<Phase> {
    let plugin = entry.repository.strip_prefix("artifacts/").and_then(|path| path.split('/').next());
    let (owner, part) = entry.repository.rsplit_once('/').unwrap_or_default();
    let is_page = entry.artifact_type.as_deref() == Some(PAGE_TYPE);
    let is_emptied = is_page && part != "simple.index" && !filled.contains(&entry.repository);
    // By the type, because a user's own plugin may have a format's name, and parts called alike.
    let of_format = |kind: &str| {
        plugin.is_some_and(|name| {
            entry.artifact_type == Some(format!("application/vnd.gossamer.{name}.{kind}.v1"))
        })
    };
    Some(match (plugin, part, entry.tag.as_deref()) {
        // Only its page keeps the name of a project without files from the upstream.
        (Some("pypi"), _, Some(_)) if is_emptied => Phase::Generated,
        (Some("pypi"), _, Some(_)) if part.ends_with(".upstream") => Phase::Fetched,
        (Some("pypi"), ..) if is_page => return None,
        // The page that the first file causes learns from these which versions were deleted.
        (Some("pypi"), _, Some(_)) if entry.artifact_type.as_deref() == Some(DELETED_TYPE) => Phase::Settings,
        // The state of a sync, which begins anew.
        (Some("yum" | "ostree" | "mirror"), "repodata" | "settings", Some("sync")) => return None,
        (Some("yum" | "ostree" | "mirror"), ..) if part.ends_with(".staged") => return None,
        (_, "index", _) if of_format("index") && !copies.contains(owner) => return None,
        (.., None) => Phase::Untagged,
        (_, MARKS, Some("begun")) => Phase::Begin,
        (_, MARKS, _) => Phase::Freeze,
        (_, "upstream.index", _) if of_format("index") => Phase::Generated,
        (_, "upstream", _) if of_format("upstream") => Phase::Fetched,
        (_, "settings", _) if of_format("settings") => Phase::Index,
        (Some("pypi"), "simple.index", Some("upstream")) => Phase::Index,
        (Some("yum"), "repodata", Some("properties")) => Phase::Settings,
        (Some("yum"), "repodata", Some("repomdxml")) if !copies.contains(owner) => Phase::Generated,
        (Some("yum"), "repodata", Some("repomdxml"))
        | (Some("ostree"), _, Some("summary" | "summary.sig"))
        // These start a scheduled sync, which would otherwise race with the restore.
        | (Some("ostree" | "mirror"), "settings", _) => Phase::Index,
        _ => Phase::Content,
    })
}

//! What a collection is asked to do, and what it reports. A dry run, a real run and the log count in the same code.

use serde::{Deserialize, Serialize};
use tracing::info;

use crate::retention::{Item, Removal};

/// The maximum number of entries in each list of a report; further ones are only counted.
pub(crate) const LISTED_MAX: usize = 10_000;

/// How one collection differs from a scheduled one.
#[derive(Clone, Copy, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct CollectionOptions {
    /// Report only, and write nothing.
    pub dry_run: bool,
    /// Remove even an implausible share of the registry.
    pub force: bool,
    /// Replaces the configured grace period.
    pub grace_seconds: Option<u32>,
    /// Replaces the seven days for which an orphan is kept after it was found.
    pub orphan_days: Option<u16>,
}

/// What a collection removed, or would remove.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct CollectionReport {
    pub dry_run: bool,
    pub repositories: u64,
    pub tags: u64,
    pub manifests: u64,
    /// Blobs removed from repositories.
    pub links: u64,
    /// Blobs removed from the store, and their bytes.
    pub blobs: u64,
    pub bytes: u64,
    /// Files or objects that belonged to nothing.
    pub orphans: u64,
    pub removals: Vec<Removal>,
}

/// A [`CollectionReport`] with the details of the store, and with what was kept back.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Collection {
    #[serde(flatten)]
    pub report: CollectionReport,
    pub orphan_bytes: u64,
    /// Orphans that were found too recently to be removed.
    pub orphans_waiting: u64,
    pub orphans_waiting_bytes: u64,
    /// Idle uploads that were ended to make room on the disk.
    pub uploads: u64,
    pub upload_bytes: u64,
    /// The tags, manifests and blobs of repositories that only the grace period keeps.
    pub removals_waiting: u64,
    /// The blobs that no repository has, and that the grace period keeps in the store.
    pub blobs_waiting: u64,
    pub blobs_waiting_bytes: u64,
    pub grace_seconds: u64,
    /// The size of the blobs that stay in the store only so that deletions can be undone.
    pub undoable_bytes: u64,
    /// The blobs, orphans and uploads that were removed from the store.
    pub objects: Vec<StoreEntry>,
    /// The orphans that wait.
    pub waiting: Vec<StoreEntry>,
    /// Patterns of rules that are not applied as they are written.
    pub warnings: Vec<String>,
    /// Why nothing is removed without [`CollectionOptions::force`]. The report is then that of a dry run.
    pub needs_force: Option<String>,
}

/// A file or an object.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct StoreEntry {
    /// Below the registry's directory or the bucket's prefix.
    pub location: String,
    pub bytes: u64,
    pub reason: &'static str,
}

/// What undoing a collection brought back.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct UndoReport {
    /// Tags and manifests that are back.
    pub restored: u64,
    /// Those whose content is gone, and tags that name another manifest by now.
    pub not_restored: u64,
    /// The removals that were undone.
    pub removals: Vec<Removal>,
}

// === impl Collection ===

impl Collection {
    pub(super) fn add_removal(&mut self, removal: Removal) {
        let (count, kind, name) = match &removal.item {
            Item::Tag(tag) => (&mut self.report.tags, "tag", tag.to_string()),
            Item::Manifest(digest) => (&mut self.report.manifests, "manifest", digest.to_string()),
            Item::Blob(digest) => (&mut self.report.links, "link", digest.to_string()),
        };
        *count += 1;
        if !self.report.dry_run {
            metrics::counter!("gossamer_registry_collected_total", "what" => kind).increment(1);
            info!(repository = %removal.repository, kind, name, reason = removal.reason, "Removed from a repository");
        }
        list(&mut self.report.removals, removal);
    }

    pub(super) fn add_blob(&mut self, location: String, bytes: u64) {
        self.report.blobs += 1;
        self.report.bytes += bytes;
        self.add_entry("blob", StoreEntry { location, bytes, reason: "no repository has it" });
    }

    pub(super) fn add_orphan(&mut self, location: String, bytes: u64) {
        self.report.orphans += 1;
        self.orphan_bytes += bytes;
        self.add_entry("orphan", StoreEntry { location, bytes, reason: "the catalog does not know it" });
    }

    pub(super) fn add_upload(&mut self, location: String, bytes: u64) {
        self.uploads += 1;
        self.upload_bytes += bytes;
        self.add_entry(
            "upload",
            StoreEntry { location, bytes, reason: "it is idle and the disk is nearly full" },
        );
    }

    pub(super) fn add_waiting(&mut self, location: String, bytes: u64) {
        self.orphans_waiting += 1;
        self.orphans_waiting_bytes += bytes;
        list(&mut self.waiting, StoreEntry { location, bytes, reason: "an orphan that is kept for now" });
    }

    fn add_entry(&mut self, kind: &'static str, entry: StoreEntry) {
        if !self.report.dry_run {
            metrics::counter!("gossamer_registry_collected_total", "what" => kind).increment(1);
            let StoreEntry { location, bytes, reason } = &entry;
            info!(kind, location, bytes, reason, "Removed from the store");
        }
        list(&mut self.objects, entry);
    }

    /// The report with which the real run of this dry run begins.
    pub(super) fn begin(self) -> Self {
        let Self { report, orphans_waiting, orphans_waiting_bytes, waiting, warnings, .. } = self;
        let report = CollectionReport { repositories: report.repositories, ..CollectionReport::default() };
        Self {
            report,
            orphans_waiting,
            orphans_waiting_bytes,
            waiting,
            warnings,
            removals_waiting: self.removals_waiting,
            blobs_waiting: self.blobs_waiting,
            blobs_waiting_bytes: self.blobs_waiting_bytes,
            grace_seconds: self.grace_seconds,
            undoable_bytes: self.undoable_bytes,
            ..Self::default()
        }
    }

    pub(super) fn log(&self, is_complete: bool) {
        let CollectionReport { tags, manifests, links, blobs, bytes, orphans, .. } = self.report;
        let Self { orphan_bytes, orphans_waiting, orphans_waiting_bytes, uploads, upload_bytes, .. } = *self;
        info!(
            tags,
            manifests,
            links,
            blobs,
            bytes,
            orphans,
            orphan_bytes,
            orphans_waiting,
            orphans_waiting_bytes,
            uploads,
            upload_bytes,
            is_complete,
            "Collected garbage"
        );
    }
}

fn list<T>(entries: &mut Vec<T>, entry: T) {
    if entries.len() < LISTED_MAX {
        entries.push(entry);
    }
}

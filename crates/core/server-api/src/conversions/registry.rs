//! Garbage collection: its options and its reports.

use gossamer_registry::{
    Collection, CollectionOptions, CollectionReport, Item, Removal, StoreEntry, UndoReport,
};
use serde_json::Map;

use super::each;
use crate::api;

impl From<api::Collect> for CollectionOptions {
    fn from(api::Collect { dry_run, force, grace_seconds, orphan_days }: api::Collect) -> Self {
        let mut options = Self::default();
        options.dry_run = dry_run;
        options.force = force.unwrap_or_default();
        options.grace_seconds = grace_seconds;
        options.orphan_days = orphan_days;
        options
    }
}

impl From<Collection> for api::Collection {
    fn from(collection: Collection) -> Self {
        let CollectionReport {
            dry_run,
            repositories,
            tags,
            manifests,
            links,
            blobs,
            bytes,
            orphans,
            removals,
        } = collection.report;
        Self {
            dry_run,
            repositories,
            tags,
            manifests,
            links,
            blobs,
            bytes,
            orphans,
            orphan_bytes: collection.orphan_bytes,
            orphans_waiting: collection.orphans_waiting,
            orphans_waiting_bytes: collection.orphans_waiting_bytes,
            uploads: collection.uploads,
            upload_bytes: collection.upload_bytes,
            removals_waiting: collection.removals_waiting,
            blobs_waiting: collection.blobs_waiting,
            blobs_waiting_bytes: collection.blobs_waiting_bytes,
            grace_seconds: collection.grace_seconds,
            undoable_bytes: collection.undoable_bytes,
            removals: each(&removals),
            objects: each(&collection.objects),
            waiting: each(&collection.waiting),
            warnings: collection.warnings,
            needs_force: collection.needs_force,
            more: Map::new(),
        }
    }
}

impl From<UndoReport> for api::Restored {
    fn from(UndoReport { restored, not_restored, removals, .. }: UndoReport) -> Self {
        Self { restored, not_restored, removals: each(&removals), more: Map::new() }
    }
}

impl From<&Removal> for api::Removal {
    fn from(Removal { repository, item, reason }: &Removal) -> Self {
        let (kind, name) = match item {
            Item::Tag(tag) => ("tag", tag.to_string()),
            Item::Manifest(digest) => ("manifest", digest.to_string()),
            Item::Blob(digest) => ("blob", digest.to_string()),
        };
        Self {
            repository: repository.to_string(),
            item: [(kind.to_owned(), name)].into(),
            reason: (*reason).to_owned(),
        }
    }
}

impl From<&StoreEntry> for api::StoredObject {
    fn from(StoreEntry { location, bytes, reason, .. }: &StoreEntry) -> Self {
        Self { location: location.clone(), bytes: *bytes, reason: (*reason).to_owned() }
    }
}

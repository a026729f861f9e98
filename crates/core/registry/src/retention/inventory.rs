//! What is known of a repository when its removals are decided.

use std::collections::{BTreeMap, BTreeSet};

use gossamer_oci::{Digest, RepositoryName, Tag};
use time::OffsetDateTime;

use super::removal::{Item, Removal};

/// The state of a repository at one moment. If no rule applies to it, only that of blobs that no manifest references:
/// nothing else can be removed.
#[derive(Clone, Debug)]
pub(crate) struct Inventory {
    pub(crate) repository: RepositoryName,
    /// The time of the last push.
    pub(crate) active: OffsetDateTime,
    /// Whether it has open uploads.
    pub(crate) has_uploads: bool,
    /// Each with the manifest that it points at and the time of its last push.
    pub(crate) tags: Vec<(Tag, Digest, OffsetDateTime)>,
    /// Each with the time of its last push.
    pub(crate) manifests: BTreeMap<Digest, OffsetDateTime>,
    /// The manifests that somebody has brought back since the rule was set, which it does not remove.
    pub(crate) restored: BTreeSet<Digest>,
    /// The manifests that were ever used, with the last time.
    pub(crate) downloaded: BTreeMap<Digest, OffsetDateTime>,
    /// The images that have ever lost a tag, with the last time.
    pub(crate) untagged: BTreeMap<Digest, OffsetDateTime>,
    /// For each manifest, the digests that it references.
    pub(crate) references: BTreeMap<Digest, Vec<Digest>>,
    /// For each manifest with a subject, that subject.
    pub(crate) subjects: BTreeMap<Digest, Digest>,
    /// Each with the times when a push first and last needed it.
    pub(crate) blobs: Vec<(Digest, OffsetDateTime, OffsetDateTime)>,
}

impl Inventory {
    /// Makes it what it will be after these removals, for a dry run.
    pub(crate) fn leave_out(&mut self, removals: &[Removal]) {
        let mut tags = BTreeSet::new();
        let mut blobs = BTreeSet::new();
        for Removal { item, .. } in removals {
            match item {
                Item::Tag(tag) => drop(tags.insert(tag)),
                Item::Blob(blob) => drop(blobs.insert(blob)),
                Item::Manifest(manifest) => {
                    self.manifests.remove(manifest);
                    self.references.remove(manifest);
                    self.subjects.remove(manifest);
                }
            }
        }
        self.tags.retain(|(tag, ..)| !tags.contains(tag));
        self.blobs.retain(|(blob, ..)| !blobs.contains(blob));
    }
}

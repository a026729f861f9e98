//! What was deleted, as the catalog has it and as users see it.

use std::collections::{BTreeMap, BTreeSet};

use gossamer_oci::{Digest, Tag};
use time::OffsetDateTime;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DeletedBy {
    User,
    Rule,
    /// A user has given the file other content. An undo puts it in the place of that.
    Overwrite,
    /// A plugin has replaced it, or a plugin or a cache has dropped it for nobody. That cannot be undone.
    Upkeep,
}

/// A deleted tag, or a deleted manifest that had none.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Deleted {
    pub digest: Digest,
    pub tag: Option<Tag>,
    pub at: OffsetDateTime,
    /// When its tag was last deleted, from this manifest or another.
    pub last_at: OffsetDateTime,
    pub by: DeletedBy,
    pub principal: String,
    pub file: Option<String>,
    /// The package and the version that the file has stated.
    pub release: Option<(String, String)>,
    /// The size of its blobs, if its manifest is deleted too.
    pub bytes: u64,
    /// Whether the tag names another manifest by now.
    pub is_taken: bool,
    /// Whether some of its content has left the store or is damaged. It cannot be brought back until somebody uploads
    /// that again.
    pub is_lost: bool,
    /// Whether a deleted index lists it, with which it comes back.
    pub is_platform: bool,
}

/// The rows of one repository.
#[derive(Debug, Default)]
pub(crate) struct Records {
    pub(crate) manifests: BTreeMap<Digest, ManifestRecord>,
    /// The latest first.
    pub(crate) tags: Vec<TagRecord>,
}

#[derive(Debug)]
pub(crate) struct ManifestRecord {
    pub(crate) deleted: Deleted,
    pub(crate) subject: Option<Digest>,
    pub(crate) children: Vec<Digest>,
    /// Whether one of its blobs has left the store.
    pub(crate) is_lost: bool,
}

#[derive(Debug)]
pub(crate) struct TagRecord {
    pub(crate) deleted: Deleted,
    pub(crate) subject: Option<Digest>,
    pub(crate) is_manifest_live: bool,
}

impl Deleted {
    /// None stands for lost content.
    fn with_bytes(&self, bytes: Option<u64>) -> Self {
        Self { bytes: bytes.unwrap_or(0), is_lost: bytes.is_none(), ..self.clone() }
    }
}

impl DeletedBy {
    pub(crate) const ALL: [Self; 4] = [Self::User, Self::Rule, Self::Overwrite, Self::Upkeep];

    /// As the catalog stores it.
    pub(crate) fn as_str(self) -> &'static str {
        match self {
            Self::User => "user",
            Self::Rule => "rule",
            Self::Overwrite => "overwrite",
            Self::Upkeep => "upkeep",
        }
    }
}

impl Records {
    /// Leaves out the attachments that come back with their subjects.
    pub(crate) fn listed(&self) -> Vec<Deleted> {
        let mut listed = Vec::new();
        let mut last = BTreeMap::new();
        for TagRecord { deleted, subject, is_manifest_live } in &self.tags {
            let last_at = *last.entry(&deleted.tag).or_insert(deleted.at);
            let manifest = self.manifests.get(&deleted.digest);
            let subject = subject.or(manifest.and_then(|manifest| manifest.subject));
            let bytes = if *is_manifest_live { Some(0) } else { manifest.and_then(|it| self.bytes(it)) };
            if !self.went_with(subject, deleted) {
                listed.push(Deleted { last_at, ..deleted.with_bytes(bytes) });
            }
        }
        let mut others: BTreeMap<_, _> = self.manifests.iter().collect();
        for tag in &self.tags {
            others.remove(&tag.deleted.digest);
        }
        let children: BTreeSet<_> = self.manifests.values().flat_map(|manifest| &manifest.children).collect();
        for manifest in others.into_values().filter(|it| !self.went_with(it.subject, &it.deleted)) {
            let is_platform = children.contains(&manifest.deleted.digest);
            listed.push(Deleted { is_platform, ..manifest.deleted.with_bytes(self.bytes(manifest)) });
        }
        listed
    }

    fn went_with(&self, subject: Option<Digest>, deleted: &Deleted) -> bool {
        subject.and_then(|subject| self.manifests.get(&subject)).is_some_and(|it| it.deleted.at == deleted.at)
    }

    /// With its deleted platforms. None if content of any is lost.
    fn bytes(&self, manifest: &ManifestRecord) -> Option<u64> {
        let children = manifest.children.iter().filter_map(|child| self.manifests.get(child));
        children.chain([manifest]).map(|it| (!it.is_lost).then_some(it.deleted.bytes)).sum()
    }
}

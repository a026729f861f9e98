//! Decides what goes with a manifest that is deleted. This is the one definition of what stays live. Pure.
//!
//! - Its attachments go, at any depth: referrers, and tags that are named after it. One stays that has another tag, or
//!   that an index lists.
//! - With a file go its earlier manifests, which a yank has left without a tag.
//! - A blob goes with the last manifest that references it.

use std::collections::{BTreeMap, BTreeSet};

use gossamer_oci::files::is_tag_of;
use gossamer_oci::{Digest, MediaType, Tag};

/// Why some manifests are to go.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Occasion {
    /// Each was named, and goes with its tags.
    Deleted,
    /// Like `Deleted`, for a caller that has decided about their attachments itself.
    Planned,
    /// Their files were deleted. Each goes unless something else needs it.
    Untagged,
    /// Their files have other manifests now. Like `Untagged`, but if the content is the same, attachments keep it.
    Replaced,
}

/// What the catalog has about one manifest.
#[derive(Clone, Debug, Default)]
pub(crate) struct Described {
    pub(crate) routed_by: Option<MediaType>,
    pub(crate) size: u64,
    /// Each with the name of its file.
    pub(crate) tags: Vec<(Tag, Option<String>)>,
    pub(crate) references: BTreeSet<Digest>,
    /// The indexes that list it.
    pub(crate) parents: Vec<Digest>,
    pub(crate) has_subject: bool,
    pub(crate) referrers: Vec<Digest>,
    /// The tags that are named after it, each with its manifest.
    pub(crate) named: Vec<(Tag, Digest)>,
    /// For a file, the other manifests that reference its largest blob.
    pub(crate) sharers: Vec<Digest>,
    /// The name that the manifest gives its file. It is read only where manifests share a blob.
    pub(crate) title: Option<String>,
}

/// What goes.
#[derive(Debug, Default)]
pub(crate) struct Cascade {
    /// The tags of attachments, each with its manifest.
    pub(crate) tags: BTreeMap<Tag, Digest>,
    /// Each with the manifest that has taken it along. That one comes earlier.
    pub(crate) manifests: Vec<(Digest, Option<Digest>)>,
    /// Each with its size, and with one of the manifests that referenced it.
    pub(crate) blobs: Vec<(Digest, u64, Digest)>,
    pub(crate) described: BTreeMap<Digest, Described>,
}

impl Cascade {
    /// Finds the tags and the manifests. What is not `described` counts as missing.
    pub(crate) fn of(roots: &[Digest], occasion: Occasion, described: BTreeMap<Digest, Described>) -> Self {
        let mut going = Going { described: &described, order: Vec::new(), all: BTreeSet::new() };
        for root in roots {
            if going.is_due(root, occasion) {
                going.add(*root, None);
            }
        }
        let mut tags = BTreeMap::new();
        if occasion != Occasion::Planned {
            going.add_earlier_manifests(occasion);
            while going.add_attachments(&mut tags) {}
        }
        Self { tags, manifests: going.order, blobs: Vec::new(), described }
    }

    /// For each digest that the manifests reference, how many of them do, and one of them.
    pub(crate) fn references(&self) -> BTreeMap<Digest, (usize, Digest)> {
        let mut references = BTreeMap::new();
        for (manifest, _) in &self.manifests {
            for target in self.described.get(manifest).into_iter().flat_map(|it| &it.references) {
                references.entry(*target).or_insert((0, *manifest)).0 += 1;
            }
        }
        references
    }
}

struct Going<'a> {
    described: &'a BTreeMap<Digest, Described>,
    order: Vec<(Digest, Option<Digest>)>,
    all: BTreeSet<Digest>,
}

impl<'a> Going<'a> {
    fn add(&mut self, manifest: Digest, with: Option<Digest>) {
        if self.all.insert(manifest) {
            self.order.push((manifest, with));
        }
    }

    fn is_due(&self, root: &Digest, occasion: Occasion) -> bool {
        let Some(manifest) = self.described.get(root) else { return false };
        let has_attachments = !manifest.referrers.is_empty() || !manifest.named.is_empty();
        match occasion {
            Occasion::Deleted | Occasion::Planned => true,
            Occasion::Untagged => manifest.is_unneeded(),
            // Taking a yank back can give the file this very manifest again.
            Occasion::Replaced => {
                manifest.is_unneeded() && !(has_attachments && self.has_live_twin(manifest))
            }
        }
    }

    /// The other manifests of the same file with the same content.
    fn twins(&self, manifest: &'a Described) -> Vec<(Digest, &'a Described)> {
        let sharers = manifest.sharers.iter().filter(|sharer| !self.all.contains(sharer));
        let sharers = sharers.filter_map(|sharer| Some((*sharer, self.described.get(sharer)?)));
        sharers
            .filter(|(_, other)| other.references == manifest.references && other.is_same_file(manifest))
            .collect()
    }

    fn has_live_twin(&self, manifest: &'a Described) -> bool {
        self.twins(manifest).iter().any(|(_, twin)| !twin.tags.is_empty())
    }

    fn add_earlier_manifests(&mut self, occasion: Occasion) {
        for (root, _) in self.order.clone() {
            let Some(manifest) = self.described.get(&root) else { continue };
            let is_file = occasion != Occasion::Deleted || !manifest.tags.is_empty();
            if is_file && !self.has_live_twin(manifest) {
                for (twin, _) in self.twins(manifest).into_iter().filter(|(_, twin)| twin.is_unneeded()) {
                    self.add(twin, Some(root));
                }
            }
        }
    }

    /// Returns whether it has found more. An index of referrers keeps those that it lists until it goes itself.
    fn add_attachments(&mut self, tags: &mut BTreeMap<Tag, Digest>) -> bool {
        let before = (self.order.len(), tags.len());
        let described = self.described;
        for (subject, _) in self.order.clone() {
            let Some(manifest) = described.get(&subject) else { continue };
            // Mirrors name an image after its own digest, or after that of one of its platforms.
            let is_attached = |(_, digest): &&(Tag, Digest)| {
                *digest != subject
                    && described.get(digest).is_some_and(|it| !it.references.contains(&subject))
            };
            let named: Vec<_> = manifest.named.iter().filter(is_attached).cloned().collect();
            tags.extend(named.iter().cloned());
            for digest in named.iter().map(|(_, digest)| digest).chain(&manifest.referrers) {
                let Some(attachment) = described.get(digest) else { continue };
                let loses_all_tags = attachment.tags.iter().all(|(tag, _)| tags.contains_key(tag));
                if loses_all_tags && attachment.parents.iter().all(|parent| self.all.contains(parent)) {
                    self.add(*digest, Some(subject));
                }
            }
        }
        before != (self.order.len(), tags.len())
    }
}

impl Described {
    /// Titles may differ in a local path before the name, and then only a tag tells what the name is.
    fn is_same_file(&self, other: &Self) -> bool {
        let has_tag_of = |tagged: &Self, titled: &Self| {
            let is_of_title = |tag| titled.title.as_ref().is_some_and(|title| is_tag_of(tag, title));
            tagged.tags.iter().any(|(tag, _)| is_of_title(tag))
        };
        self.title == other.title || has_tag_of(self, other) || has_tag_of(other, self)
    }

    /// A referrer stays with its subject.
    fn is_unneeded(&self) -> bool {
        self.tags.is_empty() && self.parents.is_empty() && !self.has_subject
    }
}

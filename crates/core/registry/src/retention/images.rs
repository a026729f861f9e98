//! Images as the versions that a rule of `repo keep` decides about. An image stays or goes with all its tags.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use gossamer_keep::{Ages, Entry, KeepRule, Origin, names_pre_release};
use gossamer_oci::{Digest, Tag};
use time::OffsetDateTime;

use super::attachments::Attachments;
use super::inventory::Inventory;
use crate::immutable::ImmutableTags;

/// The rule that a repository or its cache has in the catalog.
#[derive(Clone, Debug, Default)]
pub(crate) struct OwnRule {
    pub(crate) keep: KeepRule,
    /// A cache can fetch `latest` again.
    pub(crate) is_cache: bool,
    /// The tags that the access policy and a cache let go. None before they were asked.
    pub(crate) deletable: Option<Arc<BTreeSet<Tag>>>,
    /// The rule's `untagged_for`, unless that cannot apply here.
    pub(crate) untagged_seconds: Option<u64>,
}

type Tagged = (Tag, Digest, OffsetDateTime);

impl OwnRule {
    /// The images with a signature or another attached tag that the access policy does not let go.
    ///
    /// Nobody has asked about the tags that the rule itself protects, and a cache has other reasons to keep one.
    pub(super) fn held(
        &self,
        inventory: &Inventory,
        attachments: &Attachments<'_>,
        immutable: &ImmutableTags,
    ) -> BTreeSet<Digest> {
        let Some(deletable) = self.deletable.as_ref().filter(|_| !self.is_cache) else {
            return BTreeSet::new();
        };
        let is_refused = |tag: &Tag| !deletable.contains(tag) && !self.protects(inventory, immutable, tag);
        attachments.iter().filter(|(tag, _)| is_refused(tag)).filter_map(|(_, image)| *image).collect()
    }

    fn protects(&self, inventory: &Inventory, immutable: &ImmutableTags, tag: &Tag) -> bool {
        self.keep.protects_image(inventory.repository.as_str(), tag.as_str()) || immutable.has(tag)
    }

    /// The manifests that are old enough to go if they have no tag.
    pub(super) fn abandoned(&self, inventory: &Inventory, now: OffsetDateTime) -> BTreeSet<Digest> {
        let is_old = |digest: &Digest, pushed: OffsetDateTime| {
            let untagged = inventory.untagged.get(digest).map_or(pushed, |untagged| pushed.max(*untagged));
            let used = last_download(inventory, digest);
            self.untagged_seconds.is_some_and(|seconds| ages(untagged, used, now).unused >= seconds)
                && !self.keep.is_young(ages(pushed, used, now))
                && !self.keep.protects_image(inventory.repository.as_str(), "")
        };
        // Signatures may be stored apart from their images. The others go with their subject.
        let old = inventory.manifests.iter().filter(|(digest, _)| !inventory.subjects.contains_key(digest));
        let old = old.filter(|(digest, pushed)| is_old(digest, **pushed));
        old.map(|(digest, _)| *digest).collect()
    }

    /// The tags that are not kept for their own sake. Attachments among them still stay with their image.
    pub(super) fn expired<'i>(
        &self,
        inventory: &'i Inventory,
        attachments: &Attachments<'_>,
        immutable: &ImmutableTags,
        now: OffsetDateTime,
    ) -> Vec<&'i Tagged> {
        let is_protected = |tag: &Tag| self.protects(inventory, immutable, tag);
        let held = self.held(inventory, attachments, immutable);
        let is_pinned = |tag: &Tag| {
            (tag.as_str() == "latest" && !self.is_cache)
                || self.deletable.as_ref().is_some_and(|deletable| !deletable.contains(tag))
        };
        let (mut attached, mut tags): (Vec<_>, Vec<_>) =
            inventory.tags.iter().partition(|(tag, ..)| attachments.contains_key(tag));
        // Signatures may be stored apart from their images, so those of an unknown image stay.
        attached.retain(|(tag, ..)| {
            attachments.get(tag).is_some_and(Option::is_some) && !is_protected(tag) && !is_pinned(tag)
        });
        tags.sort_by_key(|(tag, _, moved)| (Reverse(*moved), tag));
        let pre_releases = pre_releases(inventory);
        let entry = |tagged: &&'i Tagged| {
            let (tag, digest, moved) = *tagged;
            let entry = Entry {
                version: digest.to_string(),
                is_pre_release: pre_releases.get(digest) == Some(&true),
                is_protected: is_protected(tag) || inventory.restored.contains(digest),
                is_pinned: is_pinned(tag) || held.contains(digest),
                ages: ages(*moved, last_download(inventory, digest), now),
                ..Entry::default()
            };
            (entry, *tagged)
        };
        let origin = if self.is_cache { Origin::Fetched } else { Origin::Own };
        if self.keep.only.is_some_and(|only| !only.contains(origin)) {
            return attached;
        }
        // A tagged platform belongs to the indexes that list it: it is not counted, and stays while one of them does.
        let platforms = platforms(inventory, tags.iter().copied());
        let versions = || tags.iter().filter(|(_, digest, _)| !platforms.contains(digest));
        let expired = self.keep.surplus(versions().map(entry));
        let gone: BTreeSet<_> = expired.iter().map(|(_, digest, _)| digest).collect();
        let needed =
            self::platforms(inventory, versions().copied().filter(|(_, digest, _)| !gone.contains(digest)));
        // It also stays if the rule would keep it as a version of its own.
        let mut unneeded = self.keep.surplus(tags.iter().map(entry));
        unneeded.retain(|(_, digest, _)| platforms.contains(digest) && !needed.contains(digest));
        [expired, unneeded, attached].concat()
    }
}

/// What these images list, at any depth.
fn platforms<'i>(inventory: &Inventory, images: impl Iterator<Item = &'i Tagged>) -> BTreeSet<Digest> {
    let mut open: Vec<_> = images.map(|(_, digest, _)| *digest).collect();
    let mut listed = BTreeSet::new();
    while let Some(digest) = open.pop() {
        let targets = inventory.references.get(&digest).into_iter().flatten();
        open.extend(
            targets.filter(|child| inventory.manifests.contains_key(child) && listed.insert(**child)),
        );
    }
    listed
}

/// A client may pull one platform by its digest.
fn last_download(inventory: &Inventory, image: &Digest) -> Option<OffsetDateTime> {
    let parts = inventory.references.get(image).into_iter().flatten().chain([image]);
    parts.filter_map(|part| inventory.downloaded.get(part)).max().copied()
}

/// For each image whose tags have a version, whether all those are pre-releases. A tag such as `main` says nothing.
fn pre_releases(inventory: &Inventory) -> BTreeMap<Digest, bool> {
    let mut images = BTreeMap::new();
    for (tag, digest, _) in &inventory.tags {
        let is_pre_release = names_pre_release(tag.as_str());
        // A plain number may be that of a build or a commit.
        let digits = tag.as_str().strip_prefix('v').or_else(|| Some(tag.as_str().split_once('.')?.0));
        if is_pre_release || digits.is_some_and(|digits| digits.starts_with(char::is_numeric)) {
            *images.entry(*digest).or_insert(true) &= is_pre_release;
        }
    }
    images
}

pub(crate) fn ages(stored: OffsetDateTime, downloaded: Option<OffsetDateTime>, now: OffsetDateTime) -> Ages {
    let since = |time: OffsetDateTime| u64::try_from((now - time).whole_seconds()).unwrap_or(0);
    Ages {
        stored: since(stored),
        unused: since(downloaded.unwrap_or(stored).max(stored)),
        is_restored: false,
    }
}

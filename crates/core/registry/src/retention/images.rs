//! Images as the versions that a rule of `repo keep` decides about. An image stays or goes with all its tags.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use gossamer_keep::{Ages, Entry, KeepRule, names_pre_release};
use gossamer_oci::{Digest, Tag};
use time::OffsetDateTime;

use super::attachments::Attachments;
use super::inventory::Inventory;
use super::pattern::Pattern;

/// The rule that a repository or its cache has in the catalog.
#[derive(Clone, Debug)]
pub(crate) struct OwnRule {
    pub(crate) keep: KeepRule,
    /// A cache can fetch `latest` again.
    pub(crate) is_cache: bool,
    /// The tags that the access policy and a cache let go. None before they were asked.
    pub(crate) deletable: Option<Arc<BTreeSet<Tag>>>,
}

impl OwnRule {
    /// The tags that are not kept for their own sake. Attachments among them still stay with their image.
    pub(super) fn expired<'i>(
        &self,
        inventory: &'i Inventory,
        attachments: &Attachments<'_>,
        kept_by_file: &[Pattern<'_>],
        now: OffsetDateTime,
    ) -> Vec<&'i (Tag, Digest, OffsetDateTime)> {
        let is_protected = |tag: &Tag| {
            self.keep.protects_image(inventory.repository.as_str(), tag.as_str())
                || kept_by_file.iter().any(|pattern| pattern.may_match(tag.as_str()))
        };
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
        let entries = tags.into_iter().map(|tagged @ (tag, digest, moved)| {
            // A client may pull one platform by its digest.
            let parts = inventory.references.get(digest).into_iter().flatten().chain([digest]);
            let downloaded = parts.filter_map(|part| inventory.downloaded.get(part)).max();
            let entry = Entry {
                version: digest.to_string(),
                is_pre_release: pre_releases.get(digest) == Some(&true),
                is_protected: is_protected(tag),
                is_pinned: is_pinned(tag),
                ages: ages(*moved, downloaded.copied(), now),
                ..Entry::default()
            };
            (entry, tagged)
        });
        [self.keep.surplus(entries), attached].concat()
    }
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
    Ages { stored: since(stored), unused: since(downloaded.unwrap_or(stored).max(stored)) }
}

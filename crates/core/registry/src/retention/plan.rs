//! Decides what can be removed from one repository, and why. Has no clock and no database.
//!
//! - Tags are removed according to the repository's rule. Those of signatures and other attachments are not counted, and
//!   stay as long as their image.
//! - A manifest is kept if a tag points at it, or if a kept manifest needs it: as a child of an index, at any depth, or
//!   as a referrer.
//! - An untagged manifest that no other manifest needs is kept, too, unless the rule limits its age.
//! - Recent tags and manifests are kept, because a push may be about to reference them.
//! - A blob goes with the last manifest that references it. One that none has referenced is kept while a push may be
//!   about to do so.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use gossamer_oci::{Digest, Tag};
use serde::Deserialize;
use time::{Duration, OffsetDateTime};

use super::attachments::{self, Attachments};
use super::images::OwnRule;
use super::inventory::Inventory;
use super::removal::{Item, Removal};
use crate::immutable::ImmutableTags;

/// How long pushes can keep an unreferenced blob, however busy its repository is.
const LEASE_MAX: Duration = Duration::DAY;

/// The reason of an image that `untagged_for` removes. Its platforms and attachments have another.
pub(crate) const UNTAGGED: &str = "it has been without a tag for too long";

/// Configuration of garbage collection.
#[derive(Clone, Debug, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct CollectionPolicy {
    /// Garbage collection deletes nothing that is younger than this. The value must exceed the longest pause between
    /// two requests of one push.
    pub grace_seconds: u64,
    /// For how long what is deleted can be brought back, and takes its space on the disk. It is at most the default, and
    /// `gossamer doctor` warns of less.
    #[serde(deserialize_with = "at_most_a_week")]
    pub undo_seconds: u32,
}

/// All that applies to one repository.
#[derive(Clone, Debug)]
pub(crate) struct Rules {
    pub(crate) policy: Arc<CollectionPolicy>,
    pub(crate) own: Option<OwnRule>,
    pub(crate) immutable: ImmutableTags,
}

/// The time before a collection in which whatever was pushed is safe from it.
#[derive(Clone, Copy)]
struct GracePeriod {
    start: OffsetDateTime,
    /// The time of the collection.
    end: OffsetDateTime,
}

// === impl CollectionPolicy ===

const UNDO_SECONDS_MAX: u32 = crate::deleted::UNDO_MAX.whole_seconds() as u32;

fn at_most_a_week<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<u32, D::Error> {
    match u32::deserialize(deserializer)? {
        seconds @ ..=UNDO_SECONDS_MAX => Ok(seconds),
        _ => Err(serde::de::Error::custom(format!(
            "deletions are kept for {UNDO_SECONDS_MAX} seconds at most"
        ))),
    }
}

impl Default for CollectionPolicy {
    fn default() -> Self {
        Self { grace_seconds: 60 * 60, undo_seconds: UNDO_SECONDS_MAX }
    }
}

impl CollectionPolicy {
    pub(crate) fn grace(&self) -> Duration {
        Duration::seconds(self.grace_seconds.try_into().unwrap_or(i64::MAX))
    }

    /// The start of the grace period.
    pub(crate) fn before(&self, now: OffsetDateTime) -> OffsetDateTime {
        now.saturating_sub(self.grace())
    }

    /// What can be removed from the repository: tags, then manifests, then blobs.
    pub(crate) fn plan(&self, inventory: &Inventory, now: OffsetDateTime) -> Vec<Removal> {
        self.plan_with(None, &ImmutableTags::default(), inventory, now)
    }

    fn plan_with(
        &self,
        own: Option<&OwnRule>,
        immutable: &ImmutableTags,
        inventory: &Inventory,
        now: OffsetDateTime,
    ) -> Vec<Removal> {
        let grace = GracePeriod { start: self.before(now), end: now };
        let attachments = attachments::of(inventory);
        let recent = inventory.recent(&attachments, grace);
        let mut expired =
            own.map(|own| own.expired(inventory, &attachments, immutable, now)).unwrap_or_default();
        expired.retain(|(_, digest, moved)| *moved < grace.start && !recent.contains(digest));
        let mut goes: BTreeSet<_> = expired.into_iter().map(|(tag, ..)| tag).collect();
        goes.retain(|tag| !immutable.has(tag));
        for (tag, digest, _) in &inventory.tags {
            if inventory.restored.contains(digest) && !attachments.contains_key(tag) {
                goes.remove(tag);
            }
        }
        let abandoned = match own.filter(|own| own.untagged_seconds.is_some()) {
            Some(own) => &own.abandoned(inventory, now) - &own.held(inventory, &attachments, immutable),
            None => BTreeSet::new(),
        };
        let abandoned = &abandoned - &inventory.restored;
        let kept = inventory.kept(&goes, &attachments, &abandoned, &recent);
        goes.retain(|tag| {
            !attachments.get(tag).copied().flatten().is_some_and(|image| kept.contains(&image))
        });
        let removal = |item, reason| Removal { repository: inventory.repository.clone(), item, reason };
        let tags = goes.iter().map(|tag| {
            let reason = if attachments.contains_key(tag) {
                "its image is removed"
            } else {
                "the rule does not keep the tag"
            };
            removal(Item::Tag((*tag).clone()), reason)
        });
        let untagged = if abandoned.is_empty() { BTreeSet::new() } else { inventory.untagged_images() };
        let manifests = inventory.manifests.keys().filter(|digest| !kept.contains(digest)).map(|digest| {
            let is_untagged = untagged.contains(digest);
            let reason = if is_untagged { UNTAGGED } else { "neither a tag nor a kept manifest needs it" };
            removal(Item::Manifest(*digest), reason)
        });
        let blobs = inventory.unneeded_blobs(&kept, grace);
        let blobs = blobs.into_iter().map(|blob| Removal::of_blob(&inventory.repository, blob));
        tags.chain(manifests).chain(blobs).collect()
    }
}

// === impl Rules ===

impl Rules {
    pub(crate) fn plan(&self, inventory: &Inventory, now: OffsetDateTime) -> Vec<Removal> {
        self.policy.plan_with(self.own.as_ref(), &self.immutable, inventory, now)
    }

    /// The same rules, for finding what only the grace period keeps.
    pub(crate) fn without_grace(&self) -> Self {
        let mut rules = self.clone();
        Arc::make_mut(&mut rules.policy).grace_seconds = 0;
        rules
    }
}

// === impl Inventory ===

impl Inventory {
    /// The manifests that were pushed, or got a tag of cosign, within the grace period.
    ///
    /// A new referrer without a tag goes with its subject. If it stayed alone, it would stay for ever. If it spared its
    /// subject, hourly scans would keep every image.
    fn recent(&self, attachments: &Attachments<'_>, grace: GracePeriod) -> BTreeSet<Digest> {
        let tagged: BTreeSet<_> = self.tags.iter().map(|(_, digest, _)| digest).collect();
        let follows_subject = |digest: &Digest| {
            let has_subject = self.subjects.get(digest).is_some_and(|it| self.manifests.contains_key(it));
            has_subject && !tagged.contains(digest)
        };
        let pushed =
            self.manifests.iter().filter(|(_, pushed)| **pushed >= grace.start).map(|(digest, _)| *digest);
        let pushed = pushed.filter(|digest| !follows_subject(digest));
        let tags = self.tags.iter().filter(|(.., moved)| *moved >= grace.start);
        pushed.chain(tags.filter_map(|(tag, ..)| *attachments.get(tag)?)).collect()
    }

    /// The manifests that are kept when these tags are removed. The `abandoned` ones need a tag to stay.
    fn kept(
        &self,
        goes: &BTreeSet<&Tag>,
        attachments: &Attachments<'_>,
        abandoned: &BTreeSet<Digest>,
        recent: &BTreeSet<Digest>,
    ) -> BTreeSet<Digest> {
        let (gone, stays): (Vec<_>, Vec<_>) = self.tags.iter().partition(|(tag, ..)| goes.contains(tag));
        let lost: BTreeSet<_> = gone.into_iter().map(|(_, digest, _)| *digest).collect();
        let tagged: BTreeSet<_> = stays.into_iter().map(|(_, digest, _)| *digest).collect();
        let children: BTreeSet<_> = self.references.values().flatten().copied().collect();
        let is_root = |digest: &&Digest| {
            if tagged.contains(digest) || recent.contains(digest) {
                return true;
            }
            // A manifest that belongs to another is removed with it.
            let belongs = children.contains(digest)
                || self.subjects.get(digest).is_some_and(|subject| self.manifests.contains_key(subject));
            !belongs && !lost.contains(digest) && !abandoned.contains(digest)
        };
        let mut open: Vec<_> = self.manifests.keys().filter(is_root).copied().collect();
        let mut referrers: BTreeMap<Digest, Vec<Digest>> = BTreeMap::new();
        for (referrer, subject) in &self.subjects {
            referrers.entry(*subject).or_default().push(*referrer);
        }
        for (tag, digest, _) in &self.tags {
            if let Some(Some(image)) = attachments.get(tag) {
                referrers.entry(*image).or_default().push(*digest);
            }
        }
        let mut kept = BTreeSet::new();
        while let Some(digest) = open.pop() {
            if self.manifests.contains_key(&digest) && kept.insert(digest) {
                open.extend(self.references.get(&digest).into_iter().flatten());
                open.extend(referrers.get(&digest).into_iter().flatten());
            }
        }
        kept
    }

    /// The manifests without a tag that belong to no other.
    fn untagged_images(&self) -> BTreeSet<Digest> {
        let tagged = self.tags.iter().map(|(_, digest, _)| digest);
        let others: BTreeSet<_> =
            tagged.chain(self.references.values().flatten()).chain(self.subjects.keys()).collect();
        self.manifests.keys().filter(|digest| !others.contains(digest)).copied().collect()
    }

    /// How many images have no tag, and the blobs that only they need.
    pub(crate) fn untagged_share(&self) -> (usize, BTreeSet<Digest>) {
        let untagged = self.untagged_images();
        let attachments = attachments::of(self);
        let kept =
            self.kept(&attachments.keys().copied().collect(), &attachments, &untagged, &BTreeSet::new());
        let of_untagged = self.referenced_by(|manifest| !kept.contains(manifest));
        (untagged.len(), &of_untagged - &self.referenced_by(|manifest| kept.contains(manifest)))
    }

    fn referenced_by(&self, is_meant: impl Fn(&Digest) -> bool) -> BTreeSet<Digest> {
        let meant = self.references.iter().filter(|(manifest, _)| is_meant(manifest));
        meant.flat_map(|(_, targets)| targets).copied().collect()
    }

    /// One that goes with a manifest needs no grace period, since a push in progress gets it back.
    fn unneeded_blobs(&self, kept: &BTreeSet<Digest>, grace: GracePeriod) -> Vec<Digest> {
        let needed = self.referenced_by(|manifest| kept.contains(manifest));
        let freed = self.referenced_by(|manifest| !kept.contains(manifest));
        let blobs = self.blobs.iter().filter(|(digest, linked, touched)| {
            !needed.contains(digest)
                && (freed.contains(digest) || self.is_past_grace(*linked, *touched, grace))
        });
        // In the order in which they are removed.
        blobs.map(|(digest, ..)| *digest).collect::<BTreeSet<_>>().into_iter().collect()
    }

    /// Whether no push can be about to reference the blob.
    fn is_past_grace(&self, linked: OffsetDateTime, touched: OffsetDateTime, grace: GracePeriod) -> bool {
        let is_quiet = !self.has_uploads && self.active < grace.start;
        touched < grace.start && (is_quiet || linked < grace.end - LEASE_MAX)
    }
}

#[cfg(test)]
mod tests;

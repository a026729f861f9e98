//! Decides what can be removed from one repository, and why. Has no clock and no database.
//!
//! - Tags are removed according to the repository's rule. Those of signatures and other attachments are not counted, and
//!   stay as long as their image. Below `artifacts/`, only a rule that names that removes tags, and never [`records`].
//! - A manifest is kept if a tag points at it, or if a kept manifest needs it: as a child of an index, at any depth, or
//!   as a referrer.
//! - An untagged manifest that no other manifest needs is kept, too, unless the rule limits its age.
//! - Recent tags and manifests are kept, because a push may be about to reference them.
//! - A blob goes with the last manifest that references it. One that none has referenced is kept while a push may be
//!   about to do so.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use gossamer_oci::attachments::named_after;
use gossamer_oci::{Digest, RepositoryName, Tag};
use regex::Regex;
use serde::{Deserialize, Serialize};
use time::{Duration, OffsetDateTime};

use super::attachments::{self, Attachments};
use super::cascade::Cascade;
use super::images::{OwnRule, Spared};
use super::inventory::Inventory;
use super::pattern::{Pattern, each_whole, whole};
use super::records::{self, PLUGINS};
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
    /// Rules for tags and manifests; the first one that matches a repository applies. Without a rule, only blobs that
    /// no manifest references are removed.
    pub rules: Vec<Rule>,
}

/// What to keep in matching repositories.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Rule {
    /// The repositories to which this retention rule applies: a regular expression for the whole name, and not a glob.
    /// The first rule that matches applies. A rule removes tags below `artifacts/` only if its expression has the word
    /// `artifacts`. Example: `"ci/.*"`.
    #[serde(deserialize_with = "whole")]
    pub repositories: Regex,
    /// Keeps the tags that match one of these regular expressions. Example: `["v.*", "latest"]`.
    #[serde(default, deserialize_with = "each_whole")]
    pub keep: Vec<Regex>,
    /// Keeps this many of the most recently pushed tags. Example: `10`.
    #[serde(default)]
    pub keep_newest: Option<usize>,
    /// Keeps the tags that were pushed within this many days. Example: `14`.
    #[serde(default)]
    pub keep_days: Option<u32>,
    /// Removes a manifest without a tag after this many days, unless another manifest needs it. Example: `7`.
    #[serde(default)]
    pub untagged_days: Option<u32>,
}

/// All that applies to one repository. Its own rule takes the place of `keep_newest` and `keep_days`.
#[derive(Clone, Debug)]
pub(crate) struct Rules {
    pub(crate) policy: Arc<CollectionPolicy>,
    pub(crate) own: Option<OwnRule>,
    pub(crate) immutable: ImmutableTags,
}

/// Something that can be removed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Removal {
    pub repository: RepositoryName,
    pub item: Item,
    pub reason: &'static str,
}

/// What is removed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Item {
    Tag(Tag),
    Manifest(Digest),
    Blob(Digest),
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
        Self { grace_seconds: 60 * 60, undo_seconds: UNDO_SECONDS_MAX, rules: Vec::new() }
    }
}

impl CollectionPolicy {
    pub(crate) fn grace(&self) -> Duration {
        Duration::seconds(self.grace_seconds.try_into().unwrap_or(i64::MAX))
    }

    pub(crate) fn has_rule(&self, repository: &RepositoryName) -> bool {
        self.rule(repository).is_some()
    }

    pub(crate) fn removes_tags(&self, repository: &RepositoryName) -> bool {
        self.rule(repository).is_some_and(|rule| rule.keep_newest.is_some() || rule.keep_days.is_some())
    }

    pub(crate) fn keeps_untagged(&self, repository: &RepositoryName) -> bool {
        self.rule(repository).is_some_and(|rule| rule.untagged_days > Some(0))
    }

    /// The time before which a file must have been replaced to be removed. A rule may keep untagged manifests longer.
    pub(crate) fn replaced_before(&self, repository: &RepositoryName, now: OffsetDateTime) -> OffsetDateTime {
        let days = self.rule(repository).and_then(|rule| rule.untagged_days).unwrap_or_default();
        days_before(now, days).min(now.saturating_sub(self.grace()))
    }

    /// Patterns that may be meant as globs: what follows from each, and what to write instead.
    pub fn warnings(&self) -> Vec<String> {
        self.rules.iter().flat_map(Rule::patterns).filter_map(|pattern| pattern.objection()).collect()
    }

    /// The same rules for a repository whose tags must all stay.
    pub(crate) fn keeping_tags(&self) -> Self {
        let keeping = |rule: &Rule| Rule { keep_newest: None, keep_days: None, ..rule.clone() };
        Self { rules: self.rules.iter().map(keeping).collect(), ..*self }
    }

    /// Changes with the rules.
    pub(crate) fn digest(&self) -> Digest {
        let rules =
            self.rules.iter().map(|Rule { repositories, keep, keep_newest, keep_days, untagged_days }| {
                let keep: Vec<_> = keep.iter().map(Regex::as_str).collect();
                serde_json::json!([repositories.as_str(), keep, keep_newest, keep_days, untagged_days])
                    .to_string()
            });
        Digest::sha256(rules.collect::<String>().as_bytes())
    }

    /// A rule with a glob does not apply, but still shields the repositories that it was meant for from later rules.
    fn rule(&self, repository: &RepositoryName) -> Option<&Rule> {
        let name = repository.as_str();
        if records::is_notes(repository) || name == gossamer_oci::PLUGIN_ARCHIVES {
            return None;
        }
        let rule = self.rules.iter().find(|rule| Pattern::of(&rule.repositories).may_match(name))?;
        (rule.repositories.is_match(name) && !rule.patterns().any(|pattern| pattern.is_glob)).then_some(rule)
    }

    /// The `keep` of the rule that is meant for the repository, even if a glob keeps that rule from applying.
    fn kept_tags(&self, repository: &RepositoryName) -> Vec<Pattern<'_>> {
        let rule =
            self.rules.iter().find(|rule| Pattern::of(&rule.repositories).may_match(repository.as_str()));
        rule.into_iter().flat_map(|rule| &rule.keep).map(Pattern::of).collect()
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
        let rule = self.rule(&inventory.repository);
        let grace = GracePeriod { start: now.saturating_sub(self.grace()), end: now };
        let attachments = attachments::of(inventory);
        let recent = inventory.recent(&attachments, grace);
        let rule_for_tags = rule.filter(|rule| rule.names_plugins() || !inventory.is_of_plugin());
        let spared = Spared { by_file: self.kept_tags(&inventory.repository), immutable };
        let mut goes = match (own, rule_for_tags) {
            (Some(own), _) => {
                let mut expired = own.expired(inventory, &attachments, &spared, now);
                expired.retain(|(_, digest, moved)| *moved < grace.start && !recent.contains(digest));
                expired.into_iter().map(|(tag, ..)| tag).collect()
            }
            (None, Some(rule)) => rule.expired(inventory, &attachments, &recent, grace),
            (None, None) => BTreeSet::new(),
        };
        goes.retain(|tag| !immutable.has(tag));
        for (tag, digest, _) in &inventory.tags {
            if inventory.restored.contains(digest) && !attachments.contains_key(tag) {
                goes.remove(tag);
            }
        }
        let abandoned =
            match (own.filter(|own| own.untagged_seconds.is_some()), rule.and_then(|it| it.untagged_days)) {
                (Some(own), _) => {
                    &own.abandoned(inventory, now) - &own.held(inventory, &attachments, &spared)
                }
                (None, Some(days)) => inventory.pushed_before(days_before(now, days)),
                (None, None) => BTreeSet::new(),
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
        let is_by_own_rule = own.is_some_and(|own| own.untagged_seconds.is_some());
        let untagged = if is_by_own_rule { inventory.untagged_images() } else { BTreeSet::new() };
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
    pub(crate) fn apply_to(&self, repository: &RepositoryName) -> bool {
        self.own.is_some() || self.policy.has_rule(repository)
    }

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

// === impl Removal ===

impl Removal {
    pub(crate) fn of_replaced(repository: &RepositoryName, cascade: &Cascade) -> Vec<Self> {
        let removal = |item, reason| Self { repository: repository.clone(), item, reason };
        let tags = cascade.tags.keys().map(|tag| removal(Item::Tag(tag.clone()), "its file is removed"));
        let manifests = cascade.manifests.iter().map(|(digest, with)| {
            let reason =
                if with.is_some() { "its file is removed" } else { "its file was replaced or deleted" };
            removal(Item::Manifest(*digest), reason)
        });
        let blobs = cascade.blobs.iter().map(|(blob, ..)| Self::of_blob(repository, *blob));
        tags.chain(manifests).chain(blobs).collect()
    }

    pub(crate) fn of_blob(repository: &RepositoryName, blob: Digest) -> Self {
        Self { repository: repository.clone(), item: Item::Blob(blob), reason: "no manifest references it" }
    }
}

// === impl Rule ===

impl Rule {
    pub(super) fn patterns(&self) -> impl Iterator<Item = Pattern<'_>> {
        [&self.repositories].into_iter().chain(&self.keep).map(Pattern::of)
    }

    pub(super) fn limits_tags(&self) -> bool {
        self.keep_newest.is_some() || self.keep_days.is_some()
    }

    /// Whether its author has thought of plugins. To one who writes `.*`, a tag is an image, and not a file of a package.
    pub(super) fn names_plugins(&self) -> bool {
        Pattern::of(&self.repositories).has_word(PLUGINS.trim_end_matches('/'))
    }

    /// The tags that the rule does not keep for their own sake. Attachments among them still stay with their image.
    fn expired<'i>(
        &self,
        inventory: &'i Inventory,
        attachments: &Attachments<'_>,
        recent: &BTreeSet<Digest>,
        grace: GracePeriod,
    ) -> BTreeSet<&'i Tag> {
        let since = self.keep_days.map(|days| days_before(grace.end, days));
        let is_old = |moved: &OffsetDateTime| self.limits_tags() && since.is_none_or(|since| *moved < since);
        let removable = inventory.tags.iter().filter(|(tag, digest, _)| !inventory.is_record(tag, digest));
        let (attached, mut images): (Vec<_>, Vec<_>) =
            removable.partition(|(tag, ..)| attachments.contains_key(tag));
        images.sort_by_key(|(tag, _, moved)| (std::cmp::Reverse(*moved), tag));
        let images =
            images.into_iter().skip(self.keep_newest.unwrap_or_default()).filter(|(.., moved)| is_old(moved));
        // Signatures may be stored apart from their images, so those of an unknown image stay.
        let attached = attached.into_iter().filter(|(tag, _, moved)| {
            attachments.get(tag).is_some_and(Option::is_some) && (named_after(tag).is_some() || is_old(moved))
        });
        let keep: Vec<_> = self.keep.iter().map(Pattern::of).collect();
        images
            .chain(attached)
            // A tag goes only together with its manifest, which would otherwise stay untagged.
            .filter(|(_, digest, moved)| *moved < grace.start && !recent.contains(digest))
            .map(|(tag, ..)| tag)
            .filter(|tag| !keep.iter().any(|keep| keep.may_match(tag.as_str())))
            .collect()
    }
}

// === impl Inventory ===

impl Inventory {
    fn is_of_plugin(&self) -> bool {
        self.repository.as_str().starts_with(PLUGINS)
    }

    fn is_record(&self, tag: &Tag, manifest: &Digest) -> bool {
        self.is_of_plugin()
            && (self.of_own_types.contains(manifest) || records::is_record(&self.repository, tag))
    }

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

    fn pushed_before(&self, time: OffsetDateTime) -> BTreeSet<Digest> {
        self.manifests.iter().filter(|(_, pushed)| **pushed < time).map(|(digest, _)| *digest).collect()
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

fn days_before(now: OffsetDateTime, days: u32) -> OffsetDateTime {
    now.saturating_sub(Duration::days(days.into()))
}

#[cfg(test)]
mod tests;

//! Chooses what each plugin is routed by, from all that is announced, planned and remembered.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use gossamer_oci::{Digest, MediaType, PluginName};
use gossamer_wire::{Announcement, Generation};
use semver::Version;

use super::claims::{Holders, Made};
use super::{Active, AnnouncementState, Entry, Hint, Judgement, Kept, Part, Roster, UnroutedVersion};
use crate::plans::Retirement;

/// How many passes one choice takes at most. A pass can free a media type that held another plugin back, at most once
/// for each version that gives way. The rest is left to the next change.
const PASSES_MAX: usize = 4;

/// How many versions of one plugin are shown although they are not routed by: the newest ones.
const UNROUTED_MAX: usize = 8;

/// An announcement that a plugin could be routed by, and where it is announced. A planned one need not be announced.
type Candidate<P> = (Option<Hint>, Active<P>);

// === impl Roster ===

impl<P: Clone> Roster<P> {
    /// Remembers each plugin's best admitted announcement that is alive and claims nothing that another plugin was
    /// given first. If there is none, the last good one stays, because blobs can be served without the plugin. Forgets
    /// policies that are no longer needed.
    pub(super) fn choose(&mut self) {
        self.keep_planned();
        let mut offered = self.judged_offers();
        self.drop_retired(&mut offered);
        let mut before = None;
        for _ in 0..PASSES_MAX {
            let routed = self.pass(&mut offered);
            self.claims.settle(&routed, &self.undecided(), self.last_good.time(self.now));
            if before.as_ref() == Some(&routed) {
                break;
            }
            before = Some(routed);
        }
        self.forget_policies();
    }

    /// Drops what is remembered of the plugins that were removed, and of the forgotten ones that have a successor.
    fn drop_retired(&mut self, offered: &mut Vec<(Kept, Active<P>)>) {
        if self.preferences.retired.is_empty() {
            return;
        }
        let made = self.made(&self.candidates(), offered);
        for (plugin, retirement) in &self.preferences.retired {
            let has_successor =
                made.values().any(|claimants| claimants.len() > 1 && claimants.contains(plugin));
            if has_successor || *retirement == Retirement::Removed {
                self.last_good.forget(plugin);
                self.last_unrouted.remove(plugin);
                self.planned.retain(|(name, _), _| name != plugin);
                offered.retain(|(_, active)| active.announcement.plugin != *plugin);
            }
        }
    }

    /// Chooses once for each plugin, and returns what is routed now.
    fn pass(&mut self, offered: &mut Vec<(Kept, Active<P>)>) -> Made {
        let mut candidates = self.candidates();
        for name in self
            .last_good
            .iter()
            .map(|(name, _)| name)
            .chain(offered.iter().map(|(_, active)| &active.announcement.plugin))
        {
            candidates.entry(name.clone()).or_default();
        }
        let mut holders = self.claims.holders(&self.made(&candidates, offered));
        self.barred.clear();
        let mut routed = Made::new();
        for (plugin, candidates) in candidates {
            let best = self.best(&holders, candidates);
            let is_present = best.is_some();
            if let Some(best) = best {
                self.last_good.follow(best, self.now);
            } else if self.last_good.get(&plugin).is_some_and(|active| is_barred(&holders, active)) {
                self.last_good.forget(&plugin);
            }
            for (kept, active) in offered.extract_if(.., |(_, active)| active.announcement.plugin == plugin) {
                if !is_present && !is_barred(&holders, &active) {
                    self.last_good.merge(kept.since, active);
                }
            }
            if let Some(active) = self.last_good.get(&plugin) {
                let media_types = &active.announcement.media_types;
                holders.take(&plugin, media_types);
                for media_type in media_types {
                    routed.entry(media_type.clone()).or_default().insert(plugin.clone());
                }
            }
        }
        routed
    }

    /// Returns the best candidate that may be routed by, and notes those that may not.
    fn best(&mut self, holders: &Holders, candidates: Vec<Candidate<P>>) -> Option<Active<P>> {
        let mut best: Option<Active<P>> = None;
        for (hint, active) in candidates {
            let Announcement { plugin, version, media_types, .. } = &*active.announcement;
            // A plan also keeps the version to go back to. Without an instance, only a pin chooses it.
            if hint.is_none() && self.preferences.pins.get(plugin) != Some(version) {
                continue;
            }
            match holders.obstacle(plugin, media_types) {
                Some(obstacle) => self.barred.extend(hint.map(|hint| (hint, obstacle))),
                None if best
                    .as_ref()
                    .is_some_and(|best| self.precedence(best) >= self.precedence(&active)) => {}
                None => best = Some(active),
            }
        }
        best
    }

    /// Whether no other plugin is routed by what this one claims.
    pub(super) fn is_free(&self, active: &Active<P>) -> bool {
        let Announcement { plugin, media_types, .. } = &*active.announcement;
        let made = media_types.iter().map(|media_type| {
            let routed = self.claims.iter().filter(|claim| claim.media_type == *media_type);
            (media_type.clone(), routed.map(|claim| claim.plugin).collect())
        });
        self.claims.holders(&made.collect()).obstacle(plugin, media_types).is_none()
    }

    /// Returns what is announced and admitted, and what plans name, by plugin.
    fn candidates(&self) -> BTreeMap<PluginName, Vec<Candidate<P>>> {
        let mut candidates: BTreeMap<PluginName, Vec<Candidate<P>>> = BTreeMap::new();
        for (hint, entry) in &self.announced {
            if let Some(active) = self.admitted(entry) {
                candidates.entry(hint.plugin.clone()).or_default().push((Some(hint.clone()), active));
            }
        }
        for ((plugin, version), active) in &self.planned {
            let known = candidates.entry(plugin.clone()).or_default();
            if !known.iter().any(|(_, known)| known.announcement.version == *version) {
                known.push((None, active.clone()));
            }
        }
        candidates
    }

    /// Returns which plugins would be routed by which media type.
    fn made(
        &self,
        candidates: &BTreeMap<PluginName, Vec<Candidate<P>>>,
        offered: &[(Kept, Active<P>)],
    ) -> Made {
        let present = candidates.values().flatten().map(|(_, active)| active);
        let remembered = self.last_good.iter().map(|(_, active)| active);
        let mut made = Made::new();
        for active in present.chain(remembered).chain(offered.iter().map(|(_, active)| active)) {
            let Announcement { plugin, media_types, .. } = &*active.announcement;
            for media_type in media_types {
                made.entry(media_type.clone()).or_default().insert(plugin.clone());
            }
        }
        made
    }

    /// Returns the plugins of which something is still to be pulled or judged.
    fn undecided(&self) -> BTreeSet<PluginName> {
        let open = self.announced.iter().filter(|(_, entry)| match entry.policy() {
            Some(policy) => self.policies.get(policy).is_some_and(Judgement::is_pending),
            None => !entry.is_unacceptable(),
        });
        open.map(|(hint, _)| hint.plugin.clone()).collect()
    }

    /// Keeps the versions that plans name, for as long as they do.
    fn keep_planned(&mut self) {
        self.planned.retain(|named, _| self.preferences.named.contains(named));
        for entry in self.announced.values() {
            let Some(active) = self.admitted(entry) else { continue };
            let named = (active.announcement.plugin.clone(), active.announcement.version.clone());
            if self.preferences.named.contains(&named) {
                self.planned.insert(named, active);
            }
        }
    }

    /// Takes the offers whose policies are all judged, and drops what was refused.
    fn judged_offers(&mut self) -> Vec<(Kept, Active<P>)> {
        let mut judged = Vec::new();
        for offer in std::mem::take(&mut self.offered) {
            if offer.kept.iter().any(|kept| self.is_pending(&kept.announcement)) {
                self.offered.push(offer);
                continue;
            }
            for claim in offer.claims {
                self.claims.merge(claim);
            }
            for kept in offer.kept {
                let policy = kept.announcement.policy.digest();
                let Some(active) = self.active(&kept.announcement, policy) else { continue };
                let Announcement { plugin, version, .. } = &*kept.announcement;
                let named = (plugin.clone(), version.clone());
                // The disk has a pinned version that was routed by only as the last good one.
                if matches!(kept.part, Part::Planned | Part::LastGood)
                    && self.preferences.named.contains(&named)
                {
                    self.planned.entry(named).or_insert_with(|| active.clone());
                }
                if kept.part != Part::Planned {
                    judged.push((kept, active));
                }
            }
        }
        judged
    }

    /// Returns what the entry announces, if its policy is admitted.
    pub(super) fn admitted(&self, entry: &Entry) -> Option<Active<P>> {
        match entry {
            Entry::Verified { announcement, policy } => self.active(announcement, *policy),
            Entry::Pulling { .. } | Entry::Waiting { .. } | Entry::Unacceptable { .. } => None,
        }
    }

    fn active(&self, announcement: &Arc<Announcement>, policy_digest: Digest) -> Option<Active<P>> {
        let Judgement::Admitted(policy) = self.policies.get(&policy_digest)? else { return None };
        Some(Active { announcement: Arc::clone(announcement), policy: policy.clone(), policy_digest })
    }

    /// The order of `RouteTable`, with a pinned version before all others.
    fn precedence<'a>(
        &self,
        active: &'a Active<P>,
    ) -> (bool, &'a Version, Generation, Digest, BTreeSet<&'a MediaType>) {
        let Announcement { plugin, version, generation, media_types, .. } = &*active.announcement;
        let is_pinned = self.preferences.pins.get(plugin) == Some(version);
        (is_pinned, version, *generation, active.policy_digest, media_types.iter().collect())
    }

    fn is_pending(&self, announcement: &Announcement) -> bool {
        self.policies.get(&announcement.policy.digest()).is_some_and(Judgement::is_pending)
    }

    fn forget_policies(&mut self) {
        let offered = self.offered.iter().flat_map(|offer| &offer.kept);
        let mut needed: BTreeSet<Digest> = offered.map(|kept| kept.announcement.policy.digest()).collect();
        needed.extend(self.last_good.iter().map(|(_, active)| active.policy_digest));
        needed.extend(self.planned.values().map(|active| active.policy_digest));
        needed.extend(self.announced.values().filter_map(|entry| entry.policy().copied()));
        self.policies.retain(|digest, judgement| judgement.is_under_way() || needed.contains(digest));
    }

    /// Returns what is not routed by, and why: for plugins that are present what they announce, for others what is
    /// remembered.
    pub(super) fn unrouted(&self) -> BTreeMap<PluginName, Vec<UnroutedVersion>> {
        let mut by_plugin: BTreeMap<PluginName, Vec<UnroutedVersion>> = BTreeMap::new();
        for (hint, entry) in &self.announced {
            let versions = by_plugin.entry(hint.plugin.clone()).or_default();
            let described = self.describe(hint, entry);
            let reason = match described.standing {
                AnnouncementState::Refused { reason } => reason,
                AnnouncementState::HeldBack(obstacle) => obstacle.to_string(),
                AnnouncementState::Pulling
                | AnnouncementState::Retrying { .. }
                | AnnouncementState::Judging
                | AnnouncementState::Admitted => {
                    continue;
                }
            };
            if let Some(announcement) = described.announcement {
                add(versions, UnroutedVersion { announcement, reason });
            }
        }
        for (plugin, versions) in &self.last_unrouted {
            by_plugin.entry(plugin.clone()).or_insert_with(|| versions.clone());
        }
        by_plugin.retain(|_, versions| !versions.is_empty());
        by_plugin
    }

    /// Remembers a version that the last run of this core did not route by.
    pub(super) fn remember_unrouted(&mut self, unrouted: UnroutedVersion) {
        add(self.last_unrouted.entry(unrouted.announcement.plugin.clone()).or_default(), unrouted);
    }
}

/// Adds a version. Keeps one of each version and policy, and only the newest ones.
fn add(known: &mut Vec<UnroutedVersion>, unrouted: UnroutedVersion) {
    let rank = |unrouted: &UnroutedVersion| {
        let Announcement { version, policy, .. } = &*unrouted.announcement;
        (version.clone(), policy.digest())
    };
    if !known.iter().any(|other| rank(other) == rank(&unrouted)) {
        known.push(unrouted);
        known.sort_by_cached_key(|unrouted| std::cmp::Reverse(rank(unrouted)));
        known.truncate(UNROUTED_MAX);
    }
}

fn is_barred<P>(holders: &Holders, active: &Active<P>) -> bool {
    let Announcement { plugin, media_types, .. } = &*active.announcement;
    holders.obstacle(plugin, media_types).is_some()
}

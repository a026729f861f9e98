//! Which other cores route differently from this one, since when, and when to ask them for the reason. Pure: no clock,
//! no task.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use gossamer_oci::{Digest, MediaType, PluginName};
use gossamer_wire::{NodeId, PluginRoute};
use serde::Serialize;

/// How long cores may differ before one asks the other. News normally reaches both within this time.
const SETTLE: Duration = Duration::from_millis(500);

/// The longest interval at which a core that still differs is asked.
const ASK_LONGEST: Duration = Duration::from_secs(30);

/// How often the duration of a disagreement is measured.
const REFRESH: Duration = Duration::from_secs(1);

/// The cores that differ from this one.
#[derive(Debug, Default)]
pub(super) struct Agreement {
    own: Option<Digest>,
    differing: BTreeMap<NodeId, DifferingCore>,
}

#[derive(Debug)]
struct DifferingCore {
    digest: Digest,
    since: Instant,
    ask_at: Instant,
    asked: u32,
}

/// A plugin that two cores route differently.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Difference {
    pub plugin: PluginName,
    /// How the core that was asked routes it.
    pub here: Option<Way>,
    /// How the other core routes it.
    pub there: Option<Way>,
}

/// What a core routes a plugin's requests by.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Way {
    pub version: String,
    pub policy: Digest,
    pub media_types: BTreeSet<MediaType>,
}

// === impl Agreement ===

impl Agreement {
    /// Compares this core's digest with those that others gossip. A core that gossips none is still starting.
    pub(super) fn observe(
        &mut self,
        own: Digest,
        others: impl Iterator<Item = (NodeId, Option<Digest>)>,
        now: Instant,
    ) {
        let is_moved = self.own.replace(own) != Some(own);
        let differing =
            others.filter_map(|(node, digest)| Some((node, digest.filter(|other| *other != own)?)));
        let mut before = std::mem::take(&mut self.differing);
        for (node, digest) in differing {
            let known = before.remove(&node);
            let is_news = is_moved || known.as_ref().is_none_or(|known| known.digest != digest);
            let since = known.as_ref().map_or(now, |known| known.since);
            let core = match known {
                Some(known) if !is_news => known,
                Some(_) | None => DifferingCore { digest, since, ask_at: now + SETTLE, asked: 0 },
            };
            self.differing.insert(node, core);
        }
    }

    /// Returns the cores to ask now.
    pub(super) fn due(&mut self, now: Instant) -> Vec<NodeId> {
        let mut due = Vec::new();
        for (node, core) in self.differing.iter_mut().filter(|(_, core)| core.ask_at <= now) {
            core.asked = core.asked.saturating_add(1);
            let doublings = core.asked.min(10);
            core.ask_at = now + SETTLE.saturating_mul(1 << doublings).min(ASK_LONGEST);
            due.push(*node);
        }
        due
    }

    /// Returns when there is next something to ask or to measure.
    pub(super) fn deadline(&self, now: Instant) -> Option<Instant> {
        let first = self.differing.values().map(|core| core.ask_at).min();
        first.map(|first| first.min(now + REFRESH))
    }

    /// Returns the cores that differ, and since when.
    pub(super) fn dissent(&self) -> BTreeMap<NodeId, Instant> {
        self.differing.iter().map(|(node, core)| (*node, core.since)).collect()
    }

    /// Returns how many cores differ, and for how long the first of them has.
    pub(super) fn measure(&self, now: Instant) -> (usize, Duration) {
        let first = self.differing.values().map(|core| core.since).min();
        let longest = first.map_or(Duration::ZERO, |first| now.saturating_duration_since(first));
        (self.differing.len(), longest)
    }
}

/// Returns the plugins that two tables route differently, by name. If there are none although the digests differ, the
/// mounts or the plans differ.
pub fn differences(here: &[PluginRoute], there: &[PluginRoute]) -> Vec<Difference> {
    let ways = |routes: &[PluginRoute]| -> BTreeMap<PluginName, Way> {
        routes.iter().map(|route| (route.plugin.clone(), Way::of(route))).collect()
    };
    let mut here = ways(here);
    let mut there = ways(there);
    let names: BTreeSet<PluginName> = here.keys().chain(there.keys()).cloned().collect();
    let compared = names.into_iter().map(|plugin| {
        let here = here.remove(&plugin);
        let there = there.remove(&plugin);
        Difference { plugin, here, there }
    });
    compared.filter(|difference| difference.here != difference.there).collect()
}

// === impl Way ===

impl Way {
    fn of(route: &PluginRoute) -> Self {
        let PluginRoute { plugin: _, version, policy, media_types, instances: _ } = route;
        Self {
            version: version.to_string(),
            policy: *policy,
            media_types: media_types.iter().cloned().collect(),
        }
    }
}

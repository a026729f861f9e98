//! The plan of every plugin, with the core that made it and its generation: what cores tell each other.

use std::borrow::Borrow;
use std::collections::BTreeMap;

use bytes::Bytes;
use gossamer_oci::PluginName;
use gossamer_policy::rollout::Plan;
use gossamer_wire::{NodeId, VersionPlan};
use serde::{Deserialize, Serialize};

/// How many plans are adopted from one core at a time: enough for every plugin of a large mesh.
const TAKEN_MAX: usize = 4096;

/// A plan takes a few hundred bytes.
const PLAN_BYTES_MAX: usize = 64 * 1024;

/// Determines which of two plans for one plugin wins, on every core: the one with the later generation; if both were
/// made without knowing of each other, the one of the larger node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Stamp {
    /// One more than the generation of the plan that it replaced.
    pub generation: u64,
    /// The core that made it.
    pub by: NodeId,
}

/// What an operator has said of a plugin that is gone for good. It holds until an instance appears.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Retirement {
    /// Its routes stay until another plugin claims one of its media types.
    Forgotten,
    Removed,
}

/// The plan of every plugin that has one. Withdrawn plans are remembered too, or a core that was away would bring them
/// back.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PlanTable {
    plans: BTreeMap<PluginName, Plan>,
    stamps: BTreeMap<PluginName, Stamp>,
    pub(crate) retired: BTreeMap<PluginName, Retirement>,
}

// === impl Stamp ===

impl Stamp {
    /// Returns the stamp of the plan with which `by` replaces one with the stamp `before`.
    pub fn after(before: Option<Self>, by: NodeId) -> Self {
        let generation = before.map_or(0, |before| before.generation).saturating_add(1);
        Self { generation, by }
    }
}

// === impl PlanTable ===

impl PlanTable {
    pub(crate) fn new(
        plans: BTreeMap<PluginName, Plan>,
        stamps: BTreeMap<PluginName, Stamp>,
        retired: BTreeMap<PluginName, Retirement>,
    ) -> Self {
        Self { plans, stamps, retired }
    }

    pub fn get<Q>(&self, plugin: &Q) -> Option<&Plan>
    where
        PluginName: Borrow<Q>,
        Q: Ord + ?Sized,
    {
        self.plans.get(plugin)
    }

    /// Returns the plans, by plugin name.
    pub fn iter(&self) -> impl Iterator<Item = (&PluginName, &Plan)> {
        self.plans.iter()
    }

    /// Returns which core made which plan, including those that were withdrawn.
    pub fn stamps(&self) -> &BTreeMap<PluginName, Stamp> {
        &self.stamps
    }

    /// Returns what another core is told.
    pub fn register(&self) -> Vec<VersionPlan> {
        let entries = self.stamps.iter().map(|(plugin, stamp)| {
            // Versions, numbers and strings always serialise.
            let plan = self.plans.get(plugin).map(|plan| serde_json::to_vec(plan).unwrap_or_default());
            VersionPlan {
                plugin: plugin.clone(),
                generation: stamp.generation,
                by: stamp.by,
                plan: plan.map(Bytes::from).unwrap_or_default(),
            }
        });
        let retired = self.retired.iter().filter_map(|(plugin, retirement)| {
            let Stamp { generation, by } = *self.stamps.get(plugin)?;
            Some(VersionPlan {
                plugin: plugin.clone(),
                generation,
                by,
                plan: serde_json::to_vec(retirement).ok()?.into(),
            })
        });
        entries.chain(retired).collect()
    }

    /// Returns what another core told that takes precedence over what is known here. Plans that cannot be parsed are
    /// skipped: the cores differ until they run the same version.
    pub(super) fn later(&self, told: &[VersionPlan]) -> Vec<(PluginName, Stamp, Plan)> {
        let later = told.iter().take(TAKEN_MAX).filter_map(|told| {
            let stamp = Stamp { generation: told.generation, by: told.by };
            let is_later = self.stamps.get(&told.plugin).is_none_or(|known| *known < stamp);
            let plan = match &*told.plan {
                [] => Plan::default(),
                text if text.len() <= PLAN_BYTES_MAX => serde_json::from_slice(text).ok()?,
                _ => return None,
            };
            is_later.then(|| (told.plugin.clone(), stamp, plan))
        });
        later.collect()
    }
}

//! What the catalog keeps of a plugin, and how the records of several cores are merged. Pure.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use gossamer_oci::{Digest, MediaType, PluginName};
use gossamer_policy::rollout::Plan;
use gossamer_wire::Announcement;
use serde::{Deserialize, Serialize};

use super::roster::{Kept, Part, Since};
use crate::plans::{PlanTable, Retirement, Stamp};

/// The record of each plugin.
pub(super) type Records = BTreeMap<PluginName, Record>;

/// All that a core without a disk needs to route a plugin as the others do.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Record {
    /// `None` if the plugin was never routed to, or was removed.
    last_good: Option<LastGood>,
    /// The versions that plans name.
    planned: Vec<Encoded>,
    plan: Option<StampedPlan>,
}

/// What a plugin was last routed by.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct LastGood {
    since_ms: u64,
    /// `None` if only the plugin's name is known, or if another plugin has been given one of its media types.
    announcement: Option<Encoded>,
}

/// Kept after a removal too, or a core that was away would bring the plugin back from its disk.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct StampedPlan {
    stamp: Stamp,
    plan: Option<Plan>,
    retirement: Option<Retirement>,
}

/// An announcement that is stored as it is sent between nodes, in base64.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
struct Encoded(Arc<Announcement>);

/// The plugins that exist: each that has been routed to, until it is removed. The roster forgets a plugin whose policy
/// this core cannot admit; this does not.
#[derive(Debug, Default)]
pub(super) struct Existing(BTreeMap<PluginName, LastGood>);

// === impl Record ===

impl Record {
    /// Says that the plugin exists, and nothing else.
    pub(super) fn name_only() -> Self {
        Self { last_good: Some(LastGood::default()), ..Self::default() }
    }

    /// Has what operators want of the plugin, and nothing else.
    pub(super) fn of_plan(plugin: &PluginName, plans: &PlanTable) -> Self {
        let plan = plans.stamps().get(plugin).map(|stamp| StampedPlan {
            stamp: *stamp,
            plan: plans.get(plugin).cloned(),
            retirement: plans.retired.get(plugin).copied(),
        });
        Self { plan, ..Self::default() }
    }

    /// Adds what a core knows to this stored record. The later plan and the later announcement win, as between cores, so
    /// a core that is behind undoes nothing.
    pub(super) fn merge(&self, known: &Self) -> Self {
        let plans = self.plan.iter().chain(&known.plan);
        let plan = plans.max_by_key(|plan| (plan.stamp, plan.retirement)).cloned();
        if plan.as_ref().is_some_and(|plan| plan.retirement == Some(Retirement::Removed)) {
            return Self { plan, ..Self::default() };
        }
        let last_good = self.last_good.iter().chain(&known.last_good).max_by_key(|good| good.rank()).cloned();
        // Cores may know one version from different instances, and must not take turns in writing it.
        let is_covered =
            known.planned.iter().all(|one| self.planned.iter().any(|other| one.routes_like(other)));
        let planned = if is_covered { &self.planned } else { &known.planned };
        Self { last_good, planned: planned.clone(), plan }
    }

    /// Returns the announcements in the form in which the disk has them.
    pub(super) fn kept(&self) -> Vec<Kept> {
        let mut kept = Vec::new();
        if let Some(LastGood { since_ms, announcement: Some(Encoded(announcement)) }) = &self.last_good {
            let since = Since::from_millis(*since_ms);
            kept.push(Kept { since, announcement: Arc::clone(announcement), part: Part::LastGood });
        }
        for Encoded(announcement) in &self.planned {
            let announcement = Arc::clone(announcement);
            kept.push(Kept { since: Since::default(), announcement, part: Part::Planned });
        }
        kept
    }
}

/// Returns the plans that these records have.
pub(super) fn plans(records: &Records) -> PlanTable {
    let mut plans = BTreeMap::new();
    let mut stamps = BTreeMap::new();
    let mut retired = BTreeMap::new();
    for (plugin, record) in records {
        let Some(StampedPlan { stamp, plan, retirement }) = record.plan.clone() else { continue };
        stamps.insert(plugin.clone(), stamp);
        plans.extend(plan.map(|plan| (plugin.clone(), plan)));
        retired.extend(retirement.map(|retirement| (plugin.clone(), retirement)));
    }
    PlanTable::new(plans, stamps, retired)
}

// === impl LastGood ===

impl LastGood {
    fn rank(&self) -> (u64, Option<Digest>) {
        (self.since_ms, self.announcement.as_ref().map(|Encoded(announcement)| announcement.digest()))
    }

    fn media_types(&self) -> &[MediaType] {
        self.announcement.as_ref().map_or(&[], |Encoded(announcement)| &announcement.media_types)
    }
}

// === impl Encoded ===

impl Encoded {
    fn routes_like(&self, Self(other): &Self) -> bool {
        let Announcement { version, policy, media_types, .. } = &*self.0;
        *version == other.version && *policy == other.policy && *media_types == other.media_types
    }
}

impl TryFrom<String> for Encoded {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        let bytes = STANDARD.decode(text).map_err(|error| error.to_string())?;
        let announcement = Announcement::decode(&bytes).map_err(|error| error.to_string())?;
        Ok(Self(Arc::new(announcement)))
    }
}

impl From<Encoded> for String {
    fn from(Encoded(announcement): Encoded) -> Self {
        STANDARD.encode(announcement.encode())
    }
}

// === impl Existing ===

impl Existing {
    pub(super) fn of(records: &Records) -> Self {
        let mut existing = BTreeMap::new();
        for (plugin, record) in records {
            existing.extend(record.last_good.clone().map(|good| (plugin.clone(), good)));
        }
        Self(existing)
    }

    /// Follows what the roster keeps, and what operators have removed.
    pub(super) fn follow(&mut self, kept: &[Kept], plans: &PlanTable, now: Since) {
        let routed: Vec<_> = kept.iter().filter(|kept| kept.part == Part::LastGood).collect();
        let claimed: Vec<_> = routed.iter().flat_map(|kept| &kept.announcement.media_types).collect();
        // A plugin that has lost a media type must not get it back from the catalog because its claim is the older one.
        // Those that hold these types are put back below.
        for good in self.0.values_mut() {
            if good.media_types().iter().any(|media_type| claimed.contains(&media_type)) {
                *good = LastGood { since_ms: now.as_millis(), announcement: None };
            }
        }
        for Kept { since, announcement, .. } in routed {
            let encoded = Encoded(Arc::clone(announcement));
            let good = LastGood { since_ms: since.as_millis(), announcement: Some(encoded) };
            self.0.insert(announcement.plugin.clone(), good);
        }
        self.0.retain(|plugin, _| plans.retired.get(plugin) != Some(&Retirement::Removed));
    }

    /// Returns the plugins that no operator has said to be gone for good, each with the media types that it last had.
    pub(super) fn expected(&self, plans: &PlanTable) -> BTreeMap<PluginName, Vec<MediaType>> {
        let expected = self.0.iter().filter(|(plugin, _)| !plans.retired.contains_key(*plugin));
        expected.map(|(plugin, good)| (plugin.clone(), good.media_types().to_vec())).collect()
    }

    /// Returns what this core wants the catalog to have.
    pub(super) fn records(&self, kept: &[Kept], plans: &PlanTable) -> Records {
        let mut records = Records::new();
        for plugin in self.0.keys().chain(plans.stamps().keys()) {
            let last_good = self.0.get(plugin).cloned();
            let own =
                kept.iter().filter(|kept| kept.part == Part::Planned && kept.announcement.plugin == *plugin);
            let planned = own.map(|kept| Encoded(Arc::clone(&kept.announcement))).collect();
            records.insert(plugin.clone(), Record { last_good, planned, ..Record::of_plan(plugin, plans) });
        }
        records
    }
}

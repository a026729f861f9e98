//! The plans on disk: one JSON file, replaced as a whole.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::Path;

use gossamer_disk::Readers;
use gossamer_oci::PluginName;
use gossamer_policy::rollout::Plan;
use gossamer_wire::NodeId;
use serde::{Deserialize, Serialize};

use super::{PlanTable, Retirement, Stamp};

/// What the file contains for one plugin.
#[derive(Debug, Serialize, Deserialize)]
#[serde(untagged)]
enum Entry {
    Stamped(Stamped),
    /// The format from when plans were for one core only.
    Plain(Plan),
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Stamped {
    generation: u64,
    by: NodeId,
    /// `None` if it was withdrawn.
    plan: Option<Plan>,
    #[serde(skip_serializing_if = "Option::is_none")]
    retirement: Option<Retirement>,
}

/// Reads the plans in `path`; none if it does not exist. A file that cannot be parsed is an error, because silently
/// forgetting a pin would route by what the operator did not want.
pub(super) fn load(path: &Path, me: NodeId) -> io::Result<PlanTable> {
    let content = match fs::read(path) {
        Ok(content) => content,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(PlanTable::default()),
        Err(error) => return Err(error),
    };
    let entries: BTreeMap<PluginName, Entry> = serde_json::from_slice(&content).map_err(|error| {
        io::Error::new(io::ErrorKind::InvalidData, format!("{}: {error}", path.display()))
    })?;
    let mut plans = BTreeMap::new();
    let mut stamps = BTreeMap::new();
    let mut retired = BTreeMap::new();
    for (plugin, entry) in entries {
        let (stamp, plan) = match entry {
            Entry::Stamped(Stamped { generation, by, plan, retirement }) => {
                retired.extend(retirement.map(|retirement| (plugin.clone(), retirement)));
                (Stamp { generation, by }, plan)
            }
            Entry::Plain(plan) => (Stamp::after(None, me), Some(plan)),
        };
        plans.extend(plan.map(|plan| (plugin.clone(), plan)));
        stamps.insert(plugin, stamp);
    }
    Ok(PlanTable::new(plans, stamps, retired))
}

/// Replaces the file. The plans are on disk when this returns.
pub(super) fn store(path: &Path, plans: &PlanTable) -> io::Result<()> {
    let entries = plans.stamps().iter().map(|(plugin, Stamp { generation, by })| {
        let plan = plans.get(plugin).cloned();
        (
            plugin,
            Entry::Stamped(Stamped {
                generation: *generation,
                by: *by,
                plan,
                retirement: plans.retired.get(plugin).copied(),
            }),
        )
    });
    let entries: BTreeMap<_, _> = entries.collect();
    gossamer_disk::replace(path, &serde_json::to_vec_pretty(&entries)?, Readers::ByUmask)
}

//! Computes the steps from the current to the desired state: one diff, both for a start and for a reload.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use super::{SeatName, Wanted};

/// One step towards the desired state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "step", content = "seat", rename_all = "snake_case")]
pub enum Step {
    /// A new seat is filled.
    Take(SeatName),
    /// The current run is replaced by one of another revision.
    Replace(SeatName),
    /// The seat is no longer wanted, so its runs are stopped.
    Remove(SeatName),
}

/// Returns the steps from `held` to `wanted`. `held` has the revision of the latest run of each seat, if there was one.
pub fn plan(held: &BTreeMap<SeatName, Option<String>>, wanted: &BTreeMap<SeatName, Wanted>) -> Vec<Step> {
    let names: BTreeSet<_> = held.keys().chain(wanted.keys()).collect();
    let step = |name: &SeatName| match (held.get(name), wanted.get(name)) {
        (Some(None) | None, Some(_)) => Some(Step::Take(name.clone())),
        (Some(Some(old)), Some(new)) if *old != new.revision => Some(Step::Replace(name.clone())),
        (Some(_), None) => Some(Step::Remove(name.clone())),
        (Some(Some(_)), Some(_)) | (None, None) => None,
    };
    names.into_iter().filter_map(step).collect()
}

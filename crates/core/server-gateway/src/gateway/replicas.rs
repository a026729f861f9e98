//! Ranks the instances that a forwarded request can go to.

#[cfg(test)]
mod tests;

use gossamer_cluster::rank;
use gossamer_server_routing::directory::{Instance, Route, Snapshot};
use gossamer_server_routing::proxy::InstanceHealth;

/// An instance with its rank and standing.
pub(super) struct Candidate {
    pub(super) instance: Instance,
    pub(super) standing: InstanceHealth,
}

// === impl Candidate ===

impl Candidate {
    /// Whether requests may be sent to the instance; they may not while it is ejected.
    pub(super) fn is_asked(&self) -> bool {
        self.standing != InstanceHealth::Ejected
    }
}

/// The ranked instances in the order in which they are tried: healthy ones first, then stalled ones, each in rendezvous
/// order.
pub(super) fn candidates(
    ranked: Vec<Instance>,
    standing: impl Fn(&Instance) -> InstanceHealth,
) -> Vec<Candidate> {
    let stand = |instance: Instance| Candidate { standing: standing(&instance), instance };
    let mut candidates: Vec<Candidate> = ranked.into_iter().map(stand).collect();
    candidates.sort_by_key(|candidate| candidate.standing); // stable
    candidates
}

/// The instances of the route's plugin in the order in which they are to be tried: by rendezvous hash of `key`, with
/// those of the deciding version first, then those of the active one.
/// Without a key any instance will do, and `salt` spreads the requests.
pub fn ranked(snapshot: &Snapshot, route: &Route, key: Option<&str>, salt: &str) -> Vec<Instance> {
    let key = key.map_or(salt, |key| snapshot.placement_key(&route.plugin, key));
    let mut ranked = order(snapshot.instances(&route.plugin), &route.version, key);
    let active = snapshot.plugins().get(&route.plugin).and_then(|plugin| plugin.active.as_ref());
    let is_active =
        |instance: &Instance| active.is_some_and(|active| active.announcement.version == instance.version);
    ranked.sort_by_key(|instance| instance.version != route.version && !is_active(instance)); // stable
    ranked
}

fn order(instances: &[Instance], version: &semver::Version, key: &str) -> Vec<Instance> {
    let ranked = rank(instances.iter().map(|instance| instance.node), key);
    let position = |instance: &Instance| {
        let place = ranked.iter().position(|node| *node == instance.node);
        (instance.version != *version, place)
    };
    let mut ordered = instances.to_vec();
    ordered.sort_by_key(position);
    ordered
}

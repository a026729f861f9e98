//! Versions that are being tried out: pins, canaries and shadows, as operators planned them.

mod difference;
mod shadow;
#[cfg(test)]
mod tests;

use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use gossamer_cluster::rank;
use gossamer_events::owner_key;
use gossamer_oci::PluginName;
use gossamer_policy::rollout::{Canary, Outcome, is_in_slice};
use gossamer_policy::{Decision, Lookups, Policies, Trail};
use gossamer_wire::NodeId;
use semver::Version;
use tokio_util::sync::CancellationToken;

use crate::decisions::{Record, Verdict};
use crate::directory::{Active, Instance, Route, Snapshot};
use crate::plans;

pub use crate::plans::Retirement;
pub use crate::plans::{AskError, PlanTable, Plans, Stamp, pins};
pub use difference::Change;
pub use difference::{Comparison, DifferenceGroup, Differences, Noted};
pub use shadow::Shadows;

/// Everything that is being tried out. Cheap to clone; all clones share it.
#[derive(Clone)]
pub struct Trials {
    plans: Plans,
    shadows: Shadows,
}

/// The task behind [`Trials`].
pub struct Worker {
    plans: plans::Worker,
    shadows: shadow::Worker,
}

/// The version that decides for a request instead of the active one.
#[derive(Clone, Debug)]
pub struct Candidate {
    pub route: Route,
    /// Why it decides.
    pub because: String,
}

// === impl Trials ===

impl Trials {
    /// Continues with the plans in `file`. New plans are stamped with `me`. The worker has to be run as a task.
    pub fn open(
        (file, me): (PathBuf, NodeId),
        policies: Policies,
        lookups: Arc<dyn Lookups>,
    ) -> io::Result<(Self, Worker)> {
        let (plans, plans_worker) = Plans::open(file, me)?;
        let (shadows, shadows_worker) = Shadows::new(policies, lookups);
        Ok((Self { plans, shadows }, Worker { plans: plans_worker, shadows: shadows_worker }))
    }

    pub fn plans(&self) -> &Plans {
        &self.plans
    }

    pub fn shadows(&self) -> &Shadows {
        &self.shadows
    }

    /// Returns the canary that decides this request, if there is one and the request's repository is in its slice. The
    /// active version's decision determines the repository; if it names none, the path is used instead.
    pub fn candidate(&self, snapshot: &Snapshot, route: &Route, trail: &Trail) -> Option<Candidate> {
        let (canary, active) = canary_for(snapshot, &route.plugin, key(trail))?;
        if canary.version == route.version {
            return None;
        }
        let because =
            format!("the repository is in the {} % that the canary decides for", canary.percent.get());
        let route = Route {
            plugin: route.plugin.clone(),
            version: canary.version.clone(),
            policy: Arc::clone(&active.policy),
            by: route.by,
        };
        Some(Candidate { route, because })
    }

    /// Lets the shadow of the route's plugin decide the same request, later and in the background.
    pub fn shadow(&self, snapshot: &Snapshot, route: &Route, trail: &Arc<Trail>) {
        if let Some(shadow) = snapshot.shadow(&route.plugin) {
            self.shadows.offer(route, shadow, trail);
        }
    }

    /// Counts how a request ended, if its plugin has a canary.
    pub fn answered(&self, record: &Record) {
        let Some(chosen) = &record.selected else { return };
        // The client has got a good answer from another version, because the instances of this one gave none.
        let own = || record.replicas.iter().filter(|replica| replica.version == chosen.version);
        let has_failed_over = own().next().is_some()
            && record.replicas.iter().any(|replica| {
                matches!(replica.verdict, Verdict::Chosen { .. }) && replica.version != chosen.version
            });
        let outcome = match record.decision.get() {
            None if record.failure.is_some() => Outcome::EvaluationFailed,
            Some(_) if crate::proxy::is_fault_of_plugin(record.status) || has_failed_over => {
                Outcome::ServerError
            }
            None | Some(_) => Outcome::Good,
        };
        self.plans.answered(&chosen.plugin, &chosen.version, outcome);
    }

    /// Counts that a canary gave no decision; the active version's was used.
    pub fn failed(&self, candidate: &Route) {
        self.plans.answered(&candidate.plugin, &candidate.version, Outcome::EvaluationFailed);
    }
}

/// Returns the canary whose slice contains `key`, if the plugin has one.
pub fn canary_for<'a>(
    snapshot: &'a Snapshot,
    plugin: &PluginName,
    key: &str,
) -> Option<(&'a Canary, &'a Active)> {
    snapshot
        .canary(plugin)
        .filter(|(canary, _)| is_in_slice(plugin, snapshot.placement_key(plugin, key), canary.percent))
}

/// Returns the live instance that is responsible for `key`. It is selected as for forwarded requests: an instance of the
/// version that decides them, which may be a canary, while one is alive, and else one of the active version.
pub fn owner(snapshot: &Snapshot, plugin: &PluginName, key: &str) -> Option<Instance> {
    let instances = snapshot.instances(plugin);
    let routes = snapshot.table();
    let canary = canary_for(snapshot, plugin, key).map(|(canary, _)| &canary.version);
    let active = routes.plugin(plugin).map(|route| &route.version);
    let is_alive = |version: &&Version| instances.iter().any(|instance| instance.version == **version);
    let version = canary.filter(is_alive).or(active.filter(is_alive));
    let able =
        || instances.iter().filter(|instance| version.is_none_or(|version| instance.version == *version));
    let ranked = rank(able().map(|instance| instance.node), snapshot.placement_key(plugin, key));
    let owner = ranked.first()?;
    able().find(|instance| instance.node == *owner).cloned()
}

/// Returns the key that decides whether a request is in a slice. It is the key of the repository's owner, so that
/// reads, writes and requests for missing files of one repository all go to one version.
fn key(trail: &Trail) -> &str {
    let repository = match &trail.decision {
        Decision::Forward { key: Some(key) } => return key,
        Decision::Blob { repository, .. } => Some(repository),
        Decision::Forward { key: None }
        | Decision::Redirect { .. }
        | Decision::Deny { .. }
        | Decision::NotFound { .. } => trail.looked_into(),
    };
    repository.map_or(trail.input.path.as_str(), owner_key)
}

// === impl Worker ===

impl Worker {
    /// Stores plans on disk, ends canaries in time and evaluates shadows, until `closing` is cancelled.
    pub async fn run(self, closing: CancellationToken) {
        tokio::join!(self.plans.run(closing.clone()), self.shadows.run(closing));
    }
}

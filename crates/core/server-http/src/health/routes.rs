//! Whether this core can answer for its plugins yet: it has met them, and routes as the other cores do.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use gossamer_cluster::Cluster;
use gossamer_node::readiness::Check;
use gossamer_oci::PluginName;
use gossamer_server_routing::directory::{Directory, Snapshot};
use gossamer_wire::Role;
use tokio::time::Instant;

/// How long a core waits after its start. A plugin may be dead, and this core may be the first to start.
const WAITING_MAX: Duration = Duration::from_secs(5);

/// Cheap to clone.
#[derive(Clone)]
pub struct Routes {
    cluster: Cluster,
    directory: Directory,
    awaited: Vec<PluginName>,
    has_seeds: bool,
    began: Instant,
    /// Once it is set, a plugin that leaves does not make the core wait again.
    has_waited: Arc<AtomicBool>,
}

impl Routes {
    /// The core is ready only while each plugin in `awaited` has an instance.
    pub fn new(cluster: Cluster, directory: Directory, awaited: Vec<PluginName>, has_seeds: bool) -> Self {
        let is_alone = !has_seeds && directory.snapshot().expected().next().is_none();
        let has_waited = Arc::new(AtomicBool::new(is_alone));
        Self { cluster, directory, awaited, has_seeds, began: Instant::now(), has_waited }
    }

    pub(super) fn checks(&self) -> Vec<Check> {
        let snapshot = self.directory.snapshot();
        let absent = self.awaited.iter().filter(|plugin| snapshot.instances(plugin).is_empty());
        let absent = absent.map(|plugin| Check::failed("plugins", format!("{plugin} has no instance")));
        self.waiting(&snapshot).into_iter().chain(absent).collect()
    }

    /// Says what the core still waits for after its start. It names no plugin, because anyone may read the checks.
    fn waiting(&self, snapshot: &Snapshot) -> Option<Check> {
        if self.has_waited.load(Ordering::Relaxed) || self.began.elapsed() >= WAITING_MAX {
            return None;
        }
        if !self.agrees(snapshot) {
            return Some(Check::failed("routes", "waits for those of the other cores"));
        }
        if !self.has_met_plugins(snapshot) {
            return Some(Check::failed("routes", "waits for the instances of its plugins"));
        }
        self.has_waited.store(true, Ordering::Relaxed);
        None
    }

    /// Whether another core routes alike, or there is no reason to expect one.
    fn agrees(&self, snapshot: &Snapshot) -> bool {
        let view = self.cluster.view();
        let cores: Vec<_> = view.others().filter(|member| member.role() == Some(&Role::Core)).collect();
        if cores.is_empty() {
            return !self.has_seeds;
        }
        let mut records = cores.iter().filter_map(|core| core.record.as_ref());
        records.any(|record| record.route_table == Some(snapshot.digest()))
    }

    /// Routes come from the catalog and from other cores, but instances only from the plugins themselves. Every member
    /// counts, since any of them may own the repository of the next request.
    fn has_met_plugins(&self, snapshot: &Snapshot) -> bool {
        let view = self.cluster.view();
        for member in view.others().filter(|member| !member.is_leaving()) {
            let Some(plugin) = member.role().and_then(Role::plugin) else { continue };
            if snapshot.instances(plugin).iter().all(|instance| instance.node != member.node) {
                return false;
            }
        }
        snapshot.expected().all(|plugin| !snapshot.instances(plugin).is_empty())
    }
}

//! Whether this core can route yet. Until then it would answer 404 for plugins that exist.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use gossamer_cluster::Cluster;
use gossamer_node::readiness::Check;
use gossamer_oci::PluginName;
use gossamer_server_routing::directory::Directory;
use gossamer_wire::Role;
use tokio::time::Instant;

/// How long a core with seeds waits for the routes of the others. It may be the first of them to start.
const LEARNING_MAX: Duration = Duration::from_secs(5);

/// Cheap to clone.
#[derive(Clone)]
pub struct Routes {
    cluster: Cluster,
    directory: Directory,
    awaited: Vec<PluginName>,
    began: Instant,
    has_learnt: Arc<AtomicBool>,
}

impl Routes {
    /// The core is ready only while each plugin in `awaited` has an instance.
    pub fn new(cluster: Cluster, directory: Directory, awaited: Vec<PluginName>, has_seeds: bool) -> Self {
        Self { cluster, directory, awaited, began: Instant::now(), has_learnt: Arc::new((!has_seeds).into()) }
    }

    pub(super) fn checks(&self) -> Vec<Check> {
        let snapshot = self.directory.snapshot();
        let absent = self.awaited.iter().filter(|plugin| snapshot.instances(plugin).is_empty());
        let absent = absent.map(|plugin| Check::failed("plugins", format!("{plugin} has no instance")));
        let learning =
            (!self.has_learnt()).then(|| Check::failed("routes", "waits for those of the other cores"));
        learning.into_iter().chain(absent).collect()
    }

    fn has_learnt(&self) -> bool {
        let view = self.cluster.view();
        let snapshot = self.directory.snapshot();
        let mut cores = view.others().filter(|member| member.role() == Some(&Role::Core));
        let agrees = cores
            .any(|core| core.record.as_ref().is_some_and(|its| its.route_table == Some(snapshot.digest())));
        let has_learnt = (agrees && self.knows_all_plugins()) || self.began.elapsed() >= LEARNING_MAX;
        self.has_learnt.fetch_or(has_learnt, Ordering::Relaxed) || has_learnt
    }

    /// Routes come from other cores, but instances only from the plugins themselves.
    fn knows_all_plugins(&self) -> bool {
        let view = self.cluster.view();
        let snapshot = self.directory.snapshot();
        view.others()
            .filter_map(|member| member.role()?.plugin())
            .all(|plugin| !snapshot.instances(plugin).is_empty())
    }
}

//! A running core: its addresses, its background tasks, and how it stops.

mod in_force;
mod keep;
mod keep_rules;
mod local;
mod membership;
mod mistakes;
mod pace;
mod port;
mod reload;
mod reloadable;
mod secret_keys;
mod services;
mod setup;
mod short_names;
mod start;
mod webhooks;

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use gossamer_cluster::Cluster;
use gossamer_registry::Registry;
use gossamer_wire::Role;
use tokio::time::{sleep, timeout};
use tokio_util::sync::{CancellationToken, DropGuard};
use tokio_util::task::TaskTracker;
use tracing::{info, warn};

use gossamer_node::Presence;

pub use crate::error::StartError;
pub use setup::{InvalidSetup, Setup};

/// Background tasks end promptly when told to. One that hangs must not keep the process from exiting.
const BACKGROUND_GRACE: Duration = Duration::from_secs(5);

/// A running core. Dropping it aborts its tasks; use [`Server::stop`] to stop it gracefully.
pub struct Server {
    addresses: Addresses,
    presence: Presence,
    cluster: Cluster,
    registry: Registry,
    leaving: Arc<AtomicBool>,
    accepting: CancellationToken,
    connections: TaskTracker,
    background: Background,
    pace: pace::Pace,
    reloader: reload::Reloader,
    /// What other cores call, for as long as this one runs.
    _admin: Arc<axum::Router>,
    _health: Arc<crate::health::Health>,
}

/// The addresses of a core.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Addresses {
    /// For clients, over HTTP.
    pub http: SocketAddr,
    /// For plugins, over HTTP/2 and mutual TLS.
    pub mesh: SocketAddr,
    /// For nodes of the mesh, including those that are joining, over QUIC.
    pub cluster: SocketAddr,
}

/// The tasks that do not belong to a single connection.
pub(crate) struct Background {
    tasks: TaskTracker,
    closing: CancellationToken,
    _guard: DropGuard,
}

// === impl Server ===

impl Server {
    /// The addresses of this core.
    pub fn addresses(&self) -> Addresses {
        self.addresses
    }

    /// This core's membership in the cluster.
    pub fn cluster(&self) -> &Cluster {
        &self.cluster
    }

    /// The registry of this core.
    pub fn registry(&self) -> &Registry {
        &self.registry
    }

    /// Reopens the decision log, reads the configuration file again if there is one, and adopts `access`, `admission`
    /// and `join` from it. Returns the keys that have changed, or whose files have, and take effect only at the next start.
    ///
    /// # Errors
    /// Nothing was adopted.
    pub fn reload(&self) -> Result<Vec<String>, InvalidSetup> {
        self.reloader.reload()
    }

    /// Stops the core. The steps depend on this order.
    pub async fn stop(self) {
        let Self { presence, cluster, registry, leaving, accepting, connections, background, pace, .. } =
            self;
        let has_successor = pace.shares_catalog && has_other_core(&cluster);
        let drain = pace.drain(has_successor);
        info!(?drain, "Stopping");
        leaving.store(true, Ordering::Relaxed); // 1. load balancers stop sending requests
        // Plugins avoid a core that is leaving. The last one tells them only once they have finished its requests.
        if has_successor {
            presence.change(|record| record.leaving = true);
        }
        sleep(drain).await;
        accepting.cancel(); // 2. no new connections; open ones finish their requests
        connections.close();
        if timeout(pace.grace.saturating_sub(drain), connections.wait()).await.is_err() {
            // 3. the deadline
            warn!("Grace period over, dropping connections");
        }
        background.stop().await; // 4. deliveries, pulls and renewals end
        cluster.leave().await; // 5. tell the cluster
        registry.close().await; // 6. last: everything acknowledged is on disk
        gossamer_node::traces::flush().await;
        info!("Stopped");
    }
}

fn has_other_core(cluster: &Cluster) -> bool {
    let view = cluster.view();
    view.having(&Role::Core).any(|core| core.node != view.me() && !core.is_leaving())
}

// === impl Background ===

impl Background {
    pub(crate) fn new() -> Self {
        let closing = CancellationToken::new();
        Self { tasks: TaskTracker::new(), _guard: closing.clone().drop_guard(), closing }
    }

    /// Cancelled when background tasks must end.
    pub(crate) fn closing(&self) -> CancellationToken {
        self.closing.clone()
    }

    /// Runs `task` until it ends or background tasks must end.
    fn run(&self, task: impl Future<Output = ()> + Send + 'static) {
        self.tasks.spawn(self.closing().run_until_cancelled_owned(task));
    }

    pub(crate) fn tasks(&self) -> &TaskTracker {
        &self.tasks
    }

    async fn stop(self) {
        self.closing.cancel();
        self.tasks.close();
        if timeout(BACKGROUND_GRACE, self.tasks.wait()).await.is_err() {
            warn!(unfinished = self.tasks.len(), "Background tasks did not end in time");
        }
    }
}

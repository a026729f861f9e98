//! What a core keeps up to date while members and addresses change. None of these futures needs to be finished.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use gossamer_cluster::Cluster;
use gossamer_node::{Address, Descriptions, Presence};
use gossamer_wire::Role;
use tokio::sync::watch;
use tokio::time::timeout;
use tracing::warn;

use crate::access::Access;
use crate::issuer::Issuer;
use crate::proxy::Pool;

/// How often a name in `mesh_advertise` is resolved.
const RESOLVE_EVERY: Duration = Duration::from_secs(2);

/// The mesh listener, and what the operator says that plugins dial.
pub(super) struct Service {
    pub(super) bound: SocketAddr,
    pub(super) advertise: Option<Address>,
}

impl Service {
    /// The address that plugins dial; `None` while its name does not resolve.
    pub(super) async fn address(&self, cluster: &Cluster) -> Option<SocketAddr> {
        let own = cluster.local_addr().ip();
        let Some(advertise) = &self.advertise else {
            return Some(if self.bound.ip().is_unspecified() {
                SocketAddr::new(own, self.bound.port())
            } else {
                self.bound
            });
        };
        let found =
            advertise.resolve().await.inspect_err(|error| warn!(%error, "Cannot use mesh_advertise")).ok()?;
        let address = found.iter().find(|address| address.ip() == own).or(found.first())?;
        Some(if address.port() == 0 { SocketAddr::new(address.ip(), self.bound.port()) } else { *address })
    }

    /// Gossips the address whenever it differs from `told`.
    pub(super) async fn keep(self, mut told: Option<SocketAddr>, presence: Presence, proxy: Pool) {
        let mut moves = presence.cluster().watch_address();
        loop {
            match timeout(RESOLVE_EVERY, moves.changed()).await {
                // Connections from the old address would only time out.
                Ok(Ok(())) => proxy.retain(&BTreeSet::new()),
                Ok(Err(_)) => return,
                Err(_) => {}
            }
            if let Some(address) =
                self.address(presence.cluster()).await.filter(|address| Some(*address) != told)
            {
                told = Some(address);
                presence.change(|record| record.service = told);
            }
        }
    }
}

/// Tells joining nodes the addresses of the cores.
pub(super) async fn cores(issuer: Issuer, cluster: Cluster) {
    let mut views = cluster.watch();
    let mut moves = cluster.watch_address();
    loop {
        issuer.advertise(addresses(&cluster));
        tokio::select! {
            Ok(()) = views.changed() => {}
            Ok(()) = moves.changed() => {}
            else => return,
        }
    }
}

/// The QUIC addresses of all cores, this one first.
pub(super) fn addresses(cluster: &Cluster) -> Vec<SocketAddr> {
    let view = cluster.view();
    let others = view.others().filter(|member| member.role() == Some(&Role::Core) && !member.is_leaving());
    std::iter::once(cluster.local_addr()).chain(others.map(|member| member.address)).collect()
}

/// Accepts the admin tokens of the other cores.
pub(super) async fn administrators(
    access: Arc<Access>,
    issuer: Issuer,
    mut cores: watch::Receiver<Descriptions>,
) {
    let mut news = issuer.news();
    loop {
        let present =
            cores.borrow_and_update().iter().map(|(core, told)| (*core, told.admin_token)).collect();
        let evicted: Vec<_> = issuer.evictions().iter().map(|eviction| eviction.node).collect();
        let access = Arc::clone(&access);
        drop(tokio::task::spawn_blocking(move || access.administrators().update(&present, &evicted)).await);
        tokio::select! {
            Ok(()) = cores.changed() => {}
            Ok(()) = news.changed() => {}
            else => return,
        }
    }
}

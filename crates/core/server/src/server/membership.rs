//! Makes a core a member of the cluster.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use gossamer_cluster::Cluster;
use gossamer_node::{Address, Network, Node, Place, Start};

use super::local::LocalState;
use super::{Background, StartError, keep, port};
use crate::calls::CoreCalls;
use crate::issuer::{self, entering};

/// How long a core waits for a route, or for its advertised name to resolve.
const NETWORK_PATIENCE: Duration = Duration::from_secs(30);

/// Finds the address of this core. `listen` is `cluster.listen`, resolved.
pub(super) async fn locate(local: &LocalState, listen: SocketAddr) -> Result<Place, StartError> {
    let settings = &local.settings.cluster;
    let joined = entering::cores(&local.layout.identity()).into_iter().map(Address::Ip);
    let network = Network {
        bind: Some(port::again(&local.layout.cluster_port(), listen)),
        advertise: settings.advertise.clone(),
        seeds: settings.seeds.iter().cloned().chain(joined).collect(),
        is_core: true,
    };
    network.locate(NETWORK_PATIENCE).await.map_err(|source| StartError::Listen { address: listen, source })
}

pub(super) async fn join(
    local: &LocalState,
    place: Place,
    background: &Background,
) -> Result<Node, StartError> {
    let start = Start {
        identity: local.identity.clone(),
        directory: local.layout.root().to_owned(),
        generation: local.generation,
        version: env!("CARGO_PKG_VERSION").parse().ok(),
        place,
        tuning: local.settings.cluster.tuning.clone(),
        examiner_slot: local.examiner_slot.clone(),
    };
    let calls = CoreCalls {
        issuer: local.issuer.clone(),
        directory: Arc::clone(&local.directory),
        fanout: Arc::clone(&local.fanout),
        examiner_slot: local.examiner_slot.clone(),
        admin_token: local.access.administrators().told(),
        admin: Arc::clone(&local.admin),
        health: Arc::clone(&local.health),
        caches: Arc::clone(&local.caches),
        configuration: local.in_force.clone(),
        resources: Arc::clone(&local.resources),
    };
    let node = start.join(calls, background.tasks(), background.closing()).await?;
    port::keep(&local.layout.cluster_port(), node.presence.cluster().local_addr().port());
    Ok(node)
}

/// Renews this core's certificate, and tells joining nodes the addresses of the cores.
pub(super) fn keep_identity(local: &LocalState, cluster: &Cluster, background: &Background) {
    let LocalState { issuer, identity, .. } = local;
    issuer.advertise(keep::addresses(cluster));
    issuer.relay_over(cluster.clone());
    background.tasks().spawn(issuer::own::keep(issuer.clone(), identity.clone(), background.closing()));
    background.tasks().spawn(issuer::sharing::keep(issuer.clone(), cluster.clone(), background.closing()));
    background.run(keep::cores(issuer.clone(), cluster.clone()));
}

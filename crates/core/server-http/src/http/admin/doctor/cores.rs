//! Finds cores that have different rules in force.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use axum::routing::get;
use axum::{Json, Router};
use gossamer_cluster::Cluster;
use gossamer_oci::Digest;
use gossamer_server_api::api;
use serde::{Deserialize, Serialize};

use super::finding_of;
use crate::health::{Configuration, shared_settings};
use crate::http::admin::other_cores;

/// Served only to other cores.
const PATH: &str = "/api/v1/shared-settings";

/// Digests of the settings that one core has in force, by their keys.
#[derive(Deserialize, Serialize)]
struct Shared {
    node: String,
    digests: BTreeMap<String, Digest>,
}

/// What other cores ask this one.
pub(in crate::http) fn router(cluster: Cluster, configuration: Arc<dyn Configuration>) -> Router {
    let answer = move || {
        let cluster = cluster.clone();
        let configuration = Arc::clone(&configuration);
        async move { Json(own(&cluster, configuration).await) }
    };
    Router::new().route(PATH, get(answer))
}

async fn own(cluster: &Cluster, configuration: Arc<dyn Configuration>) -> Shared {
    Shared { node: cluster.node().to_string(), digests: shared_settings(configuration).await }
}

/// A core that does not answer is left out here. The other checks name it.
pub(super) async fn finding(
    cluster: &Cluster,
    configuration: Arc<dyn Configuration>,
) -> Option<api::Finding> {
    let (own, others) = tokio::join!(own(cluster, configuration), other_cores::read::<Shared>(cluster, PATH));
    let mut cores = others.found;
    cores.push(own);
    let evidence = differences(&cores);
    if evidence.is_empty() {
        return None;
    }
    let advice =
        "Give every core the same settings and files. Then send it SIGHUP, or restart it for `gateway`.";
    // Fault `cores-differ`: The cores have different values of `access`, `admission`, `join`, `gateway.claims` or
    // `gateway.conflicts` in force. Users and groups are compared too. Passwords, secrets and `access.tokens` are not.
    let mut finding = finding_of(&[], "cores-differ", &evidence, advice);
    finding.nodes = cores.into_iter().map(|core| core.node).collect();
    finding.nodes.sort();
    Some(finding)
}

/// One line for each key on which the cores differ, with the cores that agree in groups.
fn differences(cores: &[Shared]) -> Vec<String> {
    let mut groups = BTreeMap::<&str, BTreeMap<Digest, BTreeSet<&str>>>::new();
    for Shared { node, digests } in cores {
        for (key, digest) in digests {
            groups.entry(key).or_default().entry(*digest).or_default().insert(node);
        }
    }
    let mut lines = Vec::new();
    for (key, groups) in groups.into_iter().filter(|(_, groups)| groups.len() > 1) {
        let groups: Vec<_> = groups.into_values().map(|nodes| Vec::from_iter(nodes).join(", ")).collect();
        lines.push(format!("{key} differs between {}", groups.join(" and ")));
    }
    lines
}

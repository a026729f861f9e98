//! What the members report about themselves.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::join_all;
use gossamer_cluster::{CallError, Cluster};
use gossamer_node::Chain;
use gossamer_server_api::api;
use gossamer_server_cache::cache::Caches;
use gossamer_wire::{Finding, Findings, NodeId, Role, method};
use tokio::time::timeout;

use super::finding_of;
use crate::health::{Health, findings_of_parts, own_findings};
use crate::http::admin::Admin;

/// A member may have to read a file or two.
const ANSWER_MAX: Duration = Duration::from_secs(3);

/// The members that report the same finding.
#[derive(Default)]
struct Reporters {
    nodes: BTreeSet<NodeId>,
    roles: BTreeSet<String>,
}

/// What one member has found.
type Report = (NodeId, Role, Vec<Finding>);

pub(super) async fn reports(admin: &Admin, caches: Option<&Caches>, health: Option<&Health>) -> Vec<Report> {
    let cluster = &admin.cluster;
    let view = cluster.view();
    let members = view.members().filter_map(|member| Some((member.node, member.role()?.clone())));
    let members: Vec<_> = members.filter(|(node, _)| *node != cluster.node()).collect();
    let reports = members.into_iter().map(|(node, role)| async move {
        let findings = ask(cluster, node).await;
        (node, role, findings)
    });
    let (mut reports, own) = tokio::join!(join_all(reports), of_this_core(admin, health));
    reports.push((cluster.node(), Role::Core, own));
    if let Some(caches) = caches {
        reports.push((cluster.node(), Role::Core, caches.findings().await));
    }
    reports
}

/// Leaves out that a starved member did not answer in time, which the finding of its starvation says.
pub(super) fn warnings(mut reports: Vec<Report>, starved: &BTreeSet<NodeId>) -> Vec<api::Finding> {
    let late = timed_out();
    reports.retain(|(node, _, findings)| !(starved.contains(node) && *findings == late));
    merge(reports)
}

/// A router that an embedding program has put together has no `health`.
async fn of_this_core(admin: &Admin, health: Option<&Health>) -> Vec<Finding> {
    let Some(health) = health else { return findings_of_parts(&admin.gateway.registry, &admin.issuer).await };
    let (of_health, of_files) =
        tokio::join!(health.findings(), own_findings(Arc::clone(&health.configuration)));
    [of_health, of_files].concat()
}

/// Whether what a member reports about itself is more than a warning, because requests fail meanwhile.
pub(super) fn is_fault(reported: &api::Finding) -> bool {
    let faults: [&[&str]; 6] = [
        &["catalog-unavailable", "catalog-damaged", "bucket-unavailable", "disk-unwritable", "blobs-lost"],
        &["core-unready", "tls-expired", "authority-expiring", "rotation-missed"],
        &["file-unusable", "tls-unusable", "reload-failed", "reload-needed", "restart-needed"],
        &["log-unwritable", "audit-dropped", "backup-key-unverified"],
        &["signing-key-missing", "signing-key-expired", "signed-summary-outdated", "index-failing"],
        &["program-silent", "upstream-failing"],
    ];
    faults.iter().any(|causes| causes.contains(&reported.cause.as_str()))
}

async fn ask(cluster: &Cluster, node: NodeId) -> Vec<Finding> {
    let reason = match timeout(ANSWER_MAX, cluster.call(node, method::FINDINGS, Bytes::new())).await {
        Ok(Ok(answer)) => match Findings::decode(&answer) {
            Ok(answer) => return answer.findings,
            Err(error) => Chain(&error).to_string(),
        },
        Ok(Err(CallError::TimedOut)) | Err(_) => return timed_out(),
        Ok(Err(error)) => Chain(&error).to_string(),
    };
    unchecked(reason)
}

fn timed_out() -> Vec<Finding> {
    unchecked(CallError::TimedOut.to_string())
}

/// A member that fails to answer is named, so that its silence does not pass for good health.
fn unchecked(reason: String) -> Vec<Finding> {
    let advice = "Its own warnings are missing here. Look at its log, and ask again.";
    // Warning `member-unchecked`: A member did not answer, or could not read its
    // configuration in time. Its own findings are therefore missing.
    vec![Finding::new("member-unchecked", vec![reason], advice)]
}

/// One warning for each distinct finding, with all who report it.
fn merge(reports: Vec<Report>) -> Vec<api::Finding> {
    let mut merged = BTreeMap::<Finding, Reporters>::new();
    for (node, role, findings) in reports {
        for finding in findings {
            let reporters = merged.entry(finding).or_default();
            reporters.nodes.insert(node);
            reporters.roles.insert(role.to_string());
        }
    }
    let warning = |(finding, Reporters { nodes, roles }): (Finding, Reporters)| {
        let mut evidence = finding.evidence().to_vec();
        evidence.push(format!("concerns {}", Vec::from_iter(roles).join(", ")));
        finding_of(&Vec::from_iter(nodes), finding.cause(), &evidence, finding.advice())
    };
    merged.into_iter().map(warning).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_that_is_silent_because_it_starves_gets_no_second_finding() {
        let [starved, other] = [1, 2].map(|number| NodeId::from_bytes([number; 16]));
        let reports = [starved, other].map(|node| (node, Role::Agent, timed_out()));
        let shown = warnings(reports.into(), &[starved].into());
        assert_eq!(shown.iter().flat_map(|one| one.nodes.clone()).collect::<Vec<_>>(), [other.to_string()]);
    }

    #[test]
    fn equal_findings_of_several_members_become_one() {
        let finding = |host: &str| Finding::new("login-unbound", vec![host.to_owned()], "Bind it.");
        let report = |number, plugin: &str, findings| {
            (NodeId::from_bytes([number; 16]), Role::Plugin(plugin.parse().unwrap()), findings)
        };
        let merged = merge(vec![
            report(1, "yum", vec![finding("a"), finding("a")]),
            report(2, "yum", vec![finding("a"), finding("b")]),
            report(3, "pypi", vec![finding("a")]),
        ]);
        let shown: Vec<_> = merged.iter().map(|one| (one.nodes.len(), one.evidence.join("; "))).collect();
        assert_eq!(
            shown,
            [(3, "a; concerns plugin/pypi, plugin/yum".to_owned()), (1, "b; concerns plugin/yum".to_owned())]
        );
    }
}

//! The instances that the cores have found to gossip without being reachable over TCP.

use gossamer_server_api::api;
use gossamer_server_routing::directory::Instance;
use gossamer_wire::NodeId;

use super::finding_of;
use crate::http::admin::Admin;

/// The cluster's diagnosis finds the same fault by dialling, and describes it under this name.
const CAUSE: &str = "unreachable-service";

const ADVICE: &str = "Open the service's TCP port in the firewall, or have the node announce an address that others \
                      can dial.";

/// Adds each such instance to the findings. Those in `explained` are starved or do not answer over UDP either, so no
/// firewall before their TCP port is the cause.
pub(super) fn add_unreachable(admin: &Admin, explained: &[NodeId], findings: &mut Vec<api::Finding>) {
    let snapshot = admin.gateway.directory.snapshot();
    for instance in snapshot.admitted().iter().filter(|instance| !explained.contains(&instance.node)) {
        let observer = if snapshot.is_unreachable(instance) {
            "this core"
        } else if snapshot.is_unreachable_elsewhere(instance) {
            "another core"
        } else {
            continue;
        };
        let Instance { plugin, node, service, .. } = instance;
        let evidence = format!(
            "an instance of {plugin} gossips, but {observer} cannot reach it at {service} over TCP; instances that \
             can be reached get its requests and events"
        );
        add(*node, evidence, findings);
    }
}

/// A node gets one finding, also if the diagnosis has named it already.
fn add(node: NodeId, evidence: String, findings: &mut Vec<api::Finding>) {
    let name = node.to_string();
    match findings.iter_mut().find(|finding| finding.cause == CAUSE && finding.nodes.contains(&name)) {
        Some(known) => known.evidence.push(evidence),
        None => findings.push(finding_of(&[node], CAUSE, &[evidence], ADVICE)),
    }
}

#[cfg(test)]
mod tests {
    use gossamer_cluster::diagnosis::Cause;

    use super::*;

    #[test]
    fn an_unreachable_instance_is_reported_once() {
        let dialled = NodeId::from_bytes([1; 16]);
        let other = NodeId::from_bytes([2; 16]);
        let cause = Cause::UnreachableService.to_string();
        let mut findings = vec![finding_of(&[dialled], &cause, &["dialled".to_owned()], ADVICE)];

        add(dialled, "probed".to_owned(), &mut findings);
        add(other, "probed".to_owned(), &mut findings);

        let shown: Vec<_> =
            findings.iter().map(|one| (one.nodes.concat(), one.evidence.join(", "))).collect();
        let expected =
            [(dialled.to_string(), "dialled, probed".to_owned()), (other.to_string(), "probed".to_owned())];
        assert_eq!(shown, expected);
    }
}

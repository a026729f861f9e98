//! Answers the calls with which agents follow the catalog's plugins.
//!
//! An agent learns of a plugin, its secrets and its archive only if the agent's certificate names that plugin. What
//! the plugin may claim comes from its resource, so no token has to list that.

use bytes::Bytes;
use gossamer_cluster::{Refusal, RefusalKind};
use gossamer_identity::Peer;
use gossamer_node::Chain;
use gossamer_oci::PluginName;
use gossamer_server_resources::resources::{Error, Resources};
use gossamer_wire::assignment::{ArchiveRequest, Assignments, AssignmentsRequest};
use gossamer_wire::rollout::Rollouts;
use gossamer_wire::{EnrolRequest, InvalidMessage, Role};

/// A core that cannot reach its catalog gives no answer, since an outdated one would undo an upgrade.
pub(crate) async fn list(
    resources: &Resources,
    peer: &Peer,
    rollouts: &Rollouts,
    request: &[u8],
) -> Result<Bytes, Refusal> {
    if peer.id.role != Role::Agent {
        return Err(Refusal::new(RefusalKind::Forbidden, "only agents may ask this"));
    }
    let request = AssignmentsRequest::decode(request).map_err(invalid)?;
    let in_force = resources.latest().await.map_err(unavailable)?;
    let plugins = in_force.assignments(&request, &|plugin| may_run(peer, plugin), rollouts);
    let plugins = plugins
        .ok_or_else(|| Refusal::new(RefusalKind::Unavailable, "this core cannot read one of the plugins"))?;
    Ok(Assignments { catalog: resources.catalog(), plugins }.encode())
}

pub(crate) async fn archive(resources: &Resources, peer: &Peer, request: &[u8]) -> Result<Bytes, Refusal> {
    let ArchiveRequest { plugin, digest, offset } = ArchiveRequest::decode(request).map_err(invalid)?;
    let archives = resources.latest().await.map_err(unavailable)?.archives_of(&plugin);
    let is_held = archives.iter().any(|archive| archive.digest.parse() == Ok(digest));
    if !is_held || !may_run(peer, &plugin) {
        return Err(Refusal::new(
            RefusalKind::Forbidden,
            "no plugin that the caller may run has this archive",
        ));
    }
    resources.read_archive(&digest, offset).await.map_err(unavailable)
}

/// The peer as it counts for one enrolment: with the media types that the plugin's resource allows.
pub(crate) async fn for_enrolment(resources: &Resources, mut peer: Peer, request: &[u8]) -> Peer {
    let Ok(EnrolRequest { plugin, .. }) = EnrolRequest::decode(request) else { return peer };
    if may_run(&peer, &plugin) {
        let in_force = resources.latest().await.unwrap_or_else(|_| resources.in_force());
        let media_types = in_force.archives_of(&plugin).into_iter().flat_map(|archive| archive.media_types);
        peer.grant.media_types.extend(media_types.filter_map(|text| text.parse().ok()));
    }
    peer
}

fn may_run(peer: &Peer, plugin: &PluginName) -> bool {
    peer.id.role == Role::Agent && peer.grant.covers(plugin, &[]).is_ok()
}

fn invalid(error: InvalidMessage) -> Refusal {
    Refusal::new(RefusalKind::Invalid, error.to_string())
}

fn unavailable(error: Error) -> Refusal {
    Refusal::new(RefusalKind::Unavailable, Chain(&error).to_string())
}

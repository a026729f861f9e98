//! Findings about plugins: those that are stuck, refused or absent, cannot sign, or have routes that never match.

use std::collections::BTreeSet;

use gossamer_cluster::diagnosis::Cause;
use gossamer_oci::PluginName;
use gossamer_server_api::api;
use gossamer_server_routing::directory::{AnnouncementState, Instance, Plugin};
use gossamer_wire::{InboxReport, NodeId, StuckEvent};

use super::finding_of;
use crate::http::admin::{Admin, inboxes};

const IF_REFUSED: &str =
    "Correct the plugin's policy or media types, or start it with a token that grants them.";

const IF_HELD_BACK: &str = "If the plugin only needs the events of that media type, move the type from \
                            `mesh.media_types` to `mesh.subscribe`, or from `MEDIA_TYPES` to `SUBSCRIBE` in the SDK.";

pub(super) async fn findings(admin: &Admin) -> Vec<api::Finding> {
    let inboxes = inboxes::ask(admin).await;
    let mut findings: Vec<_> = inboxes.iter().filter_map(stuck).collect();
    findings.extend(inboxes::unhandled(admin).await.unwrap_or_default().iter().map(unhandled));
    let marks = admin.gateway.registry.low_water_marks().await.unwrap_or_default();
    for (name, plugin) in admin.gateway.directory.snapshot().plugins() {
        findings.extend(refused(name, plugin));
        // The routes of a plugin outlive it, so its absence matters only while something waits for it.
        let is_subscribed = marks.iter().any(|(subscriber, _)| subscriber.plugin().as_ref() == Some(name));
        if plugin.announced.is_empty() && (is_subscribed || admin.gateway.decisions.has_failed_for(name)) {
            let evidence = [format!("{name} has no instance, so its requests fail and its events wait")];
            let advice = format!(
                "Start it. If it is gone for good, run `gossamer plugin remove {name}`, or `gossamer events forget {name}` to keep its downloads."
            );
            // Fault `plugin-absent`: A plugin has no instance, and events or requests wait for it.
            findings.push(finding_of(&[], "plugin-absent", &evidence, &advice));
        }
    }
    findings
}

/// An instance that starves until the mesh gives it up still runs, so advice to start or remove it would mislead.
pub(super) fn leave_out_starved(admin: &Admin, starved: &BTreeSet<NodeId>, findings: &mut Vec<api::Finding>) {
    let view = admin.cluster.view();
    let gone = starved.iter().filter(|node| view.get(**node).is_none());
    leave_out_absences(&gone.map(ToString::to_string).collect::<Vec<_>>(), findings);
}

/// `gone` are the former members on starved hosts. Which plugins they are is no longer known.
fn leave_out_absences(gone: &[String], findings: &mut Vec<api::Finding>) {
    let cause = Cause::StarvedObserver.to_string();
    let named = findings.iter().filter(|finding| finding.cause == cause).flat_map(|finding| &finding.nodes);
    let starving: Vec<_> = named.filter(|node| gone.contains(node)).cloned().collect();
    findings.retain(|finding| match finding.cause.as_str() {
        "plugin-absent" => starving.is_empty(),
        "events-unhandled" => !finding.nodes.iter().any(|node| starving.contains(node)),
        _ => true,
    });
}

/// A warning only, since a policy may be pinned on purpose while newer programs run.
pub(super) fn absent_versions(admin: &Admin) -> Vec<api::Finding> {
    let advice =
        "Start that version, or choose another with `gossamer policy pin`, `pin --off` or `rollback`.";
    let mut warnings = Vec::new();
    for (name, rollout) in admin.gateway.directory.rollouts() {
        for version in rollout.pin.iter().chain(&rollout.canary) {
            if !rollout.instances.is_empty() && rollout.instances.values().all(|running| running != version) {
                let evidence = format!(
                    "{name} {version} has no instance, so other versions get its requests and events"
                );
                // Warning `version-absent`: The pinned version or the canary of a plugin has no instance, so other
                // versions do its work.
                warnings.push(finding_of(&[], "version-absent", &[evidence], advice));
            }
        }
    }
    warnings
}

/// A warning for each admitted version whose policy has routes that never match.
pub(super) fn dead_routes(admin: &Admin) -> Vec<api::Finding> {
    let advice = "Move the route before the one that takes its requests, or correct or remove it. \
                  `gossamer manifest check` shows the same without a core.";
    let snapshot = admin.gateway.directory.snapshot();
    let mut warnings = Vec::new();
    for (name, plugin) in snapshot.plugins() {
        for (version, admitted) in &plugin.versions {
            let routes = admitted.policy.dead_routes();
            let evidence: Vec<_> = routes.iter().map(|route| format!("{name} {version}: {route}")).collect();
            if !evidence.is_empty() {
                // Warning `route-unreachable`: A route of a plugin's policy never matches, usually because an earlier
                // route takes its requests.
                warnings.push(finding_of(&[], "route-unreachable", &evidence, advice));
            }
        }
    }
    warnings
}

fn stuck((instance, report): &(Instance, InboxReport)) -> Option<api::Finding> {
    let oldest = report.stuck.first()?;
    let events = report.stuck.iter().map(|StuckEvent { repository, sequence, attempts, seconds, reason }| {
        format!("event {sequence} of {repository}, for {seconds} s and {attempts} attempts: {reason}")
    });
    let backlog = format!("{} has {} events in its inbox", instance.plugin, report.pending);
    let evidence: Vec<_> = std::iter::once(backlog).chain(events).collect();
    let advice = format!(
        "Remove the cause; see the plugin's log. Later events of these repositories wait meanwhile. To go on without \
         the first event, run `gossamer events give-up --plugin {} --repository {}`.",
        instance.plugin, oldest.repository
    );
    // Fault `plugin-stuck`: A plugin keeps failing or crashing on an event. The later events of that repository wait.
    Some(finding_of(&[instance.node], "plugin-stuck", &evidence, &advice))
}

fn unhandled(api::Unhandled { subscriber, node, first, last, advice, .. }: &api::Unhandled) -> api::Finding {
    let evidence = format!(
        "an instance of {subscriber} is away, and may not have handled its events from {first} to {last}"
    );
    // Fault `events-unhandled`: An instance of a plugin is gone, and may not have handled all events that it had
    // accepted. No other instance has taken them over yet.
    finding_of(node.parse().ok().as_slice(), "events-unhandled", &[evidence], advice)
}

fn refused<'a>(name: &'a PluginName, plugin: &'a Plugin) -> impl Iterator<Item = api::Finding> + 'a {
    plugin.announced.iter().filter_map(move |(hint, announced)| {
        let (reason, advice) = match &announced.standing {
            AnnouncementState::Refused { reason } => (reason.clone(), IF_REFUSED),
            AnnouncementState::HeldBack(obstacle) => (obstacle.to_string(), IF_HELD_BACK),
            AnnouncementState::Pulling
            | AnnouncementState::Retrying { .. }
            | AnnouncementState::Judging
            | AnnouncementState::Admitted => {
                return None;
            }
        };
        // Fault `plugin-refused`: A core refuses a plugin or holds it back, because of the plugin's policy or media
        // types.
        Some(finding_of(&[hint.node], "plugin-refused", &[format!("{name}: {reason}")], advice))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_plugin_is_not_called_absent_while_a_former_member_starves() {
        let [starving, dead] = [1, 2].map(|number| NodeId::from_bytes([number; 16]));
        let causes = |gone: NodeId| {
            let mut findings = vec![
                finding_of(&[], "plugin-absent", &[], ""),
                finding_of(&[starving], "events-unhandled", &[], ""),
                finding_of(&[starving], "starved-observer", &[], ""),
            ];
            leave_out_absences(&[gone.to_string()], &mut findings);
            findings.into_iter().map(|finding| finding.cause).collect::<Vec<_>>()
        };
        assert_eq!(causes(starving), ["starved-observer"]);
        assert_eq!(causes(dead), ["plugin-absent", "events-unhandled", "starved-observer"]);
    }
}

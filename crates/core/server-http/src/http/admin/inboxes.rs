//! Asks the instances of plugins what they have accepted and not handled. To a core, such events count as delivered.

use std::time::Duration;

use bytes::Bytes;
use futures::future::join_all;
use gossamer_cluster::{CallError, Refusal, RefusalKind};
use gossamer_events::Lane;
use gossamer_events::backlog::Backlog;
use gossamer_node::Chain;
use gossamer_server_api::{Fields, api};
use gossamer_server_routing::directory::Instance;
use gossamer_wire::{InboxReport, NodeId, StuckEvent, method};
use http::StatusCode;
use tokio::time::timeout;

use super::Admin;
use crate::http::problem::Problem;

const ANSWER_MAX: Duration = Duration::from_secs(2);

/// The reports of the instances that answer; those of 0.1.0 do not.
pub(super) async fn ask(admin: &Admin) -> Vec<(Instance, InboxReport)> {
    let snapshot = admin.gateway.directory.snapshot();
    let instances: Vec<Instance> =
        snapshot.plugins().values().flat_map(|plugin| plugin.instances.clone()).collect();
    let reports = instances.into_iter().map(|instance| async move {
        let answer =
            timeout(ANSWER_MAX, admin.cluster.call(instance.node, method::INBOX, Bytes::new())).await;
        Some((instance, InboxReport::decode(&answer.ok()?.ok()?).ok()?))
    });
    join_all(reports).await.into_iter().flatten().collect()
}

/// Has every instance give up the event that holds up the lane there: a former owner may still have one. Returns the oldest.
pub(super) async fn give_up(admin: &Admin, lane: &Lane) -> Result<Option<u64>, Problem> {
    let snapshot = admin.gateway.directory.snapshot();
    let instances =
        lane.subscriber.plugin().map(|plugin| snapshot.instances(&plugin).to_vec()).unwrap_or_default();
    let calls = instances.iter().map(|instance| {
        admin.cluster.call(instance.node, method::GIVE_UP, lane.repository.to_string().into())
    });
    let (mut sequences, mut failure) = (Vec::new(), None);
    for (instance, answer) in instances.iter().zip(join_all(calls).await) {
        match answer {
            Ok(text) => sequences.extend(String::from_utf8_lossy(&text).parse::<u64>()),
            Err(CallError::Refused(Refusal { kind: RefusalKind::UnknownMethod, .. })) => {}
            Err(error) => {
                failure =
                    Some(format!("the instance {} has not confirmed it: {}", instance.node, Chain(&error)))
            }
        }
    }
    match (sequences.into_iter().min(), failure) {
        (None, Some(failure)) => Err(Problem::new(StatusCode::SERVICE_UNAVAILABLE, failure)),
        (Some(sequence), Some(failure)) => Err(Problem::new(
            StatusCode::SERVICE_UNAVAILABLE,
            format!("event {sequence} is given up, but {failure}"),
        )),
        (sequence, None) => Ok(sequence),
    }
}

/// The backlogs of the instances that are not in the mesh.
pub(super) async fn unhandled(admin: &Admin) -> Result<Vec<api::Unhandled>, gossamer_registry::Error> {
    let backlogs = admin.gateway.registry.backlogs().await?;
    let view = admin.cluster.view();
    let absent =
        backlogs.into_iter().filter(|one| view.get(NodeId::from_bytes(*one.instance.as_bytes())).is_none());
    let show = |Backlog { subscriber, instance, range }| {
        let (first, last) = (range.first.get(), range.last.get());
        Fields::<api::Unhandled> {
            replay: format!("gossamer events replay --plugin {subscriber} --from {first} --through {last}"),
            subscriber: subscriber.to_string(),
            node: instance.to_string(),
            first,
            last,
        }
        .build()
    };
    Ok(absent.map(show).collect())
}

pub(super) fn show((instance, report): &(Instance, InboxReport)) -> api::Inbox {
    let stuck =
        report.stuck.iter().cloned().map(|StuckEvent { repository, sequence, attempts, seconds, reason }| {
            Fields::<api::StuckEvent> {
                repository: repository.to_string(),
                sequence: sequence.get(),
                attempts,
                seconds,
                reason,
            }
            .build()
        });
    Fields::<api::Inbox> { node: instance.node.to_string(), pending: report.pending, stuck: stuck.collect() }
        .build()
}

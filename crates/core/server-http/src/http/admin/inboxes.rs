//! Asks the instances of plugins what they have accepted and not handled. To a core, such events count as delivered.

use std::time::Duration;

use bytes::Bytes;
use futures::future::join_all;
use gossamer_cluster::{CallError, Refusal, RefusalKind};
use gossamer_events::backlog::Backlog;
use gossamer_events::{Lane, Owner};
use gossamer_node::Chain;
use gossamer_server_api::{Fields, api};
use gossamer_server_routing::directory::Instance;
use gossamer_wire::{InboxReport, NodeId, StuckEvent, method};
use http::StatusCode;
use tokio::time::timeout;

use super::Admin;
use crate::http::problem::Problem;

const ANSWER_MAX: Duration = Duration::from_secs(2);

/// The reports of the instances that answer. The call needs no TCP, so it also goes to those
/// that get no events because they cannot be reached.
pub(super) async fn ask(admin: &Admin) -> Vec<(Instance, InboxReport)> {
    let instances = admin.gateway.directory.snapshot().admitted().to_vec();
    let reports = instances.into_iter().map(|instance| async move {
        let answer =
            timeout(ANSWER_MAX, admin.cluster.call(instance.node, method::INBOX, Bytes::new())).await;
        Some((instance, InboxReport::decode(&answer.ok()?.ok()?).ok()?))
    });
    join_all(reports).await.into_iter().flatten().collect()
}

/// Has every instance give up the event that holds up the lane there: a former owner may still have one. Returns the oldest.
pub(super) async fn give_up(admin: &Admin, lane: &Lane) -> Result<Option<u64>, Problem> {
    let plugin = lane.subscriber.plugin();
    let mut instances = admin.gateway.directory.snapshot().admitted().to_vec();
    instances.retain(|instance| plugin.as_ref() == Some(&instance.plugin));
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
    let snapshot = admin.gateway.directory.snapshot();
    let mut unhandled = Vec::new();
    for backlog in backlogs.iter().filter(|backlog| is_away(admin, backlog.instance)) {
        let plugin = backlog.subscriber.plugin();
        let has_successor = plugin.is_some_and(|plugin| !snapshot.instances(&plugin).is_empty());
        unhandled.push(show_unhandled(backlog, has_successor));
    }
    Ok(unhandled)
}

pub(super) fn is_away(admin: &Admin, instance: Owner) -> bool {
    admin.cluster.view().get(NodeId::from_bytes(*instance.as_bytes())).is_none()
}

/// A successor begins with the backlog by itself, so a replay is advised only for what it has left.
fn show_unhandled(Backlog { subscriber, instance, range }: &Backlog, has_successor: bool) -> api::Unhandled {
    let first = range.first.get();
    let last = range.last.get();
    let replay = format!("gossamer events replay --plugin {subscriber} --from {first} --through {last}");
    let advice = if has_successor {
        format!(
            "Another instance normally takes these events over by itself. If they stay listed, start the instance \
             again with its data directory. If that is lost, or it was a canary that was rolled back, run `{replay}`."
        )
    } else {
        format!(
            "Start an instance of {subscriber}, with the old data directory if it still exists. The instance begins \
             with these events by itself."
        )
    };
    Fields::<api::Unhandled> {
        subscriber: subscriber.to_string(),
        node: instance.to_string(),
        first,
        last,
        replay,
        advice,
    }
    .build()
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

#[cfg(test)]
mod tests {
    use gossamer_events::Sequence;
    use gossamer_events::backlog::Range;

    use super::*;

    #[test]
    fn a_replay_is_advised_only_while_another_instance_runs() {
        let backlog = Backlog {
            subscriber: "notes".parse().unwrap(),
            instance: Owner::from_bytes([7; 16]),
            range: Range { first: Sequence::new(3), last: Sequence::new(9) },
        };
        let replay = "gossamer events replay --plugin notes --from 3 --through 9";

        let alone = show_unhandled(&backlog, false);
        assert_eq!(alone.replay, replay);
        assert!(alone.advice.starts_with("Start an instance of notes"), "{}", alone.advice);
        assert!(!alone.advice.contains("replay"), "{}", alone.advice);

        let advice = show_unhandled(&backlog, true).advice;
        assert!(advice.ends_with(&format!("run `{replay}`.")), "{advice}");
    }
}

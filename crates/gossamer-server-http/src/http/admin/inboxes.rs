//! Asks the instances of plugins what they have accepted and not handled. To a core, such events count as delivered.

use std::time::Duration;

use bytes::Bytes;
use futures::future::join_all;
use gossamer_server_api::{Fields, api};
use gossamer_server_routing::directory::Instance;
use gossamer_wire::{InboxReport, StuckEvent, method};
use tokio::time::timeout;

use super::Admin;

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

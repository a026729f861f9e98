//! A Job and its pods as the status of a run.

use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::{ContainerState, Pod};

use crate::{State, Status};

/// The annotation that tells a cancelled Job from one that ran out of time.
pub(super) const CANCELLED: &str = "gossamer/cancelled";

/// `pods` are in the order of their creation.
pub(super) fn of(job: &Job, pods: &[Pod]) -> Status {
    let conditions = job.status.iter().flat_map(|status| status.conditions.iter().flatten());
    let holds = |kind: &str| {
        conditions.clone().find(|condition| condition.type_ == kind && condition.status == "True")
    };
    let is_cancelled = job.metadata.annotations.as_ref().is_some_and(|all| all.contains_key(CANCELLED));
    let state = match holds("Failed") {
        Some(_) if is_cancelled => State::Cancelled,
        Some(_) => State::Failed,
        None if holds("Complete").is_some() => State::Succeeded,
        None if pods.last().and_then(container).is_some_and(|state| state.waiting.is_none()) => {
            State::Running
        }
        None => State::Pending,
    };
    let ended = pods.iter().rev().find_map(|pod| container(pod)?.terminated.as_ref());
    let reason = match state {
        State::Pending => pods.last().and_then(waiting),
        State::Failed => (pods.last().and_then(|pod| pod.status.as_ref()?.message.clone()))
            .or_else(|| ended.and_then(|ended| ended.reason.clone()).filter(|reason| reason != "Error"))
            .or_else(|| holds("Failed")?.message.clone().filter(|_| ended.is_none())),
        State::Running | State::Succeeded | State::Cancelled => None,
    };
    Status {
        state,
        attempts: pods.len() as u64,
        exit_code: ended.map(|ended| ended.exit_code.into()),
        reason,
    }
}

pub(super) fn container(pod: &Pod) -> Option<&ContainerState> {
    let all = pod.status.as_ref()?.container_statuses.as_ref()?;
    all.iter().find(|container| container.name == "main")?.state.as_ref()
}

fn waiting(pod: &Pod) -> Option<String> {
    if let Some(waiting) = container(pod).and_then(|state| state.waiting.as_ref()) {
        return waiting.message.clone().or_else(|| waiting.reason.clone());
    }
    let mut conditions = pod.status.as_ref()?.conditions.as_ref()?.iter();
    conditions.find(|condition| condition.type_ == "PodScheduled")?.message.clone()
}

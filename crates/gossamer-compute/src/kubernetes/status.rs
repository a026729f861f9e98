//! A Job and its pods as the status of a run.

use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::{ContainerState, ContainerStateTerminated, Pod, PodCondition};
use k8s_openapi::jiff::Timestamp;

use crate::{State, Status};

/// The annotation that tells a cancelled Job from one that ran out of time.
pub(super) const CANCELLED: &str = "gossamer/cancelled";

/// `pods` are in the order of their creation.
pub(super) fn of(job: &Job, pods: &[Pod]) -> Status {
    let conditions = job.status.iter().flat_map(|status| status.conditions.iter().flatten());
    let holds = |kind: &str| {
        conditions.clone().find(|condition| condition.type_ == kind && condition.status == "True")
    };
    let is_cancelled = is_cancelled(job);
    let last = pods.last();
    let attempts = attempts(job, pods);
    let has_retries =
        !is_cancelled && attempts <= count(job.spec.as_ref().and_then(|spec| spec.backoff_limit));
    let state = match holds("Failed") {
        Some(_) if is_cancelled => State::Cancelled,
        Some(_) => State::Failed,
        None if holds("Complete").is_some() => State::Succeeded,
        None if has_retries && last.and_then(phase) == Some("Failed") => State::Pending,
        None if last.map_or(attempts > 0 && !has_retries, has_begun) => State::Running,
        None => State::Pending,
    };
    let exit_code =
        pods.iter().rfind(|pod| has_ended(pod)).and_then(terminated).map(|ended| ended.exit_code.into());
    let reason = match state {
        State::Pending => last.and_then(waiting),
        State::Running => last.and_then(disruption),
        State::Failed => (last.and_then(failure))
            .or_else(|| (attempts > pods.len()).then(|| "a pod of it was deleted or evicted".to_owned()))
            .or_else(|| holds("Failed")?.message.clone().filter(|_| exit_code.is_none())),
        State::Succeeded | State::Cancelled => None,
    };
    let is_late = last.and_then(|pod| pod.status.as_ref()?.reason.as_deref()) == Some("DeadlineExceeded");
    Status {
        state,
        attempts: attempts as u64,
        // The pod that has succeeded may be gone, and one that failed still there.
        exit_code: if state == State::Succeeded { Some(0) } else { exit_code },
        reason,
        timed_out: is_late && state == State::Failed,
    }
}

pub(super) fn is_cancelled(job: &Job) -> bool {
    job.metadata.annotations.as_ref().is_some_and(|all| all.contains_key(CANCELLED))
}

/// Also those whose pods are gone.
pub(super) fn attempts(job: &Job, pods: &[Pod]) -> usize {
    let ended = job.status.as_ref().map_or(0, |status| count(status.failed) + count(status.succeeded));
    ended.max(pods.len())
}

/// Whether it may have printed something. An evicted pod can lack the state of its container.
pub(super) fn has_begun(pod: &Pod) -> bool {
    container(pod).map_or_else(|| has_ended(pod), |state| state.waiting.is_none())
}

pub(super) fn has_ended(pod: &Pod) -> bool {
    terminated(pod).is_some() || matches!(phase(pod), Some("Succeeded" | "Failed"))
}

pub(super) fn started_at(pod: &Pod) -> Option<Timestamp> {
    let running = container(pod)?.running.as_ref().and_then(|running| running.started_at.as_ref());
    running.or_else(|| terminated(pod)?.started_at.as_ref()).map(|time| time.0)
}

/// Whether its status says why it waits. For a volume that cannot be mounted, only an event does.
pub(super) fn is_explained(pod: &Pod) -> bool {
    let of_container = container(pod).and_then(|state| state.waiting.as_ref()?.message.as_ref());
    of_container.is_some() || condition(pod, "PodScheduled", "False").is_some()
}

/// Such as `ImagePullBackOff: Back-off pulling image`.
pub(super) fn explanation(reason: Option<&str>, message: Option<&str>) -> Option<String> {
    let parts: Vec<_> = reason.into_iter().chain(message).filter(|part| !part.is_empty()).collect();
    (!parts.is_empty()).then(|| parts.join(": "))
}

fn waiting(pod: &Pod) -> Option<String> {
    if has_ended(pod) {
        return Some("its pod has failed, and the next is not created yet".to_owned());
    }
    if let Some(waiting) = container(pod).and_then(|state| state.waiting.as_ref()) {
        return explanation(waiting.reason.as_deref(), waiting.message.as_deref());
    }
    condition(pod, "PodScheduled", "False").or_else(|| match &pod.spec.as_ref()?.node_name {
        Some(node) => Some(format!("the node {node} has not started its pod yet")),
        None => Some("its pod is not scheduled yet".to_owned()),
    })
}

fn failure(pod: &Pod) -> Option<String> {
    let status = pod.status.as_ref()?;
    explanation(status.reason.as_deref(), status.message.as_deref()).or_else(|| disruption(pod)).or_else(
        || {
            let ended = terminated(pod).filter(|ended| ended.reason.as_deref() != Some("Error"))?;
            explanation(ended.reason.as_deref(), ended.message.as_deref())
        },
    )
}

fn disruption(pod: &Pod) -> Option<String> {
    let deletion = pod.metadata.deletion_timestamp.as_ref().map(|_| "its pod was deleted".to_owned());
    condition(pod, "DisruptionTarget", "True").or(deletion)
}

/// The explanation of a condition that has this status.
fn condition(pod: &Pod, kind: &str, status: &str) -> Option<String> {
    let mut all = pod.status.as_ref()?.conditions.as_ref()?.iter();
    let PodCondition { reason, message, .. } = all.find(|one| one.type_ == kind && one.status == status)?;
    explanation(reason.as_deref(), message.as_deref())
}

fn container(pod: &Pod) -> Option<&ContainerState> {
    let all = pod.status.as_ref()?.container_statuses.as_ref()?;
    all.iter().find(|container| container.name == "main")?.state.as_ref()
}

fn terminated(pod: &Pod) -> Option<&ContainerStateTerminated> {
    container(pod)?.terminated.as_ref()
}

fn phase(pod: &Pod) -> Option<&str> {
    pod.status.as_ref()?.phase.as_deref()
}

fn count(number: Option<i32>) -> usize {
    number.and_then(|number| number.try_into().ok()).unwrap_or(0)
}

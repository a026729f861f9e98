//! A Job and its pods as the status of a run.

use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::{ContainerState, ContainerStateTerminated, Pod, PodCondition};
use k8s_openapi::jiff::Timestamp;

use crate::{State, Status};

/// The annotation that tells a cancelled Job from one that ran out of time.
pub(super) const CANCELLED: &str = "gossamer/cancelled";

/// The annotation of a complete Job whose last pod was stopped. It outlasts the pod and its events.
pub(super) const INTERRUPTED: &str = "gossamer/interrupted";

/// `pods` are in the order of their creation.
pub(super) fn of(job: &Job, pods: &[Pod], now: Timestamp) -> Status {
    let conditions = job.status.iter().flat_map(|status| status.conditions.iter().flatten());
    let holds = |kind: &str| {
        conditions.clone().find(|condition| condition.type_ == kind && condition.status == "True")
    };
    let is_cancelled = is_cancelled(job);
    let last = pods.last();
    let attempts = attempts(job, pods);
    let has_retries =
        !is_cancelled && attempts <= count(job.spec.as_ref().and_then(|spec| spec.backoff_limit));
    // `Failed` is withheld while a pod terminates, which on a dead node is for ever.
    let is_over = pods.iter().all(|pod| has_ended(pod) || is_killed(pod, now));
    let failed = holds("Failed").or(holds("FailureTarget").filter(|_| is_over));
    let interrupted = holds("Complete")
        .filter(|_| has_annotation(job, INTERRUPTED) || succeeded(pods).is_some_and(was_stopped));
    let state = match failed.or(interrupted) {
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
        State::Failed if interrupted.is_some() => {
            Some("its pod was deleted or evicted before its end".to_owned())
        }
        State::Failed => (last.and_then(failure))
            .or_else(|| (attempts > pods.len()).then(|| "a pod of it was deleted or evicted".to_owned()))
            .or_else(|| failed?.message.clone().filter(|_| exit_code.is_none())),
        State::Succeeded | State::Cancelled => None,
    };
    let is_late = last.and_then(|pod| pod.status.as_ref()?.reason.as_deref()) == Some("DeadlineExceeded");
    Status {
        state,
        attempts: attempts as u64,
        // The pod that has succeeded may be gone, and one that failed still there.
        exit_code: if holds("Complete").is_some() { Some(0) } else { exit_code },
        reason,
        timed_out: is_late && state == State::Failed,
    }
}

pub(super) fn is_cancelled(job: &Job) -> bool {
    has_annotation(job, CANCELLED)
}

pub(super) fn has_annotation(job: &Job, name: &str) -> bool {
    job.metadata.annotations.as_ref().is_some_and(|all| all.contains_key(name))
}

pub(super) fn succeeded(pods: &[Pod]) -> Option<&Pod> {
    pods.iter().rfind(|pod| phase(pod) == Some("Succeeded"))
}

/// The time of a deletion is the end of its grace period.
pub(super) fn is_killed(pod: &Pod, now: Timestamp) -> bool {
    pod.metadata.deletion_timestamp.as_ref().is_some_and(|time| time.0 < now)
}

/// Whether it was told to stop before its container ended: then even 0 does not mean that it has finished.
pub(super) fn was_stopped(pod: &Pod) -> bool {
    let grace = pod.metadata.deletion_grace_period_seconds.unwrap_or(0);
    let deletion =
        pod.metadata.deletion_timestamp.as_ref().map(|time| time.0.as_second().saturating_sub(grace));
    let conditions = pod.status.iter().flat_map(|status| status.conditions.iter().flatten());
    let disruptions = conditions
        .filter(|condition| condition.type_ == "DisruptionTarget" && condition.status == "True")
        .map(|condition| condition.last_transition_time.as_ref().map_or(0, |time| time.0.as_second()));
    let end = terminated(pod).and_then(|ended| ended.finished_at.as_ref());
    disruptions.chain(deletion).any(|second| end.is_none_or(|end| second <= end.0.as_second()))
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

#[cfg(test)]
mod tests {
    use serde_json::{Value, from_value, json};

    use super::*;

    fn at(second: i64) -> Timestamp {
        Timestamp::from_second(second).unwrap()
    }

    fn state(condition: &str, annotation: &str, pods: Value, now: i64) -> State {
        let status = json!({ "conditions": [{ "type": condition, "status": "True" }] });
        let job = json!({ "metadata": { "annotations": { annotation: "true" } }, "status": status });
        of(&from_value(job).unwrap(), &from_value::<Vec<Pod>>(pods).unwrap(), at(now)).state
    }

    #[test]
    fn a_pod_on_a_dead_node_delays_the_end_only_for_its_grace_period() {
        let pod = json!({ "metadata": { "deletionTimestamp": at(30).to_string() } });
        assert!(!state("FailureTarget", "", json!([pod]), 29).has_ended());
        assert!(!state("FailureTarget", "", json!([pod, {}]), 31).has_ended());
        assert_eq!(state("FailureTarget", "", json!([pod]), 31), State::Failed);
        assert_eq!(state("FailureTarget", CANCELLED, json!([pod]), 31), State::Cancelled);
    }

    #[test]
    fn a_pod_that_was_stopped_before_its_end_has_not_succeeded() {
        let end = json!({ "terminated": { "exitCode": 0, "finishedAt": at(100).to_string() } });
        let pod = json!({ "status": { "phase": "Succeeded", "containerStatuses": [{ "name": "main", "state": end }] } });
        for (second, expected) in [(99, State::Failed), (100, State::Failed), (101, State::Succeeded)] {
            let mut deleted = pod.clone();
            deleted["metadata"] =
                json!({ "deletionTimestamp": at(second + 30).to_string(), "deletionGracePeriodSeconds": 30 });
            let mut evicted = pod.clone();
            evicted["status"]["conditions"] = json!([{ "type": "DisruptionTarget", "status": "True", "lastTransitionTime": at(second).to_string() }]);
            assert_eq!([deleted, evicted].map(|pod| state("Complete", "", json!([pod]), 200)), [expected; 2]);
        }
        assert_eq!(state("Complete", "", json!([]), 200), State::Succeeded);
        assert_eq!(state("Complete", INTERRUPTED, json!([]), 200), State::Failed);
    }
}

//! Nomad's jobs, allocations and evaluations as the status of a run.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::Value;

use crate::{State, Status};

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Job {
    pub(super) version: u64,
    pub(super) dispatched: bool,
    pub(super) parameterized_job: Option<Value>,
    stop: bool,
    meta: Option<BTreeMap<String, String>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Allocation {
    #[serde(rename = "ID")]
    pub(super) id: String,
    pub(super) create_index: u64,
    client_status: String,
    task_states: Option<BTreeMap<String, Task>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Task {
    restarts: u64,
    /// The last ten.
    events: Option<Vec<Event>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Event {
    r#type: String,
    exit_code: i64,
    display_message: String,
}

#[derive(Deserialize)]
pub(super) struct Evaluation {
    #[serde(rename = "FailedTGAllocs")]
    failures: Option<BTreeMap<String, BTreeMap<String, Value>>>,
}

impl Job {
    pub(super) fn is_ours(&self) -> bool {
        self.meta.as_ref().is_some_and(|meta| meta.contains_key(super::definition::MARK))
    }
}

impl Allocation {
    fn task(&self) -> Option<&Task> {
        self.task_states.as_ref()?.get(super::definition::TASK)
    }

    fn events(&self) -> &[Event] {
        self.task().and_then(|task| task.events.as_deref()).unwrap_or_default()
    }

    /// Whether it has logs, on a client that can be asked.
    pub(super) fn has_logs(&self) -> bool {
        !["lost", "unknown"].contains(&self.client_status.as_str())
            && self.events().iter().any(|event| ["Started", "Terminated"].contains(&event.r#type.as_str()))
    }
}

/// `allocations` are in the order of their creation.
pub(super) fn of(job: &Job, allocations: &[Allocation], evaluations: &[Evaluation]) -> Status {
    let Some(last) = allocations.last() else {
        let state = if job.stop { State::Cancelled } else { State::Pending };
        return Status { state, reason: unplaced(evaluations).filter(|_| !job.stop), ..Status::default() };
    };
    let latest = |kinds: &[&str]| last.events().iter().rfind(|event| kinds.contains(&event.r#type.as_str()));
    let exit_code = latest(&["Terminated"]).map(|event| event.exit_code);
    let state = match last.client_status.as_str() {
        "pending" => State::Pending,
        "running" | "unknown" => State::Running,
        _ if job.stop => State::Cancelled,
        // An allocation that was drained is complete, too.
        "complete" if exit_code == Some(0) && latest(&["Killing"]).is_none() => State::Succeeded,
        _ => State::Failed,
    };
    let failure = latest(&["Driver Failure", "Setup Failure", "Failed Validation", "Template", "Killing"]);
    let reason = failure.map(|event| event.display_message.clone());
    let reason = reason.or_else(|| (last.client_status == "lost").then(|| "its node was lost".to_owned()));
    Status {
        state,
        attempts: allocations.iter().filter_map(Allocation::task).map(|task| task.restarts + 1).sum(),
        exit_code,
        reason: reason.filter(|_| matches!(state, State::Pending | State::Failed)),
    }
}

fn unplaced(evaluations: &[Evaluation]) -> Option<String> {
    let metrics = evaluations.iter().find_map(|evaluation| evaluation.failures.as_ref()?.values().next())?;
    let causes =
        |key: &str| metrics.get(key).and_then(Value::as_object).into_iter().flat_map(|causes| causes.keys());
    let exhausted = causes("DimensionExhausted").map(|resource| format!("not enough {resource}"));
    let causes: Vec<_> = causes("ConstraintFiltered").cloned().chain(exhausted).collect();
    Some(if causes.is_empty() {
        "no node is available".to_owned()
    } else {
        format!("no node fits: {}", causes.join(", "))
    })
}

//! What we read of Nomad's jobs, allocations and evaluations. Times are nanoseconds since 1970.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::Value;

use super::definition::{MARK, TASK, TIMEOUT};

/// All that Nomad knows of a run.
pub(super) struct Run {
    pub(super) job: Job,
    /// In the order of their creation.
    pub(super) allocations: Vec<Allocation>,
    /// Read only while there is no allocation.
    pub(super) evaluations: Vec<Evaluation>,
    pub(super) now: u64,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(super) struct Job {
    #[serde(rename = "ID")]
    id: String,
    #[serde(rename = "ParentID")]
    parent_id: String,
    pub(super) version: u64,
    #[serde(rename = "JobModifyIndex")]
    pub(super) modify_index: u64,
    pub(super) status: String,
    pub(super) stop: bool,
    dispatched: bool,
    #[serde(rename = "ParameterizedJob")]
    parameters: Option<ParameterNames>,
    meta: Option<BTreeMap<String, String>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct ParameterNames {
    meta_required: Option<Vec<String>>,
    meta_optional: Option<Vec<String>>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(super) struct Allocation {
    #[serde(rename = "ID")]
    pub(super) id: String,
    pub(super) node_name: String,
    pub(super) create_index: u64,
    pub(super) modify_time: u64,
    pub(super) client_status: String,
    pub(super) client_description: String,
    desired_status: String,
    desired_transition: Transition,
    task_states: Option<BTreeMap<String, Task>>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Transition {
    migrate: Option<bool>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(super) struct Task {
    pub(super) state: String,
    pub(super) failed: bool,
    pub(super) restarts: u64,
    started_at: Option<String>,
    /// The last ten.
    events: Option<Vec<Event>>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(super) struct Event {
    #[serde(rename = "Type")]
    pub(super) kind: String,
    pub(super) time: u64,
    pub(super) exit_code: i64,
    pub(super) fails_task: bool,
    /// Of an exit, what the driver adds to the code, such as `OOM Killed`.
    pub(super) message: String,
    pub(super) display_message: String,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(super) struct Evaluation {
    #[serde(rename = "JobID")]
    pub(super) job_id: String,
    pub(super) modify_index: u64,
    #[serde(rename = "FailedTGAllocs")]
    pub(super) failures: Option<BTreeMap<String, BTreeMap<String, Value>>>,
}

/// The task of an allocation that its node has not reported on.
static UNREPORTED: Task =
    Task { state: String::new(), failed: false, restarts: 0, started_at: None, events: None };

impl Job {
    pub(super) fn is_ours(&self) -> bool {
        self.meta.as_ref().is_some_and(|meta| meta.contains_key(MARK))
    }

    pub(super) fn is_run(&self) -> bool {
        self.is_ours() && (self.parameters.is_none() || self.dispatched)
    }

    pub(super) fn parameters(&self) -> impl Iterator<Item = &str> {
        let lists =
            self.parameters.iter().flat_map(|names| names.meta_required.iter().chain(&names.meta_optional));
        lists.flatten().map(String::as_str)
    }

    pub(super) fn timeout_seconds(&self) -> Option<u64> {
        self.meta.as_ref()?.get(TIMEOUT)?.parse().ok()
    }

    /// The job whose ACL policies apply to this one's tasks.
    pub(super) fn identity(&self) -> &str {
        if self.parent_id.is_empty() { &self.id } else { &self.parent_id }
    }
}

impl Allocation {
    pub(super) fn task(&self, name: &str) -> Option<&Task> {
        self.task_states.as_ref()?.get(name)
    }

    pub(super) fn main(&self) -> &Task {
        self.task(TASK).unwrap_or(&UNREPORTED)
    }

    /// Whether the main task has. Auxiliary tasks may go on.
    pub(super) fn has_ended(&self) -> bool {
        self.main().state == "dead" || ["complete", "failed", "lost"].contains(&self.client_status.as_str())
    }

    pub(super) fn is_unreachable(&self) -> bool {
        ["lost", "unknown"].contains(&self.client_status.as_str())
    }

    /// What has taken it from its node, other than the end of its job.
    pub(super) fn disruption(&self) -> Option<String> {
        let node = &self.node_name;
        if self.is_unreachable() {
            Some(format!("its node {node} was lost"))
        } else if self.desired_status == "evict" {
            Some(format!("a job of higher priority preempted it on the node {node}"))
        } else {
            (self.desired_transition.migrate == Some(true))
                .then(|| format!("its node {node} was drained, or its allocation was stopped"))
        }
    }
}

impl Task {
    pub(super) fn events(&self) -> &[Event] {
        self.events.as_deref().unwrap_or_default()
    }

    /// The events since the program was last started, or all.
    pub(super) fn last_attempt(&self) -> &[Event] {
        let start = self.events().iter().rposition(|event| event.kind == "Started");
        self.events().get(start.unwrap_or(0)..).unwrap_or_default()
    }

    pub(super) fn last(&self, kind: &str) -> Option<&Event> {
        self.events().iter().rfind(|event| event.kind == kind)
    }

    pub(super) fn has_started(&self) -> bool {
        // Go writes the lack of a time as the year 1.
        self.started_at.as_ref().is_some_and(|time| !time.starts_with("0001"))
            || self.last("Started").is_some()
    }

    /// A node that has rebooted starts its tasks again, and does not count that as a restart.
    pub(super) fn attempts(&self) -> u64 {
        let starts = self.events().iter().filter(|event| event.kind == "Started").count();
        (self.restarts + 1).max(starts as u64)
    }

    /// The exit of the last attempt, unless it had been told to stop: then even 0 does not mean that it has finished.
    pub(super) fn own_exit(&self) -> Option<&Event> {
        let ends = ["Terminated", "Killing", "Restart Signaled"];
        let first = self.last_attempt().iter().find(|event| ends.contains(&event.kind.as_str()));
        first.filter(|event| event.kind == "Terminated")
    }

    pub(super) fn has_succeeded(&self) -> bool {
        let was_to_repeat = self.last_attempt().iter().any(|event| event.kind == "Restarting");
        self.state == "dead"
            && !self.failed
            && !was_to_repeat
            && self.own_exit().is_some_and(|exit| exit.exit_code == 0)
    }
}

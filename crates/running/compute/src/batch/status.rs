//! A job of Batch as the status of a run.

use serde::Deserialize;

use crate::{State, Status};

/// The reason that we give for ending a job, and that Batch repeats.
pub(super) const CANCELLED: &str = "Cancelled with gossamer";

const TIMED_OUT: &str = "Job attempt duration exceeded timeout";

#[derive(Deserialize)]
pub(super) struct Jobs {
    pub(super) jobs: Vec<Job>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Job {
    pub(super) job_id: String,
    status: String,
    status_reason: Option<String>,
    is_cancelled: bool,
    is_terminated: bool,
    /// Of the current or last attempt.
    container: Container,
    /// Those that have ended.
    attempts: Vec<Attempt>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Attempt {
    container: Container,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Container {
    exit_code: Option<i64>,
    reason: Option<String>,
    log_stream_name: Option<String>,
    environment: Vec<Variable>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Variable {
    name: String,
    value: String,
}

impl Job {
    pub(super) fn status(&self) -> Status {
        let is_cancelled =
            self.is_cancelled || self.is_terminated || self.status_reason.as_deref() == Some(CANCELLED);
        let state = match self.status.as_str() {
            "RUNNING" => State::Running,
            "SUCCEEDED" => State::Succeeded,
            "FAILED" if is_cancelled => State::Cancelled,
            "FAILED" => State::Failed,
            _ => State::Pending,
        };
        let reason = match state {
            State::Pending => Some(self.waiting()),
            State::Failed => self.container.reason.clone().or_else(|| self.status_reason.clone()),
            State::Running | State::Succeeded | State::Cancelled => None,
        };
        Status {
            state,
            attempts: self.attempts.len() as u64 + u64::from(state == State::Running),
            exit_code: self.container.exit_code.or_else(|| self.attempts.last()?.container.exit_code),
            reason,
            timed_out: state == State::Failed && self.status_reason.as_deref() == Some(TIMED_OUT),
        }
    }

    /// Batch gives a reason only for some jobs, and only after minutes.
    fn waiting(&self) -> String {
        let usual = match self.status.as_str() {
            "RUNNABLE" => "it waits for room in a compute environment of its queue",
            "STARTING" => "its image is being pulled and its container started",
            _ => "Batch has not scheduled it yet",
        };
        let given = self.status_reason.as_deref().or(self.container.reason.as_deref());
        format!("{}: {}", self.status, given.unwrap_or(usual))
    }

    pub(super) fn variable(&self, name: &str) -> Option<&str> {
        self.container
            .environment
            .iter()
            .find(|variable| variable.name == name)
            .map(|variable| variable.value.as_str())
    }

    /// The last may be there twice.
    pub(super) fn log_streams(&self) -> Vec<&str> {
        self.containers().filter_map(|container| container.log_stream_name.as_deref()).collect()
    }

    fn containers(&self) -> impl Iterator<Item = &Container> {
        self.attempts.iter().map(|attempt| &attempt.container).chain([&self.container])
    }
}

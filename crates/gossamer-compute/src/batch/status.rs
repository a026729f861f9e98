//! A job of Batch as the status of a run.

use serde::Deserialize;

use crate::{State, Status};

/// The reason that we give for ending a job, and that Batch repeats.
pub(super) const CANCELLED: &str = "Cancelled with gossamer";

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Job {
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
        let reason = self.container.reason.clone().or_else(|| self.status_reason.clone());
        Status {
            state,
            attempts: self.attempts.len() as u64 + u64::from(state == State::Running),
            exit_code: self.containers().rev().find_map(|container| container.exit_code),
            reason: reason.filter(|_| matches!(state, State::Pending | State::Failed)),
        }
    }

    /// The last may be there twice.
    pub(super) fn log_streams(&self) -> Vec<&str> {
        self.containers().filter_map(|container| container.log_stream_name.as_deref()).collect()
    }

    fn containers(&self) -> impl DoubleEndedIterator<Item = &Container> {
        self.attempts.iter().map(|attempt| &attempt.container).chain([&self.container])
    }
}

//! Selects a plugin and evaluates its policy.

use std::sync::Arc;

use gossamer_node::Chain;
use gossamer_policy::{Attempt, Decision, EvalError, Input, Policy, Trail};
use gossamer_server_routing::directory::{Route, Snapshot};
use http::StatusCode;

use super::Gateway;
use super::body::{ReadError, RequestBody};
use super::record_builder::RecordBuilder;
use crate::responses::problem::Problem;

/// The plugin that handles this request, or why there is none.
pub(super) fn select(
    snapshot: &Snapshot,
    record: &mut RecordBuilder,
    input: &Input,
) -> Result<Route, Problem> {
    record.considered(snapshot.table());
    let route = snapshot.select(input).map_err(|none| {
        record.undecided(Arc::new(input.clone()));
        Problem::new(none.status, none.reason)
    })?;
    record.selected(route.chosen());
    Ok(route)
}

/// Why a policy made no decision.
pub(super) enum Undecided {
    Unread(ReadError),
    Failed(Arc<Attempt>),
}

// === impl Undecided ===

impl Undecided {
    /// Whether the policy is the reason, and not the request's body or the state of this core.
    pub(super) fn is_due_to_policy(&self) -> bool {
        let Self::Failed(attempt) = self else { return false };
        match attempt.error {
            EvalError::Policy(_)
            | EvalError::Output(_)
            | EvalError::Exceeded(_)
            | EvalError::Evaluator(_)
            | EvalError::Quarantined { .. } => true,
            EvalError::BodyInvalid(_)
            | EvalError::BodyTooLarge
            | EvalError::BodyWanted
            | EvalError::Outage(_)
            | EvalError::Lookup(_)
            | EvalError::Busy => false,
        }
    }

    /// Keeps the reason in the record, and returns the error for the client.
    pub(super) fn into_problem(self, record: &mut RecordBuilder) -> Problem {
        match self {
            Self::Unread(error) => unread(error),
            Self::Failed(attempt) => {
                record.failed(Chain(&attempt.error).to_string());
                let problem = undecided(&attempt.error);
                record.attempted(attempt);
                problem
            }
        }
    }
}

// === impl Gateway ===

impl Gateway {
    /// Evaluates a policy. The body is read only if the policy needs it.
    pub(super) async fn consult(
        &self,
        policy: &Arc<Policy>,
        input: &mut Arc<Input>,
        body: &mut RequestBody,
    ) -> Result<(Decision, Arc<Trail>), Undecided> {
        self.decisions.remember(policy);
        Arc::make_mut(input).body = body.as_input();
        let decided = self.policies.attempt(policy, Arc::clone(input), Arc::clone(&self.lookups)).await;
        if !decided.as_ref().is_err_and(|attempt| attempt.error == EvalError::BodyWanted) {
            return decided.map_err(Undecided::Failed);
        }
        body.read().await.map_err(Undecided::Unread)?;
        Arc::make_mut(input).body = body.as_input();
        let decided = self.policies.attempt(policy, Arc::clone(input), Arc::clone(&self.lookups)).await;
        decided.map_err(Undecided::Failed)
    }
}

fn unread(error: ReadError) -> Problem {
    match error {
        ReadError::TooLarge => {
            Problem::new(StatusCode::PAYLOAD_TOO_LARGE, "the body is too large for the policy to read")
        }
        ReadError::TooSlow => Problem::new(StatusCode::REQUEST_TIMEOUT, "the body did not arrive in time"),
        ReadError::BrokenOff => Problem::new(StatusCode::BAD_REQUEST, "the body ended early"),
    }
}

/// The error for the client when a policy made no decision.
pub(super) fn undecided(error: &EvalError) -> Problem {
    let (status, detail) = match error {
        EvalError::Policy(_) | EvalError::Output(_) => {
            (StatusCode::INTERNAL_SERVER_ERROR, "the plugin's policy failed")
        }
        EvalError::BodyInvalid(_) => (StatusCode::BAD_REQUEST, "the body is not JSON"),
        EvalError::BodyTooLarge => {
            (StatusCode::PAYLOAD_TOO_LARGE, "the body is too large for the policy to read")
        }
        EvalError::BodyWanted => {
            (StatusCode::INTERNAL_SERVER_ERROR, "the policy needs a body, but the request has none")
        }
        EvalError::Outage(reason) => (StatusCode::SERVICE_UNAVAILABLE, reason.as_str()),
        EvalError::Lookup(_) => (StatusCode::SERVICE_UNAVAILABLE, "the registry is unavailable"),
        EvalError::Exceeded(_) => {
            (StatusCode::SERVICE_UNAVAILABLE, "the plugin's policy exceeded its limits")
        }
        EvalError::Evaluator(_) => {
            (StatusCode::SERVICE_UNAVAILABLE, "the plugin's policy could not be evaluated")
        }
        EvalError::Quarantined { .. } => (
            StatusCode::SERVICE_UNAVAILABLE,
            "the plugin's policy is quarantined, for all clients or this one",
        ),
        EvalError::Busy => (StatusCode::SERVICE_UNAVAILABLE, "too many requests are waiting for a decision"),
    };
    Problem::new(status, detail)
}

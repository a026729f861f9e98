//! A failed evaluation, with everything needed to reproduce the failure and to explain it.

use std::sync::Arc;

use gossamer_oci::Digest;
use serde::Serialize;

use crate::recorded::Recorded;
use crate::recorder::Recorder;
use crate::{Answer, EvalError, How, Input, Lookup, Policies, Policy};

/// Everything that one failure depended on.
#[derive(Clone, Debug, Serialize)]
pub struct Attempt {
    pub policy: Digest,
    pub input: Arc<Input>,
    /// The policy's lookups in the registry, in order, with the answers.
    pub lookups: Arc<[(Lookup, Answer)]>,
    /// The lookup that the registry did not answer, if that caused the failure.
    pub unanswered: Option<Unanswered>,
    pub body_read: bool,
    pub error: EvalError,
    /// From the call to the failure, in microseconds.
    pub micros: u64,
    pub how: How,
}

/// A lookup that the registry did not answer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Unanswered {
    pub lookup: Lookup,
    pub reason: String,
}

// === impl Attempt ===

impl Attempt {
    /// Whether the policy was run at all. It is not run while it is quarantined or while too many evaluations wait.
    pub fn was_run(&self) -> bool {
        !matches!(self.error, EvalError::Quarantined { .. } | EvalError::Busy)
    }
}

// === impl Policies ===

impl Policies {
    /// Repeats the evaluation from the record alone. It fails in the same way unless something else has changed. Does
    /// not count against the policy, and works even while the policy is quarantined.
    pub async fn retry(&self, policy: &Arc<Policy>, attempt: &Attempt) -> Result<crate::Decision, EvalError> {
        // If the policy had no body, its replay has none either.
        let host = Recorder::new(Arc::new(Recorded::of_failure(attempt)), attempt.input.body.clone());
        self.repeat(policy, &attempt.input, &host, false).await?.decision
    }
}

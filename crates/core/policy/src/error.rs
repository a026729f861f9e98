//! Why a request was not decided, and why a policy was refused.

use std::io;

use gossamer_rego::{CompileError, RunError};
use serde::{Deserialize, Serialize};

use crate::InvalidSource;

/// Why there is no decision. A failed evaluation changes nothing.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
pub enum EvalError {
    /// The policy itself failed: a conflict of two rules, or a call that the registry builtins refuse.
    #[error("the policy failed: {0}")]
    Policy(String),
    /// The policy gave no output, or one of the wrong form.
    #[error("cannot use the policy's output: {0}")]
    Output(String),
    #[error("the request body is not JSON: {0}")]
    BodyInvalid(String),
    #[error("the request body is larger than a policy may read")]
    BodyTooLarge,
    /// The policy reads a body that the caller has not fetched yet. Try again with the body.
    #[error("the policy reads the request body, which was not supplied")]
    BodyWanted,
    #[error("the registry did not answer: {0}")]
    Lookup(String),
    /// A lookup has met an outage of the registry's storage. Anybody may read the text.
    #[error("the registry did not answer: {0}")]
    Outage(String),
    /// The policy exceeded a limit on time, output or lookups.
    #[error("the policy exceeded its limits: {0}")]
    Exceeded(String),
    /// The evaluator crashed on this request, or could not be run.
    #[error("the evaluator failed: {0}")]
    Evaluator(String),
    /// The policy repeatedly broke its evaluators and is quarantined.
    #[error("the policy is quarantined for another {seconds} s")]
    Quarantined { seconds: u64 },
    #[error("too many evaluations are waiting")]
    Busy,
}

/// Why a policy is refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
pub enum Refused {
    #[error(transparent)]
    Source(#[from] InvalidSource),
    #[error(transparent)]
    Module(#[from] CompileError),
    #[error("the package must be router, not {0}")]
    Package(String),
    #[error("a trial evaluation failed: {0}")]
    Trial(EvalError),
    /// Not the policy's fault, unless the evaluator crashed on it.
    #[error("cannot check the policy: {0}")]
    Unchecked(EvalError),
}

/// Why no policy can be evaluated at all.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    #[error("cannot start a thread for policies")]
    Thread(#[source] io::Error),
    #[error("cannot start the policy evaluator: {0}")]
    Evaluator(EvalError),
}

// === impl EvalError ===

impl From<RunError> for EvalError {
    fn from(error: RunError) -> Self {
        match error {
            RunError::Policy(what) => Self::Policy(what),
            RunError::Exceeded(_) | RunError::TooLong => Self::Exceeded(error.to_string()),
        }
    }
}

impl EvalError {
    /// The kind of failure, as a label for metrics.
    pub(crate) fn cause(&self) -> &'static str {
        match self {
            Self::Policy(_) => "policy",
            Self::Output(_) => "output",
            Self::BodyInvalid(_) | Self::BodyTooLarge | Self::BodyWanted => "body",
            Self::Lookup(_) | Self::Outage(_) => "lookup",
            Self::Exceeded(_) => "limit",
            Self::Evaluator(_) => "evaluator",
            Self::Quarantined { .. } => "quarantine",
            Self::Busy => "busy",
        }
    }

    /// Whether the failure is the policy's fault and costs others: time, memory or an evaluator.
    pub(crate) fn is_strike(&self) -> bool {
        match self {
            Self::Exceeded(_) | Self::Evaluator(_) => true,
            Self::Policy(_)
            | Self::Output(_)
            | Self::BodyInvalid(_)
            | Self::BodyTooLarge
            | Self::BodyWanted
            | Self::Lookup(_)
            | Self::Outage(_)
            | Self::Quarantined { .. }
            | Self::Busy => false,
        }
    }
}

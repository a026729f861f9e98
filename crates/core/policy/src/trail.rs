//! The record of a decision: enough to check it, to replay it and to explain it.

use std::sync::Arc;

use gossamer_oci::{Digest, RepositoryName};
use serde::Serialize;

use crate::{Answer, Decision, Input, Lookup};

/// Everything that one decision depended on.
#[derive(Clone, Debug, Serialize)]
pub struct Trail {
    pub policy: Digest,
    pub input: Arc<Input>,
    /// The policy's lookups in the registry, in order, with the answers.
    pub lookups: Arc<[(Lookup, Answer)]>,
    pub body_read: bool,
    pub decision: Decision,
    /// From the call to the decision, in microseconds.
    pub micros: u64,
    pub how: How,
}

/// Where the decision was made.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum How {
    /// Nothing was evaluated. An equal request was decided before, and every answer that the decision depends on is
    /// still the same; or a route has decided.
    Memo,
    /// A trusted policy, in this process.
    Trusted,
    /// An untrusted policy, in an evaluator child.
    Isolated,
}

// === impl Trail ===

impl Trail {
    /// The repository of the policy's first lookup. If the decision itself names none, for example because a file was
    /// not found, the request is about this one.
    pub fn looked_into(&self) -> Option<&RepositoryName> {
        self.lookups.first().map(|(lookup, _)| lookup.repository())
    }
}

// === impl How ===

impl How {
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Memo => "memo",
            Self::Trusted => "trusted",
            Self::Isolated => "isolated",
        }
    }
}

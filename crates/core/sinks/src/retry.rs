//! The configuration of retries, and of what happens to rejected events.

use std::num::NonZeroU32;
use std::time::Duration;

use gossamer_events::delivery::{FailurePolicy, GivenUp};
use serde::Deserialize;

/// When delivery is retried, and what happens to an event that is rejected or given up.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct RetryPolicy {
    /// Attempts that got an answer before the event is given up. None: retry forever.
    pub attempts_max: Option<NonZeroU32>,
    /// Upper bound of the first pause, in milliseconds; the pause doubles with each attempt.
    pub backoff_min_ms: u64,
    /// Upper bound of every pause, in milliseconds.
    pub backoff_max_ms: u64,
    /// Whether a rejected or given-up event becomes a dead letter, or blocks its repository.
    pub then: GivenUp,
}

// === impl RetryPolicy ===

impl RetryPolicy {
    /// Converts this to the policy that delivery uses.
    pub fn policy(&self) -> FailurePolicy {
        let Self { attempts_max, backoff_min_ms, backoff_max_ms, then } = *self;
        FailurePolicy {
            backoff_min: Duration::from_millis(backoff_min_ms),
            backoff_max: Duration::from_millis(backoff_max_ms),
            attempts_max,
            then,
        }
    }
}

impl Default for RetryPolicy {
    /// Retries forever, and more slowly than for plugins: a receiver outside the mesh may be down for days.
    fn default() -> Self {
        Self { attempts_max: None, backoff_min_ms: 500, backoff_max_ms: 300_000, then: GivenUp::Park }
    }
}

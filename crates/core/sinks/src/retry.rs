//! The configuration of retries, and of what happens to rejected events.

use std::num::NonZeroU32;
use std::time::Duration;

use gossamer_events::delivery::{FailurePolicy, GivenUp};
use serde::Deserialize;

/// When delivery is retried, and what happens to an event that is rejected or given up.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct RetryPolicy {
    /// After this many attempts, an event is given up. Attempts that cannot connect do not count. Without this key
    /// there is no limit. Example: `50`.
    pub attempts_max: Option<NonZeroU32>,
    /// The longest pause after the first failed attempt. It doubles with each further attempt.
    pub backoff_min_ms: u64,
    /// The longest pause between any two attempts.
    pub backoff_max_ms: u64,
    /// What happens to an event that the receiver rejects, or that is given up. With `park`, it becomes a dead letter.
    /// With `hold`, it blocks the later events of its repository.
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

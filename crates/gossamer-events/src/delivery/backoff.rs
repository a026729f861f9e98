//! How long to wait after a failure.

use std::time::Duration;

use rand::{Rng, RngExt};

use super::FailurePolicy;

/// A random pause after `failures` consecutive failures (from 1), up to a limit that doubles each time.
///
/// Full jitter keeps the lanes of a plugin that comes back from retrying all at once.
pub(super) fn pause(rng: &mut impl Rng, policy: &FailurePolicy, failures: u32) -> Duration {
    let limit = gossamer_failure::backoff(policy.backoff_min, policy.backoff_max, failures.saturating_sub(1));
    rng.random_range(Duration::ZERO..=limit)
}

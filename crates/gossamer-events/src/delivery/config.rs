//! Configuration of delivery.

use std::num::NonZeroU32;
use std::time::Duration;

use serde::Deserialize;

use super::{FailurePolicy, GivenUp};

/// Limits and intervals of delivery. Limits on memory apply per plugin, so that no plugin can use up another's share. A
/// limit of zero counts as one.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Config {
    /// How many deliveries to one plugin may run at once.
    ///
    /// Each occupies one manifest and one HTTP/2 stream. The default keeps a plugin's inbox busy during its fsync.
    pub in_flight_max: usize,
    /// How many lanes of one plugin the core keeps in memory, but at least `scan_limit`. At the limit, the core reads
    /// no further in the log for that plugin.
    pub lanes_max: usize,
    /// How many upcoming events a lane keeps in memory, and sends in one request. While more than two lanes of a plugin
    /// are busy, each sends at most 16.
    ///
    /// Further ones are read again when it is their turn.
    pub window_max: usize,
    /// How many events the core takes from the log in one read.
    ///
    /// Small enough that plugins which are catching up alternate with those at the end of the log.
    pub scan_limit: usize,
    /// How many events of one repository the core takes from the log in one read.
    pub load_limit: usize,
    /// How many events of a lane may be acknowledged before the lane's position is on disk. After a crash of the core,
    /// these events are delivered again, and so are those of one more request.
    ///
    /// More than one, so that a lane does not wait for the disk between two events.
    pub ahead_max: u32,
    /// The longest pause after the first failed delivery. It doubles with each further failure. A plugin may announce
    /// its own value.
    #[serde(rename = "backoff_min_ms", with = "milliseconds")]
    pub backoff_min: Duration,
    /// The longest pause between any two attempts. A plugin may announce its own value.
    #[serde(rename = "backoff_max_ms", with = "milliseconds")]
    pub backoff_max: Duration,
    /// After this many attempts, an event becomes a dead letter. Attempts that find no instance or a full inbox do not
    /// count. Without this key there is no limit. A plugin may announce its own value. Example: `20`.
    pub attempts_max: Option<NonZeroU32>,
    /// How long the core pauses after the event log itself has failed.
    #[serde(rename = "log_retry_ms", with = "milliseconds")]
    pub log_retry: Duration,
    /// How long the core may wait before it stores the position up to which a plugin has all events.
    ///
    /// The delay combines writes. Losing this low-water mark in a crash costs another scan, not redelivery.
    #[serde(rename = "low_delay_ms", with = "milliseconds")]
    pub low_delay: Duration,
}

// === impl Config ===

impl Config {
    /// The policy for subscribers that do not choose one.
    pub fn policy(&self) -> FailurePolicy {
        FailurePolicy {
            backoff_min: self.backoff_min,
            backoff_max: self.backoff_max,
            attempts_max: self.attempts_max,
            then: GivenUp::Park,
        }
    }

    /// Raises every limit to at least one, so that delivery always makes progress.
    pub(super) fn clamped(mut self) -> Self {
        for bound in
            [&mut self.in_flight_max, &mut self.window_max, &mut self.scan_limit, &mut self.load_limit]
        {
            *bound = (*bound).max(1);
        }
        self.ahead_max = self.ahead_max.max(1);
        self
    }
}

impl Default for Config {
    fn default() -> Self {
        let FailurePolicy { backoff_min, backoff_max, attempts_max, then: _ } = FailurePolicy::default();
        Self {
            in_flight_max: 64,
            lanes_max: 4096,
            window_max: 64,
            scan_limit: 256,
            load_limit: 64,
            ahead_max: 8,
            backoff_min,
            backoff_max,
            attempts_max,
            log_retry: Duration::from_secs(1),
            low_delay: Duration::from_secs(1),
        }
    }
}

/// Durations in configuration files are whole milliseconds.
mod milliseconds {
    use std::time::Duration;

    use serde::{Deserialize, Deserializer};

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Duration, D::Error> {
        u64::deserialize(from).map(Duration::from_millis)
    }
}

//! Limits how many requests may be retried, so that retries do not multiply a problem. Pure: owns no clock.

#[cfg(test)]
mod tests;

use std::time::Instant;

use serde::Deserialize;

/// The `[proxy.retries]` table. It limits retries of requests that may have been processed. A request that was
/// certainly not processed goes to the next instance without using the budget.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Config {
    /// How many retries are allowed for every hundred requests to a plugin.
    pub percent: u32,
    /// How many retries a second are always allowed, so that a plugin with few requests gets retries too.
    pub per_second_min: u32,
    /// How many instances are tried for one request, including the first.
    pub attempts_max: u32,
}

/// An event that affects a plugin's budget.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Input {
    /// A new request.
    Request,
    /// A request that could be retried.
    Retry,
}

/// Whether a request may be retried.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Output {
    Granted,
    Refused,
}

/// The budget of one plugin, in hundredths of a retry.
#[derive(Clone, Debug)]
pub struct Budget {
    config: Config,
    saved: u64,
    counted: Instant,
}

/// The cost of one retry.
const PRICE: u64 = 100;

/// How much can be saved up: the free retries of this many seconds, and those earned by this many hundred requests. A
/// quiet day must not pay for a burst of retries.
const SAVED_SECONDS_MAX: u64 = 10;

// === impl Config ===

impl Default for Config {
    fn default() -> Self {
        Self { percent: 20, per_second_min: 10, attempts_max: 3 }
    }
}

// === impl Budget ===

impl Budget {
    pub fn new(config: Config, now: Instant) -> Self {
        let saved = PRICE * u64::from(config.per_second_min);
        Self { config, saved, counted: now }
    }

    /// Counts a request, or decides whether one may be retried.
    pub fn handle(&mut self, input: Input, now: Instant) -> Output {
        self.refill(now);
        match input {
            Input::Request => {
                self.save(u64::from(self.config.percent));
                Output::Granted
            }
            Input::Retry => match self.saved.checked_sub(PRICE) {
                Some(left) => {
                    self.saved = left;
                    Output::Granted
                }
                None => Output::Refused,
            },
        }
    }

    /// Intervals too short to earn anything are not lost: they count the next time.
    fn refill(&mut self, now: Instant) {
        let passed = now.saturating_duration_since(self.counted).as_millis();
        let passed = u64::try_from(passed).unwrap_or(u64::MAX).min(SAVED_SECONDS_MAX * 1_000);
        let earned = passed * u64::from(self.config.per_second_min) * PRICE / 1_000;
        if earned > 0 {
            self.counted = now;
            self.save(earned);
        }
    }

    fn save(&mut self, earned: u64) {
        let per_second = u64::from(self.config.per_second_min).max(u64::from(self.config.percent));
        let most = SAVED_SECONDS_MAX * PRICE * per_second;
        self.saved = self.saved.saturating_add(earned).min(most);
    }
}

//! What is counted for every decision.
//!
//! Each metric is looked up once. A lookup takes a lock and counts references, and all threads do so in the same place.

use std::time::Duration;

use metrics::{Counter, Histogram, counter, histogram};

use crate::How;

/// Decisions, by how they were made.
pub(crate) struct DecisionMeter {
    route: DecisionSeries,
    memo: DecisionSeries,
    trusted: DecisionSeries,
    isolated: DecisionSeries,
}

struct DecisionSeries {
    decisions: Counter,
    seconds: Histogram,
}

/// What became of remembered decisions.
pub(crate) struct MemoMeter {
    pub(crate) hits: Counter,
    pub(crate) misses: Counter,
    pub(crate) stale: Counter,
    pub(crate) evictions: Counter,
}

// === impl DecisionMeter ===

impl DecisionMeter {
    pub(crate) fn new() -> Self {
        Self {
            route: DecisionSeries::new("route"),
            memo: DecisionSeries::new(How::Memo.as_str()),
            trusted: DecisionSeries::new(How::Trusted.as_str()),
            isolated: DecisionSeries::new(How::Isolated.as_str()),
        }
    }

    /// Counts a decision that took this long. `how` is None if a route has made it.
    pub(crate) fn count(&self, how: Option<How>, took: Duration) {
        let DecisionSeries { decisions, seconds } = match how {
            None => &self.route,
            Some(How::Memo) => &self.memo,
            Some(How::Trusted) => &self.trusted,
            Some(How::Isolated) => &self.isolated,
        };
        decisions.increment(1);
        seconds.record(took);
    }
}

impl DecisionSeries {
    fn new(how: &'static str) -> Self {
        Self {
            decisions: counter!("gossamer_policy_decisions_total", "how" => how),
            seconds: histogram!("gossamer_policy_decision_seconds", "how" => how),
        }
    }
}

// === impl MemoMeter ===

impl MemoMeter {
    pub(crate) fn new() -> Self {
        Self {
            hits: counter!("gossamer_policy_memo_hits_total"),
            misses: counter!("gossamer_policy_memo_misses_total"),
            stale: counter!("gossamer_policy_memo_stale_total"),
            evictions: counter!("gossamer_policy_memo_evictions_total"),
        }
    }
}

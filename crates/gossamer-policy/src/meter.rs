//! What is counted for every decision.
//!
//! Each metric is looked up once. A lookup takes a lock and counts references, and all threads do so in the same place.

use std::time::Duration;

use metrics::{Counter, Histogram, counter, histogram};

use crate::How;

/// Decisions, by how they were made.
pub(crate) struct DecisionMeter {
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
            memo: DecisionSeries::new(How::Memo),
            trusted: DecisionSeries::new(How::Trusted),
            isolated: DecisionSeries::new(How::Isolated),
        }
    }

    /// Counts a decision that took this long.
    pub(crate) fn count(&self, how: How, took: Duration) {
        let DecisionSeries { decisions, seconds } = match how {
            How::Memo => &self.memo,
            How::Trusted => &self.trusted,
            How::Isolated => &self.isolated,
        };
        decisions.increment(1);
        seconds.record(took);
    }
}

impl DecisionSeries {
    fn new(how: How) -> Self {
        Self {
            decisions: counter!("gossamer_policy_decisions_total", "how" => how.as_str()),
            seconds: histogram!("gossamer_policy_decision_seconds", "how" => how.as_str()),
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

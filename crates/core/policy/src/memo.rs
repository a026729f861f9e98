//! Remembered decisions, each valid as long as the registry gives the same answers to its lookups.

use std::sync::Arc;

use gossamer_oci::Digest;
use metrics::Counter;
use quick_cache::sync::Cache;
use quick_cache::{DefaultHashBuilder, Lifecycle, UnitWeighter};

use crate::meter::MemoMeter;
use crate::{Answer, Decision, Lookup, Lookups};

/// Longest key that is worth remembering, in bytes. Longer paths are not repeated.
const KEY_BYTES_MAX: usize = 2048;

/// Maximum number of answers that a remembered decision may depend on. All of these lookups are repeated on every hit.
const LOOKUPS_MAX: usize = 8;

/// A policy, and all the input that it saw.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Key {
    policy: Digest,
    input: Arc<str>,
}

/// A decision, and what it depends on.
#[derive(Clone, Debug)]
pub(crate) struct Remembered {
    pub(crate) decision: Decision,
    pub(crate) lookups: Arc<[(Lookup, Answer)]>,
}

/// A bounded cache that prefers to keep the decisions that were asked for again.
pub(crate) struct Memo {
    /// `None` if it is turned off.
    decisions: Option<Cache<Key, Remembered, UnitWeighter, DefaultHashBuilder, Evictions>>,
    meter: MemoMeter,
}

/// Counts the decisions that make room for others.
#[derive(Clone)]
struct Evictions(Counter);

// === impl Key ===

impl Key {
    /// `input` is the JSON text that the policy sees. Returns `None` if it is too long to be worth remembering.
    pub(crate) fn new(policy: Digest, input: &str) -> Option<Self> {
        (input.len() <= KEY_BYTES_MAX).then(|| Self { policy, input: input.into() })
    }
}

// === impl Memo ===

impl Memo {
    /// Creates a memo for about `entries` decisions. With 0 it remembers nothing.
    pub(crate) fn new(entries: usize) -> Self {
        let meter = MemoMeter::new();
        let evictions = Evictions(meter.evictions.clone());
        let decisions = (entries > 0).then(|| {
            Cache::with(entries, entries as u64, UnitWeighter, DefaultHashBuilder::default(), evictions)
        });
        Self { decisions, meter }
    }

    /// Returns the decision for `key`, if the registry still gives every answer that it depends on.
    pub(crate) fn recall(&self, key: &Key, lookups: &dyn Lookups) -> Option<Remembered> {
        let Some(remembered) = self.decisions.as_ref().and_then(|decisions| decisions.get(key)) else {
            self.meter.misses.increment(1);
            return None;
        };
        let holds = |(lookup, answer): &(Lookup, Answer)| lookups.answer(lookup).as_ref() == Ok(answer);
        if remembered.lookups.iter().all(holds) {
            self.meter.hits.increment(1);
            Some(remembered)
        } else {
            self.meter.stale.increment(1);
            None
        }
    }

    /// Remembers a decision that depends only on the key and `lookups`.
    pub(crate) fn remember(&self, key: Key, remembered: Remembered) {
        if let Some(decisions) = &self.decisions
            && remembered.lookups.len() <= LOOKUPS_MAX
        {
            decisions.insert(key, remembered);
        }
    }
}

// === impl Evictions ===

impl Lifecycle<Key, Remembered> for Evictions {
    type RequestState = ();

    // `on_evict` would also count a decision that a newer one replaces.
    fn before_evict(&self, (): &mut (), _: &Key, _: &mut Remembered) {
        self.0.increment(1);
    }
}

#[cfg(test)]
mod tests;

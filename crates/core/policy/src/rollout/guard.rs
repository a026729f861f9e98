//! Decides whether a canary does worse than the active version, by limits on counts in a sliding window.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use semver::Version;
use serde::Serialize;

use super::plan::{Canary, Guard};

/// How a request ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    Good,
    /// The policy gave no decision.
    EvaluationFailed,
    /// The policy decided, and the response was a 5xx.
    ServerError,
}

/// The counts of one version.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Tally {
    pub requests: u64,
    pub evaluation_failures: u64,
    pub server_errors: u64,
}

/// The attempts of one version at its events.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Attempts {
    pub all: u64,
    pub failed: u64,
}

/// A canary under observation.
#[derive(Debug)]
pub(super) struct Trial {
    guard: Guard,
    version: Version,
    began: Instant,
    slots: VecDeque<Slot>,
    /// It has no instance, so what seems to be its work is that of another version.
    is_absent: bool,
}

/// What happens to a canary, and why.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Judgement {
    Good(String),
    Bad(String),
}

#[derive(Clone, Copy, Debug)]
struct Slot {
    began: Instant,
    canary: Tally,
    active: Tally,
    /// Of the canary, and of the active version.
    events: [Attempts; 2],
}

/// The window slides in steps of a tenth: ten slots take little memory, and a tenth is precise enough.
const SLOTS: u32 = 10;

/// Fewer failed attempts at events end no canary: a change of owner may cause some.
const FAILED_EVENTS_MIN: u64 = 5;

// === impl Guard ===

// === impl Tally ===

impl Tally {
    fn count(&mut self, outcome: Outcome) {
        self.requests += 1;
        match outcome {
            Outcome::Good => {}
            Outcome::EvaluationFailed => self.evaluation_failures += 1,
            Outcome::ServerError => self.server_errors += 1,
        }
    }

    fn plus(self, other: Self) -> Self {
        Self {
            requests: self.requests + other.requests,
            evaluation_failures: self.evaluation_failures + other.evaluation_failures,
            server_errors: self.server_errors + other.server_errors,
        }
    }
}

// === impl Attempts ===

impl Attempts {
    fn plus(self, other: Self) -> Self {
        Self { all: self.all + other.all, failed: self.failed + other.failed }
    }
}

// === impl Trial ===

impl Trial {
    pub(super) fn begin(canary: &Canary, now: Instant) -> Self {
        let Canary { version, guard, percent: _ } = canary.clone();
        Self { guard, version, began: now, slots: VecDeque::new(), is_absent: false }
    }

    /// Counts a request that was decided by the canary, or by the version that decides for the other repositories.
    pub(super) fn count(&mut self, version: &Version, outcome: Outcome, now: Instant) {
        let is_canary = *version == self.version;
        self.slide(now);
        if let Some(slot) = self.slots.back_mut() {
            if is_canary { slot.canary.count(outcome) } else { slot.active.count(outcome) }
        }
    }

    /// The canary's tally and the active version's.
    pub(super) fn tallies(&mut self, now: Instant) -> (Tally, Tally) {
        self.slide(now);
        let start = (Tally::default(), Tally::default());
        self.slots
            .iter()
            .fold(start, |(canary, active), slot| (canary.plus(slot.canary), active.plus(slot.active)))
    }

    /// Counts what each instance has done since the last call.
    pub(super) fn count_events(&mut self, instances: &[(Version, Attempts)], now: Instant) {
        self.slide(now);
        self.is_absent =
            !instances.is_empty() && instances.iter().all(|(version, _)| *version != self.version);
        let Some(Slot { events: [canary, active], .. }) = self.slots.back_mut() else { return };
        for (version, more) in instances {
            let sum = if *version == self.version { &mut *canary } else { &mut *active };
            *sum = sum.plus(*more);
        }
    }

    pub(super) fn events(&self) -> [Attempts; 2] {
        let slots = self.slots.iter().map(|slot| slot.events);
        slots.fold(Default::default(), |[canary, active], [more, other]| {
            [canary.plus(more), active.plus(other)]
        })
    }

    pub(super) fn judge(&mut self, now: Instant) -> Option<Judgement> {
        let (canary, active) = self.tallies(now);
        let Guard { requests_min, evaluation_failures_percent_max, server_errors_percent_max, .. } =
            self.guard;
        let [events, events_beside] = self.events();
        if canary.requests + events.all < requests_min.max(1) {
            return None;
        }
        let of_requests = |bad: fn(Tally) -> u64| [canary, active].map(|tally| (bad(tally), tally.requests));
        let of_events = [events, events_beside].map(|attempts| (attempts.failed, attempts.all));
        let has_requests = canary.requests >= requests_min;
        let limits = [
            (
                "evaluations failed",
                of_requests(|tally| tally.evaluation_failures),
                evaluation_failures_percent_max,
                has_requests,
            ),
            (
                "responses were a 5xx",
                of_requests(|tally| tally.server_errors),
                server_errors_percent_max,
                has_requests,
            ),
            (
                "attempts at events failed",
                of_events,
                server_errors_percent_max,
                events.failed >= FAILED_EVENTS_MIN,
            ),
        ];
        let mut is_in_doubt = self.is_absent;
        for (what, [(bad, all), (bad_beside, all_beside)], percent_max, is_enough) in limits {
            let is_worse = exceeds((bad, all), (bad_beside, all_beside), percent_max);
            if is_worse && is_enough {
                return Some(Judgement::Bad(format!(
                    "{bad} of {all} {what}, against {bad_beside} of {all_beside} for the active version"
                )));
            }
            is_in_doubt |= is_worse;
        }
        let after = Duration::from_millis(self.guard.promote_after_ms?);
        let is_due = !is_in_doubt && now.saturating_duration_since(self.began) >= after;
        let events = if events.all == 0 { String::new() } else { format!(" and {} events", events.all) };
        is_due.then(|| Judgement::Good(format!("no guard objected to {} requests{events}", canary.requests)))
    }

    /// Drops slots that are too old, and starts a new one if the last one is full.
    fn slide(&mut self, now: Instant) {
        let window = Duration::from_millis(self.guard.window_ms.max(u64::from(SLOTS)));
        let age = |slot: &Slot| now.saturating_duration_since(slot.began);
        while self.slots.front().is_some_and(|slot| age(slot) > window) {
            self.slots.pop_front();
        }
        if self.slots.back().is_none_or(|slot| age(slot) >= window / SLOTS) {
            self.slots.push_back(Slot {
                began: now,
                canary: Tally::default(),
                active: Tally::default(),
                events: Default::default(),
            });
        }
    }
}

/// Whether the share of the canary is more than `percent_max` points above that of the active version.
fn exceeds((bad, of): (u64, u64), (bad_active, of_active): (u64, u64), percent_max: u8) -> bool {
    let (of, of_active) = (u128::from(of.max(1)), u128::from(of_active.max(1)));
    let allowed = u128::from(bad_active) * 100 * of + u128::from(percent_max) * of * of_active;
    u128::from(bad) * 100 * of_active > allowed
}

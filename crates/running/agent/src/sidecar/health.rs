//! Judges a program by its answers to requests, events and probes. Pure: takes the time as input.
//!
//! A program that is *silent* gets requests only if no other instance can take them, which costs little if it was merely
//! slow. It is *unwell*, and restarted, only if several probes have failed and no work explains that.

use std::collections::BTreeSet;
use std::num::NonZeroU16;
use std::time::{Duration, Instant};

use serde::Deserialize;

/// How long a program counts as silent after a request has last waited for it. Only a further request can show that it
/// answers again.
const SILENT_FOR: Duration = Duration::from_secs(30);

/// `mesh.probes` of a manifest.
#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(deny_unknown_fields, default, expecting = "a table")]
pub(crate) struct Probes {
    every_seconds: NonZeroU16,
    answer_seconds: NonZeroU16,
    failures_max: NonZeroU16,
    /// How long a program without a health path may answer none of its requests.
    silence_seconds: NonZeroU16,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Probed {
    Well,
    /// It does not listen, or says that it is not healthy.
    Refused(String),
    /// It may be busy.
    Unanswered(String),
}

#[derive(Debug, Default)]
pub(super) struct Health {
    /// The requests and events that somebody waits for, numbered in the order in which they began.
    working: BTreeSet<u64>,
    begun: u64,
    answered_request: Option<Instant>,
    silent_until: Option<Instant>,
    /// Something has gone unanswered since the program last answered anything.
    pub(super) is_doubted: bool,
    failing: Option<Failing>,
}

#[derive(Debug)]
struct Failing {
    probes: u16,
    reason: String,
    /// The last work that may have kept the program from answering them.
    explained_by: Option<u64>,
}

impl Default for Probes {
    fn default() -> Self {
        let [every_seconds, answer_seconds, failures_max, silence_seconds] =
            [5, 3, 3, 5].map(|number| NonZeroU16::new(number).unwrap_or(NonZeroU16::MIN));
        Self { every_seconds, answer_seconds, failures_max, silence_seconds }
    }
}

impl Probes {
    pub(super) fn every(self) -> Duration {
        Duration::from_secs(self.every_seconds.get().into())
    }

    pub(super) fn answer_max(self) -> Duration {
        Duration::from_secs(self.answer_seconds.get().into())
    }

    pub(super) fn silence_max(self) -> Duration {
        Duration::from_secs(self.silence_seconds.get().into())
    }
}

impl Health {
    pub(super) fn begin(&mut self) -> u64 {
        self.begun += 1;
        self.working.insert(self.begun);
        self.begun
    }

    pub(super) fn end(&mut self, work: u64) {
        self.working.remove(&work);
    }

    /// Any answer is worth as much as the answer to a probe that waits behind it.
    pub(super) fn answered(&mut self) {
        self.is_doubted = false;
        self.failing.take_if(|failing| failing.explained_by.is_some());
    }

    pub(super) fn answered_request(&mut self, now: Instant) {
        (self.answered_request, self.silent_until) = (Some(now), None);
    }

    pub(super) fn has_answered_request(&self) -> bool {
        self.answered_request.is_some()
    }

    /// A request has waited too long. That says nothing if others have been answered meanwhile.
    pub(super) fn overdue(&mut self, since: Instant, now: Instant) {
        if self.answered_request.is_none_or(|answered| answered < since) {
            self.silent_until = Some(now + SILENT_FOR);
        }
    }

    pub(super) fn probed(&mut self, probed: Probed) {
        let before = self.failing.take();
        let probes = before.as_ref().map_or(0, |failing| failing.probes).saturating_add(1);
        let explained_by = before.and_then(|failing| failing.explained_by).or(Some(self.begun));
        match probed {
            Probed::Well => {}
            Probed::Refused(reason) => self.failing = Some(Failing { probes, reason, explained_by: None }),
            Probed::Unanswered(reason) => self.failing = Some(Failing { probes, reason, explained_by }),
        }
    }

    /// Why the program is silent, if it is.
    pub(super) fn silence(&self, now: Instant) -> Option<&str> {
        let of_requests = self.silent_until.filter(|until| now < *until).map(|_| "requests get no answer");
        of_requests.or(self.failing.as_ref().map(|failing| failing.reason.as_str()))
    }

    /// Why the program is unwell, if it is.
    pub(super) fn unwell(&self, probes: Probes) -> Option<&str> {
        let failing = self.failing.as_ref().filter(|failing| failing.probes >= probes.failures_max.get())?;
        let is_busy = self.working.first().is_some_and(|oldest| Some(*oldest) <= failing.explained_by);
        (!is_busy).then_some(&failing.reason)
    }
}

#[cfg(test)]
mod tests {
    use rand::rngs::StdRng;
    use rand::{RngExt as _, SeedableRng as _};

    use super::*;
    use crate::restarts::now;

    #[test]
    fn only_work_that_began_before_the_silence_spares_a_program() {
        let (mut random, probes) = (StdRng::seed_from_u64(2), Probes::default());
        for _ in 0..200 {
            let mut health = Health::default();
            let mut early: Vec<_> = (0..random.random_range(0..4)).map(|_| health.begin()).collect();
            for missed in 1..20 {
                health.probed(Probed::Unanswered("late".to_owned()));
                health.begin();
                if random.random() && !early.is_empty() {
                    health.end(early.swap_remove(random.random_range(0..early.len())));
                }
                assert_eq!(health.unwell(probes).is_some(), missed >= 3 && early.is_empty());
                assert_eq!(health.silence(now()), Some("late"));
            }
            health.answered();
            assert_eq!((health.unwell(probes), health.silence(now())), (None, None));
            for _ in 0..3 {
                health.probed(Probed::Refused("503".to_owned()));
                health.answered();
            }
            assert_eq!(health.unwell(probes), Some("503"));
        }
    }

    #[test]
    fn a_slow_request_among_answered_ones_is_no_silence() {
        let (mut health, start) = (Health::default(), now());
        let at = |seconds| start + Duration::from_secs(seconds);
        health.answered_request(at(1));
        health.overdue(at(0), at(5));
        assert_eq!(health.silence(at(5)), None);
        health.overdue(at(2), at(7));
        health.probed(Probed::Well);
        assert!(health.silence(at(36)).is_some() && health.silence(at(37)).is_none());
        assert_eq!(health.unwell(Probes::default()), None);
    }
}

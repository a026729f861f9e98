//! Whether an upstream is up or failing, and when it is probed. Pure.

use std::time::Duration;

use tokio::time::Instant;

/// Without a further failure, an outage is then forgotten: yesterday's must not outdate today's first answers.
const FORGOTTEN_AFTER: Duration = Duration::from_secs(90);
/// From a failure to the next probe.
const PROBE_PAUSE: Duration = Duration::from_secs(2);
/// After this long without an answer, a probe no longer keeps the next one back.
const PROBE_MAX: Duration = Duration::from_secs(15);
/// An upstream that has sent something this recently is slow, but not silent.
const HEARD_WITHIN: Duration = Duration::from_secs(2);
/// About the time of all attempts at one request. Shorter failures may pass.
const LASTING_AFTER: Duration = Duration::from_millis(1500);

#[derive(Debug, Default)]
pub(super) struct State {
    last_answer: Option<Instant>,
    outage: Option<Outage>,
    limited_until: Option<Instant>,
}

#[derive(Clone, Copy, Debug)]
struct Outage {
    first_failure: Instant,
    last_failure: Instant,
    next_probe: Instant,
}

impl State {
    pub(super) fn answered(&mut self, now: Instant) {
        self.last_answer = Some(now);
        self.outage = None;
    }

    pub(super) fn failed(&mut self, now: Instant) {
        let new = Outage { first_failure: now, last_failure: now, next_probe: now + PROBE_PAUSE };
        let known = self.current(now).unwrap_or(new);
        // A path that always fails must not put the probe off for ever.
        self.outage =
            Some(Outage { last_failure: now, next_probe: known.next_probe.min(new.next_probe), ..known });
    }

    /// A part of an answer, which may still break off.
    pub(super) fn heard(&mut self, now: Instant) {
        self.last_answer = Some(now);
    }

    /// A client has waited for seconds, so this is no passing failure.
    pub(super) fn timed_out(&mut self, now: Instant) {
        self.failed(now.checked_sub(LASTING_AFTER).unwrap_or(now));
        self.failed(now);
    }

    pub(super) fn is_silent(&self, now: Instant) -> bool {
        self.last_answer.is_none_or(|answer| now - answer >= HEARD_WITHIN)
    }

    pub(super) fn is_failing(&self, now: Instant) -> bool {
        self.current(now).is_some()
    }

    pub(super) fn is_lasting(&self, now: Instant) -> bool {
        self.current(now).is_some_and(|outage| outage.last_failure - outage.first_failure >= LASTING_AFTER)
    }

    /// Whether the caller is the one who asks the failing upstream now.
    pub(super) fn take_probe(&mut self, now: Instant) -> bool {
        let Some(outage) = self.outage.as_mut().filter(|outage| outage.next_probe <= now) else {
            return false;
        };
        outage.next_probe = now + PROBE_MAX;
        true
    }

    pub(super) fn limit(&mut self, until: Instant) {
        self.limited_until = self.limited_until.max(Some(until));
    }

    /// For how long the upstream gets no request.
    pub(super) fn pause(&self, now: Instant) -> Option<Duration> {
        self.limited_until.filter(|until| *until > now).map(|until| until - now)
    }

    fn current(&self, now: Instant) -> Option<Outage> {
        self.outage.filter(|outage| now - outage.last_failure < FORGOTTEN_AFTER)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

        #[test]
        fn probes_neither_crowd_nor_cease_and_one_answer_ends_an_outage(steps in prop::collection::vec((0..900_u64, any::<bool>()), 1..60)) {
            let mut now = Instant::now();
            let mut last_probe = now;
            let mut state = State::default();
            state.failed(now);
            for (millis, fails) in steps {
                now += Duration::from_millis(millis);
                if fails {
                    state.failed(now);
                }
                if state.take_probe(now) {
                    prop_assert!(now - last_probe >= PROBE_PAUSE);
                    last_probe = now;
                }
                prop_assert!(state.is_failing(now) && now - last_probe < PROBE_MAX);
            }
            prop_assert!(!state.is_failing(now + FORGOTTEN_AFTER));
            state.answered(now);
            prop_assert!(!state.is_failing(now) && !state.is_silent(now));
        }
    }
}

//! The failed attempts at an event, and what follows from those that crashed the process. Pure.

use gossamer_events::backlog::CRASHED;
use gossamer_events::delivery::{FailurePolicy, GivenUp};
use gossamer_wire::rollout::EventTally;

/// Without `attempts_max`, an event is held after so many crashes.
const CRASHES_MAX: u32 = 3;

/// These reasons are stored and sent to the next owner, which recognises them.
const SUSPECTED: &str = "the plugin crashed while it handled this event and others";

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Failed {
    /// Including the crashes.
    pub(super) attempts: u32,
    pub(super) crashes: u32,
    /// Of the last attempt.
    pub(super) reason: String,
}

/// What is done with an event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Next {
    Handle,
    /// One such event at a time, so that the next crash has one suspect.
    Isolate,
    Hold,
    GiveUp,
}

impl Failed {
    /// What the former owner has said.
    pub(super) fn inherited(attempts: u32, reason: String) -> Self {
        Self { attempts, crashes: if reason == CRASHED { attempts } else { 0 }, reason }
    }

    /// A process that did not start because of such a crash may have been mended, so it holds nothing.
    pub(super) fn next(&self, policy: FailurePolicy, has_crashed_lately: bool) -> Next {
        let is_over =
            policy.attempts_max.map_or(self.crashes >= CRASHES_MAX, |max| self.attempts >= max.get());
        match self.reason.as_str() {
            CRASHED if is_over && policy.attempts_max.is_some() && policy.then == GivenUp::Park => {
                Next::GiveUp
            }
            CRASHED if is_over && has_crashed_lately => Next::Hold,
            _ if self.is_suspect() => Next::Isolate,
            _ => Next::Handle,
        }
    }

    /// What the guard of a canary learns when the handler has answered or the event is given up: the crashes just before,
    /// which no run could report, and the first failure. Retries may be of an event that is older than the canary, and
    /// `inherited` attempts were those of another instance.
    pub(super) fn tally(&self, has_succeeded: Option<bool>, inherited: impl FnOnce() -> u32) -> EventTally {
        let crashes =
            if self.reason == CRASHED { self.crashes.saturating_sub(inherited()).into() } else { 0 };
        let failures = crashes + u64::from(has_succeeded == Some(false) && self.attempts == 0);
        EventTally { attempts: failures + u64::from(has_succeeded == Some(true)), failures }
    }

    fn is_suspect(&self) -> bool {
        self.crashes > 0 || self.reason == SUSPECTED
    }
}

/// Records a crash during which these events were handled. It counts for the only one, or else for earlier suspects.
pub(super) fn blame(events: &mut [Failed]) {
    let is_alone = events.len() == 1;
    for event in events {
        let counts = is_alone || event.is_suspect();
        event.attempts = event.attempts.saturating_add(counts.into());
        event.crashes = event.crashes.saturating_add(counts.into());
        if counts { CRASHED } else { SUSPECTED }.clone_into(&mut event.reason);
    }
}

#[cfg(test)]
mod tests {
    use std::num::NonZeroU32;

    use rand::rngs::StdRng;
    use rand::{RngExt as _, SeedableRng as _};

    use super::*;

    #[test]
    fn a_canary_answers_for_its_own_crashes_and_first_failures() {
        let crashed = Failed::inherited(3, CRASHED.to_owned());
        let busy = Failed::inherited(3, "busy".to_owned());
        for (failed, answer, inherited, (attempts, failures)) in [
            (&crashed, Some(true), 3, (1, 0)),
            (&crashed, Some(true), 1, (3, 2)),
            (&crashed, None, 0, (3, 3)),
            (&busy, Some(false), 0, (0, 0)),
            (&Failed::default(), Some(false), 0, (1, 1)),
        ] {
            assert_eq!(failed.tally(answer, || inherited), EventTally { attempts, failures });
        }
    }

    #[test]
    fn a_crashing_event_is_stopped_soon_and_its_neighbours_lose_no_attempt() {
        let mut random = StdRng::seed_from_u64(1);
        for _ in 0..500 {
            let then = if random.random() { GivenUp::Park } else { GivenUp::Hold };
            let attempts_max = NonZeroU32::new(random.random_range(0..6));
            let policy = FailurePolicy { attempts_max, then, ..FailurePolicy::default() };
            let (mut bad, mut crashes) = (Failed::default(), 0);
            while [Next::Handle, Next::Isolate].contains(&bad.next(policy, crashes > 0)) {
                let mut running = vec![Failed::default(); random.random_range(0..3)];
                running.push(bad);
                blame(&mut running);
                (bad, crashes) = (running.pop().unwrap(), crashes + 1);
                assert!(
                    running.iter().all(|good| good.attempts == 0 && good.next(policy, true) == Next::Isolate)
                );
                if random.random() {
                    bad = Failed::inherited(bad.attempts, bad.reason);
                }
            }
            let allowed = attempts_max.map_or(CRASHES_MAX, NonZeroU32::get);
            assert!(bad.attempts == allowed && crashes <= allowed + 1, "{policy:?}: {crashes}");
            let is_parked = attempts_max.is_some() && then == GivenUp::Park;
            let expected = if is_parked { [Next::GiveUp; 2] } else { [Next::Hold, Next::Isolate] };
            assert_eq!([true, false].map(|lately| bad.next(policy, lately)), expected);
        }
    }
}

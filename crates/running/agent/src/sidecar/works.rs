//! The calls and events that one run of the program is working on. Pure: takes the time as input.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::crashes::UnderWay;
use super::source::Source;

/// How long a call that has ended without its whole answer may still be what crashes the program. The program may go on
/// after its client has left, and its exit is known later than that it has closed a connection.
const UNFINISHED_FOR: Duration = Duration::from_secs(10);

/// The same for a call that has been answered. The program may crash as it cleans up, and an answer that ends with its
/// connection looks whole even if a crash has cut it.
pub(super) const ANSWERED_FOR: Duration = Duration::from_secs(1);

const ENDED_MAX: usize = 64;

#[derive(Default)]
pub(super) struct Works {
    running: BTreeMap<u64, Work>,
    /// The calls that have ended, by the time until which each counts as under way, and by their IDs.
    ended: BTreeMap<(Instant, u64), (Arc<Source>, Outcome)>,
}

/// A call or an event, until its answer has been read or nobody waits for it.
pub(super) struct Work {
    /// `None` for an event.
    source: Option<Arc<Source>>,
    turn: Turn,
    pub(super) has_doubted: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Turn {
    /// The program is waited for, since this time.
    Program(Instant),
    /// The client's body is waited for.
    Client,
    /// The answer has begun.
    Answering,
}

/// How far the program has got with a call.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Outcome {
    NotSent,
    /// It has no answer, or its client has not read all of it.
    Unfinished,
    /// The program has broken off the answer. A crash does that to every download.
    BrokenOff,
    Answered,
}

// === impl Works ===

impl Works {
    pub(super) fn begin(&mut self, id: u64, source: Option<Arc<Source>>, now: Instant) {
        self.running.insert(id, Work { source, turn: Turn::Program(now), has_doubted: false });
    }

    pub(super) fn pass_turn(&mut self, id: u64, turn: Turn) {
        // A program may answer while it still reads the body.
        if let Some(work) = self.running.get_mut(&id).filter(|work| work.turn != Turn::Answering) {
            work.turn = turn;
        }
    }

    pub(super) fn end(&mut self, id: u64) -> Option<Work> {
        self.running.remove(&id)
    }

    /// Remembers a call that has ended, for as long as it may still crash the program.
    pub(super) fn keep_ended(&mut self, id: u64, work: Work, outcome: Outcome, now: Instant) {
        let Some(source) = work.source else { return };
        let until = match outcome {
            Outcome::NotSent => return,
            Outcome::Unfinished | Outcome::BrokenOff => now + UNFINISHED_FOR,
            Outcome::Answered => now + ANSWERED_FOR,
        };
        self.ended.insert((until, id), (source, outcome));
        if self.ended.len() > ENDED_MAX {
            self.ended.pop_first();
        }
    }

    pub(super) fn is_idle(&self) -> bool {
        self.running.is_empty()
    }

    pub(super) fn running(&mut self) -> impl Iterator<Item = &mut Work> {
        self.running.values_mut()
    }

    pub(super) fn under_way(&self, now: Instant) -> UnderWay {
        let mut under_way = UnderWay::default();
        for work in self.running.values() {
            match (&work.source, work.turn) {
                (None, _) => under_way.has_event = true,
                (Some(source), Turn::Program(_)) => under_way.calls.extend([source.call()]),
                (Some(source), Turn::Client | Turn::Answering) => under_way.lingering.extend([source.call()]),
            }
        }
        for (_, (source, outcome)) in self.ended.range((now, u64::MAX)..) {
            if *outcome == Outcome::Unfinished {
                under_way.calls.insert(source.call());
            } else {
                under_way.lingering.insert(source.call());
            }
        }
        under_way
    }
}

// === impl Work ===

impl Work {
    pub(super) fn is_event(&self) -> bool {
        self.source.is_none()
    }

    /// Since when it has been the program's turn, if that is at least so long.
    pub(super) fn waits_for(&self, time: Duration, now: Instant) -> Option<Instant> {
        match self.turn {
            Turn::Program(since) => (now >= since + time).then_some(since),
            Turn::Client | Turn::Answering => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::restarts::now;

    #[test]
    fn an_unfinished_call_stays_under_way_for_a_while_and_an_event_does_not() {
        let start = now();
        let mut works = Works::default();
        works.begin(1, Some(Arc::new(Source::Function { name: "sort", origin: None })), start);
        works.begin(2, None, start);
        assert!(works.under_way(start).has_event);
        for id in [1, 2] {
            let work = works.end(id).unwrap();
            works.keep_ended(id, work, Outcome::Unfinished, start);
        }
        let soon = works.under_way(start + UNFINISHED_FOR / 2);
        assert_eq!((soon.calls.len(), soon.has_event), (1, false));
        assert!(works.under_way(start + UNFINISHED_FOR).calls.is_empty());
    }

    #[test]
    fn a_call_lingers_while_its_answer_streams_and_for_a_moment_after() {
        let start = now();
        let mut works = Works::default();
        works.begin(1, Some(Arc::new(Source::Function { name: "sort", origin: None })), start);
        works.pass_turn(1, Turn::Answering);
        assert_eq!(works.under_way(start).lingering.len(), 1);
        let work = works.end(1).unwrap();
        works.keep_ended(1, work, Outcome::Answered, start);
        assert_eq!(works.under_way(start + ANSWERED_FOR / 2).lingering.len(), 1);
        assert!(works.under_way(start + ANSWERED_FOR).lingering.is_empty());
    }
}

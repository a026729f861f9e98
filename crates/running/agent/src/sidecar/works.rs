//! The calls and events that one run of the program is working on. Pure: takes the time as input.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::crashes::UnderWay;
use super::source::Source;

/// How long a call that has ended without its whole answer may still be what crashes the program. The program may go on
/// after its client has left, and its exit is known later than that it has closed a connection.
const UNFINISHED_FOR: Duration = Duration::from_secs(10);
const UNFINISHED_MAX: usize = 64;

#[derive(Default)]
pub(super) struct Works {
    running: BTreeMap<u64, Work>,
    /// With the time at which each has ended, the oldest first.
    unfinished: VecDeque<(Arc<Source>, Instant)>,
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

    /// Remembers work that has ended without its whole answer.
    pub(super) fn keep_unfinished(&mut self, work: Work, now: Instant) {
        self.unfinished.extend(work.source.map(|source| (source, now)));
        if self.unfinished.len() > UNFINISHED_MAX {
            self.unfinished.pop_front();
        }
    }

    pub(super) fn is_idle(&self) -> bool {
        self.running.is_empty()
    }

    pub(super) fn running(&mut self) -> impl Iterator<Item = &mut Work> {
        self.running.values_mut()
    }

    pub(super) fn under_way(&self, now: Instant) -> UnderWay {
        let running = self.running.values().filter_map(|work| work.source.as_ref());
        let recent = self.unfinished.iter().filter(|(_, ended)| now < *ended + UNFINISHED_FOR);
        let sources = running.chain(recent.map(|(source, _)| source));
        UnderWay {
            calls: sources.map(|source| source.call()).collect(),
            has_event: self.running.values().any(Work::is_event),
        }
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
            works.keep_unfinished(work, start);
        }
        let soon = works.under_way(start + UNFINISHED_FOR / 2);
        assert_eq!((soon.calls.len(), soon.has_event), (1, false));
        assert!(works.under_way(start + UNFINISHED_FOR).calls.is_empty());
    }
}

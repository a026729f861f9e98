//! One lane: its next events, and how far it has come.

use std::collections::VecDeque;
use std::time::Instant;

use super::due::Due;
use crate::Sequence;

/// A lane with pending work.
#[derive(Debug)]
pub(super) struct LaneState {
    pub(super) phase: Phase,
    pub(super) cursor: Cursor,
    /// The event that is being offered, or was offered last and will be offered again.
    offer: Option<Offer>,
    /// Letters due before the window.
    pub(super) due: Due,
    /// How often offering the current event has failed.
    pub(super) failures: u32,
    /// How many of these attempts may have reached the subscriber.
    pub(super) reached: u32,
    /// Whether the policy holds the lane at the current event.
    pub(super) held: bool,
    /// The next events, in order. The first may be in flight.
    window: VecDeque<Sequence>,
    /// The repository's heads were processed up to here.
    read: Sequence,
    /// The last event that did not fit into the window: to be read again, starting from `read`.
    unread: Option<Sequence>,
}

/// An event being delivered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Offer {
    pub(super) sequence: Sequence,
    /// Whether the event has a letter. Then its turn in the log has passed or will never come.
    pub(super) is_letter: bool,
}

/// What a lane is doing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Phase {
    Idle,
    /// Waiting for its turn.
    Queued,
    InFlight,
    /// Reading events again, from a log that is known to reach at least this far.
    Loading {
        through: Sequence,
    },
    /// Reading which letters are due.
    LoadingDue,
    Parking,
    /// Removing the letter of a delivered event.
    Settling,
    /// Waiting to retry, with a timer set.
    Waiting(Instant),
}

/// How far a lane has come, and how much of that is durable.
#[derive(Debug, Default)]
pub(super) struct Cursor {
    acknowledged: Sequence,
    /// Events acknowledged but not durable.
    ahead: u32,
    /// How many of these the write in progress covers.
    writing: Option<u32>,
    /// A write failed, and a timer is set for the retry.
    waiting: bool,
}

// === impl LaneState ===

impl LaneState {
    /// Creates a lane that ignores heads up to and including `read`.
    pub(super) fn new(read: Sequence) -> Self {
        Self {
            phase: Phase::Idle,
            cursor: Cursor::default(),
            offer: None,
            due: Due::default(),
            failures: 0,
            reached: 0,
            held: false,
            window: VecDeque::new(),
            read,
            unread: None,
        }
    }

    /// Adds the next event of the lane, or remembers that there is one if the window is full.
    pub(super) fn push(&mut self, sequence: Sequence, window_max: usize) {
        if self.unread.is_some() || self.window.len() >= window_max {
            self.unread = Some(sequence);
        } else if sequence > self.read {
            self.window.push_back(sequence);
            self.read = sequence;
        }
    }

    /// Adds events that were read again: `heads` follow `read` and are complete up to `through`. Events after `unread`
    /// are left to the scan that will find them.
    pub(super) fn refill(
        &mut self,
        heads: impl Iterator<Item = (Sequence, bool)>,
        through: Sequence,
        window_max: usize,
    ) {
        let Some(unread) = self.unread else { return };
        for (sequence, wanted) in heads {
            if sequence > unread {
                break;
            }
            if wanted && self.window.len() >= window_max {
                return; // still unread
            }
            if wanted {
                self.window.push_back(sequence);
            }
            self.read = sequence;
        }
        self.read = self.read.max(through.min(unread));
        if self.read == unread {
            self.unread = None;
        }
    }

    /// What comes next: due letters first, then the next event of the log.
    pub(super) fn next(&self) -> Option<Offer> {
        let due = self.due.first().map(|sequence| Offer { sequence, is_letter: true });
        due.or_else(|| self.window.front().map(|sequence| Offer { sequence: *sequence, is_letter: false }))
    }

    /// The event to offer now. A different event than before starts without failures.
    pub(super) fn offer(&mut self) -> Option<Offer> {
        let next = self.next();
        if next != self.offer {
            self.forget_offer();
        }
        self.offer = next;
        next
    }

    /// The events after the one in flight that may be sent with it: none while a letter is due or an attempt has failed.
    pub(super) fn following(&self) -> impl Iterator<Item = Sequence> {
        let is_plain =
            self.offer.is_some_and(|offer| !offer.is_letter) && self.due.is_empty() && self.failures == 0;
        self.window.iter().copied().skip(1).filter(move |_| is_plain && self.phase == Phase::InFlight)
    }

    /// Makes the following event the one in flight, if it is `sequence`: the one before it is acknowledged.
    pub(super) fn move_on_to(&mut self, sequence: Sequence) -> bool {
        let Some(Offer { sequence: passed, is_letter: false }) = self.offer else { return false };
        if self.phase != Phase::InFlight || self.window.get(1) != Some(&sequence) {
            return false;
        }
        self.cursor.acknowledge(passed);
        self.advance();
        self.offer = Some(Offer { sequence, is_letter: false });
        true
    }

    /// The event that was offered last, if it has this sequence.
    pub(super) fn offered(&self, sequence: Sequence) -> Option<Offer> {
        self.offer.filter(|offer| offer.sequence == sequence)
    }

    /// Finishes the event that was offered.
    pub(super) fn advance(&mut self) {
        match self.offer {
            Some(Offer { is_letter: true, .. }) => self.due.advance(),
            Some(Offer { is_letter: false, .. }) => drop(self.window.pop_front()),
            None => {}
        }
        self.forget_offer();
    }

    fn forget_offer(&mut self) {
        self.offer = None;
        (self.failures, self.reached, self.held) = (0, 0, false);
    }

    /// The range to read again, if that is the next step: after the first, through the second.
    pub(super) fn to_load(&self) -> Option<(Sequence, Sequence)> {
        let unread = self.unread.filter(|_| self.window.is_empty())?;
        Some((self.read, unread))
    }

    /// Every event up to and including this one was delivered; `None` if the lane has no undelivered events.
    pub(super) fn done_through(&self) -> Option<Sequence> {
        let unread = self.unread.map(|_| self.read);
        self.window.front().copied().map(Sequence::previous).or(unread)
    }

    pub(super) fn is_finished(&self) -> bool {
        self.done_through().is_none()
            && self.due.is_empty()
            && self.cursor.is_durable()
            && self.phase == Phase::Idle
    }

    pub(super) fn held(&self) -> usize {
        self.window.len() + self.due.held()
    }
}

// === impl Cursor ===

impl Cursor {
    pub(super) fn acknowledge(&mut self, sequence: Sequence) {
        self.acknowledged = sequence;
        self.ahead = self.ahead.saturating_add(1);
    }

    /// The event was parked, which made the cursor durable up to it.
    pub(super) fn park(&mut self, sequence: Sequence) {
        self.acknowledged = sequence;
        self.ahead = 0;
        self.writing = self.writing.map(|_| 0);
    }

    /// The cursor to write now, if there is one and no write is in progress.
    pub(super) fn write(&mut self) -> Option<Sequence> {
        if self.writing.is_some() || self.waiting || self.ahead == 0 {
            return None;
        }
        self.writing = Some(self.ahead);
        Some(self.acknowledged)
    }

    pub(super) fn written(&mut self) {
        let covered = self.writing.take().unwrap_or_default();
        self.ahead = self.ahead.saturating_sub(covered);
    }

    /// Whether the caller has to set a timer now.
    pub(super) fn write_failed(&mut self) -> bool {
        self.writing = None;
        !std::mem::replace(&mut self.waiting, true)
    }

    pub(super) fn may_write_again(&mut self) {
        self.waiting = false;
    }

    pub(super) fn ahead(&self) -> u32 {
        self.ahead
    }

    pub(super) fn is_writing(&self) -> bool {
        self.writing.is_some()
    }

    fn is_durable(&self) -> bool {
        self.ahead == 0 && self.writing.is_none()
    }
}

//! Decides whether a log or the inbox of a plugin instance went back in time.
//!
//! Each side keeps the evidence against the other. The inbox remembers the events that it has seen, which the log must
//! still have. It also counts the batches that it stores, and the log keeps that number, the *receipt*, before it moves
//! a cursor past them.

use crate::{History, Sequence};

/// Timelines that an inbox remembers per log. If the log goes back further, some of the lost events are not recognised.
pub const SPANS_MAX: usize = 1_024;

/// What an inbox knows of one log.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Status {
    pub receipt: u64,
    /// The events that the instance has received, caused, or read the result of.
    pub seen: History,
    /// The highest sequence in the inbox. Not in `seen` if the event came without its timeline.
    pub newest: Sequence,
    /// A recovery has begun and not finished.
    pub is_recovering: bool,
}

/// What the comparison of a [`Status`] with the log means for the inbox.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Finding {
    /// The inbox counts on from here.
    pub receipt: u64,
    /// What the log has now.
    pub history: History,
    /// The log went back: it no longer has the inbox's events after this one.
    pub lost_after: Option<Sequence>,
    /// The instance's state may differ from the registry.
    pub must_recover: bool,
}

// === impl Status ===

impl Status {
    /// Compares it with the log's history, read after the status, and with the log's receipt for the instance.
    pub fn compare(&self, history: &History, receipt: u64) -> Finding {
        let head = history.head();
        let beyond_head = (self.newest > head).then_some(head);
        let lost_after = history.lost_after(&self.seen).into_iter().chain(beyond_head).min();
        let must_recover = self.is_recovering || lost_after.is_some() || self.receipt < receipt;
        // Every copy from before a recovery, or from before the first comparison, is behind from now on.
        let receipt = self.receipt.max(receipt).saturating_add(must_recover.into()).max(1);
        Finding { receipt, history: history.through(head, SPANS_MAX), lost_after, must_recover }
    }
}

#[cfg(test)]
mod tests {
    use rand::prelude::*;

    use super::*;
    use crate::LogId;

    #[test]
    fn every_copy_of_an_inbox_that_lacks_a_batch_must_recover_and_no_restart() {
        for seed in 0..500 {
            let mut rng = SmallRng::seed_from_u64(seed);
            // An inbox is its receipt and the batches that it has.
            let (mut inbox, mut copies) = ((0, Vec::new()), Vec::new());
            let (mut kept, mut delivered) = (0, Vec::new());
            for batch in 0..30 {
                copies.push(inbox.clone());
                let is_restored = rng.random_bool(0.3);
                if is_restored {
                    inbox = copies.choose(&mut rng).unwrap().clone();
                }
                let finding =
                    Status { receipt: inbox.0, ..Status::default() }.compare(&History::default(), kept);
                assert!(finding.must_recover || inbox.1 == delivered, "seed {seed}");
                assert!(is_restored || !finding.must_recover, "seed {seed}");
                let stores = rng.random_bool(0.7);
                delivered.extend(stores.then_some(batch));
                kept = finding.receipt + u64::from(stores);
                inbox = (kept, delivered.clone());
            }
        }
    }

    #[test]
    fn events_without_a_timeline_are_lost_if_they_are_beyond_the_log() {
        let history = History::of_log(LogId::UNNAMED, &[], Sequence::new(5));
        let compare =
            |newest| Status { newest: Sequence::new(newest), ..Status::default() }.compare(&history, 0);
        assert!(!compare(5).must_recover);
        assert_eq!(compare(6).lost_after, Some(Sequence::new(5)));
    }
}

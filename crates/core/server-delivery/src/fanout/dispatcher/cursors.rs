//! Writes the cursors of plugins that subscribe, a few times a second and all together.
//!
//! One write for each event and subscriber would cost the catalog more than the pushes do. By the time of the write, the
//! low-water mark has usually passed all of a subscriber's cursors, and is written in their place.

use std::time::Duration;

use gossamer_events::delivery::Input;
use gossamer_events::{EventLog, Lane, Sequence};
use tokio::time::Instant;

use super::{Dispatcher, Stopping};
use crate::fanout::destinations::Destinations;
use crate::fanout::job::JobResult;
use crate::fanout::transport::Transport;

/// How long a cursor waits. After a crash of the core, an inbox recognises the events of this time when they come again.
const DELAY: Duration = Duration::from_millis(200);

impl<L: EventLog, D: Destinations, T: Transport> Dispatcher<L, D, T> {
    /// Writes the cursor now or later, as the delivery core has asked.
    pub(super) fn commit(&mut self, lane: Lane, cursor: Sequence) {
        let subscribes =
            lane.subscriber.plugin().is_some_and(|plugin| self.current.subscribed(&plugin).is_some());
        if !subscribes || self.stopping != Stopping::No || self.core.needs_cursor(&lane) {
            return self.commit_now(lane, cursor);
        }
        self.cursors.entry(lane.subscriber.clone()).or_default().insert(lane, cursor);
        self.cursors_due.get_or_insert_with(|| Instant::now() + DELAY);
    }

    /// Writes the lane's delayed cursor if the lane is busy, and would soon wait for it.
    pub(super) fn hurry_cursor(&mut self, lane: &Lane) {
        if self.core.needs_cursor(lane)
            && let Some(cursor) = self.cursors.get_mut(&lane.subscriber).and_then(|own| own.remove(lane))
        {
            self.commit_now(lane.clone(), cursor);
        }
    }

    pub(super) fn commit_delayed(&mut self) {
        self.cursors_due = None;
        for (subscriber, cursors) in std::mem::take(&mut self.cursors) {
            let low = self.core.passed(&subscriber).low();
            let mut covered = Vec::new();
            for (lane, cursor) in cursors {
                if cursor <= low { covered.push(lane) } else { self.commit_now(lane, cursor) }
            }
            if !covered.is_empty() {
                let broken_off = JobResult::Covered {
                    subscriber: subscriber.clone(),
                    lanes: covered.clone(),
                    is_written: false,
                };
                self.send(broken_off, self.context.clone().cover(subscriber, low, covered));
            }
        }
    }

    pub(super) fn covered(&mut self, lanes: Vec<Lane>, is_written: bool) {
        for lane in lanes {
            self.enqueue(if is_written { Input::Committed { lane } } else { Input::CommitFailed { lane } });
        }
    }

    fn commit_now(&mut self, lane: Lane, cursor: Sequence) {
        let broken_off = Input::CommitFailed { lane: lane.clone() };
        self.send(JobResult::Input(broken_off), self.context.clone().commit(lane, cursor));
    }
}

//! Writes the cursors of plugins that subscribe, a few times a second and all together.
//!
//! One write for each event and subscriber would cost the catalog more than the pushes do. By the time of the write, the
//! low-water mark has usually passed all of a subscriber's cursors, and is written in their place.

use std::time::Duration;

use futures::future::join_all;
use gossamer_events::delivery::Input;
use gossamer_events::{EventLog, Lane, Sequence};
use tokio::time::Instant;

use super::Dispatcher;
use crate::fanout::destinations::Destinations;
use crate::fanout::job::JobResult;
use crate::fanout::transport::Transport;

/// How long a cursor waits. After a crash of the core, an inbox recognises the events of this time when they come again.
const DELAY: Duration = Duration::from_millis(200);

impl<L: EventLog, D: Destinations, T: Transport> Dispatcher<L, D, T> {
    /// Writes the cursor, now or later. A lane does not wait for a cursor that is written later.
    pub(super) fn commit(&mut self, lane: Lane, cursor: Sequence) {
        let subscribes =
            lane.subscriber.plugin().is_some_and(|plugin| self.current.subscribed(&plugin).is_some());
        if !subscribes {
            let broken_off = Input::CommitFailed { lane: lane.clone() };
            return self.send(JobResult::Input(broken_off), self.context.clone().commit(lane, cursor));
        }
        self.cursors.entry(lane.subscriber.clone()).or_default().insert(lane.clone(), cursor);
        if !self.is_writing_cursors {
            self.cursors_due.get_or_insert_with(|| Instant::now() + DELAY);
        }
        self.enqueue(Input::Committed { lane });
    }

    pub(super) fn commit_delayed(&mut self) {
        self.cursors_due = None;
        self.is_writing_cursors = true;
        let writing = self.write_cursors();
        self.send(JobResult::CursorsWritten, async {
            writing.await;
            JobResult::CursorsWritten
        });
    }

    /// A write that fails is not repeated: the delivery core writes the low-water mark until that succeeds.
    pub(super) fn write_cursors(&mut self) -> impl Future<Output = ()> + Send + use<L, D, T> {
        let mut marks = Vec::new();
        let mut lanes = Vec::new();
        for (subscriber, cursors) in std::mem::take(&mut self.cursors) {
            let low = self.core.passed(&subscriber).low();
            marks.push(self.context.clone().commit_low(subscriber, low));
            for (lane, cursor) in cursors.into_iter().filter(|(_, cursor)| *cursor > low) {
                lanes.push(self.context.clone().commit(lane, cursor));
            }
        }
        async { drop(tokio::join!(join_all(marks), join_all(lanes))) }
    }

    pub(super) fn cursors_written(&mut self) {
        self.is_writing_cursors = false;
        self.cursors_due = (!self.cursors.is_empty()).then(|| Instant::now() + DELAY);
    }
}

//! Reads an event from the log once, however many subscribers get it at about the same time.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use gossamer_events::delivery::Failure;
use gossamer_events::{Event, Sequence, Summary, TimelineId};
use tokio::sync::OnceCell;

/// About a second of a busy registry. A subscriber that lags further reads for itself.
const EVENTS_MAX: usize = 512;

/// A larger manifest is not kept, so that all of them take at most 8 MiB.
const PAYLOAD_BYTES_MAX: usize = 16 << 10;

/// An event with all that is sent with it.
#[derive(Clone, Debug)]
pub(super) struct Prepared {
    pub(super) event: Arc<Event>,
    pub(super) timeline: TimelineId,
    pub(super) summary: Arc<Summary>,
}

/// The newest events that were read.
#[derive(Default)]
pub(super) struct Recent(Mutex<BTreeMap<Sequence, Arc<OnceCell<Prepared>>>>);

impl Recent {
    /// The event with this sequence. Awaits `reading` unless another caller has read the event, or is reading it.
    pub(super) async fn get(
        &self,
        sequence: Sequence,
        reading: impl Future<Output = Result<Prepared, Failure>>,
    ) -> Result<Prepared, Failure> {
        let cell = self.cell(sequence);
        let prepared = cell.get_or_try_init(|| reading).await?.clone();
        if prepared.event.payload.len() > PAYLOAD_BYTES_MAX {
            self.lock().remove(&sequence);
        }
        Ok(prepared)
    }

    fn cell(&self, sequence: Sequence) -> Arc<OnceCell<Prepared>> {
        let mut cells = self.lock();
        let cell = Arc::clone(cells.entry(sequence).or_default());
        if cells.len() > EVENTS_MAX {
            cells.pop_first();
        }
        cell
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<Sequence, Arc<OnceCell<Prepared>>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

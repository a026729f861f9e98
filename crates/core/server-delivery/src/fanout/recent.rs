//! Reads an event from the log once, however many subscribers get it at about the same time.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use gossamer_events::delivery::Failure;
use gossamer_events::{Event, Sequence, Summary, TimelineId};
use tokio::sync::{OnceCell, Semaphore, SemaphorePermit};

/// About a second of a busy registry. A subscriber that lags further reads for itself.
const EVENTS_MAX: usize = 512;

/// A larger manifest is not kept, so that all of them take at most 8 MiB.
const PAYLOAD_BYTES_MAX: usize = 16 << 10;

/// The runs that read several events at once. Each read takes a thread, and users need those too.
const READING_AHEAD_MAX: usize = 2;

/// An event with all that is sent with it.
#[derive(Clone, Debug)]
pub(super) struct Prepared {
    pub(super) event: Arc<Event>,
    pub(super) timeline: TimelineId,
    pub(super) summary: Arc<Summary>,
}

/// The newest events that were read.
pub(super) struct Recent {
    events: Mutex<BTreeMap<Sequence, Arc<OnceCell<Prepared>>>>,
    reading_ahead: Semaphore,
}

impl Default for Recent {
    fn default() -> Self {
        Self { events: Mutex::default(), reading_ahead: Semaphore::new(READING_AHEAD_MAX) }
    }
}

impl Recent {
    /// Leave to read several events at once, after one with a manifest of this size. What is read in vain is not lost
    /// if it is small enough to be kept here.
    pub(super) fn read_ahead(&self, payload_bytes: usize) -> Option<SemaphorePermit<'_>> {
        self.reading_ahead.try_acquire().ok().filter(|_| payload_bytes <= PAYLOAD_BYTES_MAX)
    }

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
        self.events.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

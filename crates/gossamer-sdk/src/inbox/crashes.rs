//! Notes which events are being handled, so that the next run knows them if this one crashes.
//!
//! The file has a slot for each running handler. It is never synced: it need only outlast the process, and a commit would
//! double the cost of an event.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::panic::AssertUnwindSafe;
use std::path::Path;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use gossamer_events::{LogId, Position, Sequence};
use metrics::counter;
use rusqlite::Connection;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;
use tracing::warn;

use super::{Inbox, failed, table};

/// The ID of the log, and the sequence in big-endian order. That is zero in a free slot.
const SLOT_BYTES: usize = 24;

/// What a run leaves in the file that has counted its crash itself. No event has this position.
const COUNTED: Position = Position { log: LogId::UNNAMED, sequence: Sequence::new(u64::MAX) };

/// How long after a crash an event is held. Every further attempt may fail the requests of others.
const HOLD: Duration = Duration::from_secs(60 * 60);

/// How long one suspect keeps the others waiting, and how long those keep their lanes meanwhile.
const ISOLATED_MAX: Duration = Duration::from_secs(60);
const QUEUED_MAX: Duration = Duration::from_secs(1);

/// For how long after a crash other events let the suspects go first.
const SUSPECTS_FIRST: Duration = Duration::from_secs(10);

#[derive(Debug, Default)]
pub(super) struct Crashes {
    state: Mutex<State>,
    isolation: AssertUnwindSafe<tokio::sync::Mutex<()>>,
    /// Cancelled once whatever handles the events is gone.
    pub(super) aborted: CancellationToken,
}

#[derive(Debug, Default)]
struct State {
    file: Option<File>,
    slots: Vec<Option<Position>>,
    /// When this run began, if the last has crashed.
    restarted: Option<Instant>,
    has_crashed: bool,
}

/// An event whose handler runs.
pub(super) struct Slot<'a> {
    crashes: &'a Crashes,
    index: usize,
}

impl Crashes {
    pub(super) fn begin(&self, event: Position) -> Slot<'_> {
        let mut state = self.lock();
        let index = state.slots.iter().position(Option::is_none).unwrap_or(state.slots.len());
        state.set(index, Some(event));
        Slot { crashes: self, index }
    }

    pub(super) fn is_recent(&self) -> bool {
        self.lock().restarted.is_some_and(|at| at.elapsed() < HOLD)
    }

    /// A crash by a further event would count against the suspect that runs beside it.
    pub(super) async fn after_suspects(&self) {
        if self.lock().restarted.is_some_and(|at| at.elapsed() < SUSPECTS_FIRST) {
            drop(timeout(QUEUED_MAX, self.isolation.lock()).await);
        }
    }

    /// Runs `handling` while no other suspect is handled. None if its turn has not come.
    pub(super) async fn isolated<T>(&self, handling: impl Future<Output = T>) -> Option<T> {
        let turn = timeout(QUEUED_MAX, self.isolation.lock()).await.ok()?;
        let keeping = async move {
            sleep(ISOLATED_MAX).await;
            drop(turn);
            std::future::pending().await
        };
        tokio::select! {
            answer = handling => Some(answer),
            never = keeping => never,
        }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    fn set(&mut self, index: usize, event: Option<Position>) {
        match self.slots.get_mut(index) {
            Some(slot) => *slot = event,
            None => self.slots.push(event),
        }
        let Position { log, sequence } =
            event.unwrap_or(Position { log: LogId::UNNAMED, sequence: Sequence::ZERO });
        let bytes = [log.as_bytes().as_slice(), &sequence.get().to_be_bytes()].concat();
        // On a full disk a crash goes uncounted, which is no reason to handle nothing.
        drop(self.file.as_ref().map(|file| file.write_all_at(&bytes, (index * SLOT_BYTES) as u64)));
    }
}

impl Drop for Slot<'_> {
    fn drop(&mut self) {
        self.crashes.lock().set(self.index, None);
    }
}

impl Inbox {
    /// Counts the crash of the last run, if that ended during an event, and returns whether it did.
    pub(crate) async fn watch_crashes(&self, path: &Path) -> bool {
        let (file, events) = match open(path) {
            Ok(opened) => opened,
            Err(error) => {
                warn!(%error, path = %path.display(), "Cannot note which events are handled, so crashes are not counted");
                return false;
            }
        };
        let restarted = (!events.is_empty()).then(Instant::now);
        *self.crashes.lock() = State { file: Some(file), restarted, ..State::default() };
        self.count_crash(events).await;
        restarted.is_some()
    }

    /// Ends the running handlers and counts a crash for their events, since the program behind them is gone.
    pub(crate) async fn abort(&self) {
        let events: Vec<_> = {
            let mut state = self.crashes.lock();
            let slots = state.slots.clone();
            for (index, slot) in slots.iter().enumerate() {
                state.set(index, slot.map(|_| COUNTED));
            }
            (state.file, state.has_crashed) = (None, slots.iter().any(Option::is_some));
            slots.into_iter().flatten().collect()
        };
        self.crashes.aborted.cancel();
        self.count_crash(events).await;
    }

    /// Whether this run was ended at once while an event was handled.
    #[doc(hidden)]
    pub fn has_crashed(&self) -> bool {
        self.crashes.lock().has_crashed
    }

    async fn count_crash(&self, mut events: Vec<Position>) {
        events.retain(|event| *event != COUNTED);
        if events.is_empty() {
            return;
        }
        counter!("gossamer_inbox_crashes_total").increment(1);
        let sequences: Vec<_> = events.iter().map(|event| event.sequence.get()).collect();
        warn!(?sequences, "The plugin crashed while it handled these events");
        let count = move |c: &Connection| {
            let mut all =
                events.iter().map(|event| table::failed(c, *event)).collect::<Result<Vec<_>, _>>()?;
            failed::blame(&mut all);
            events.into_iter().zip(&all).try_for_each(|(event, failed)| table::note_failed(c, event, failed))
        };
        if let Err(error) = self.database.write(count).await {
            warn!(error = &error as &dyn std::error::Error, "Cannot count a crash");
        }
    }
}

/// The emptied file, and the events that it had.
fn open(path: &Path) -> io::Result<(File, Vec<Position>)> {
    let mut file = File::options().read(true).write(true).create(true).truncate(false).open(path)?;
    let mut bytes = Vec::new();
    io::Read::read_to_end(&mut file, &mut bytes)?;
    file.set_len(0)?;
    let events = bytes.as_chunks::<SLOT_BYTES>().0.iter().filter_map(|slot| {
        let sequence = Sequence::new(u64::from_be_bytes(*slot.last_chunk()?));
        (sequence != Sequence::ZERO)
            .then_some(Position { log: LogId::from_bytes(*slot.first_chunk()?), sequence })
    });
    Ok((file, events.collect()))
}

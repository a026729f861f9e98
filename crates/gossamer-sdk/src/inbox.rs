//! The inbox: events are acknowledged once they are on disk here, and handled in order per repository.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use gossamer_events::{Event, EventId, LogId, Position, owner_key};
use gossamer_oci::{Digest, RepositoryName};
use gossamer_wire::backlog::split_attempts;
use gossamer_wire::batch::Verdict;
use gossamer_wire::handshake::split_timeline;
use metrics::{counter, gauge};
use rusqlite::Connection;
use tokio::sync::{Notify, broadcast, mpsc};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tracing::error;

use crate::database::{Commit, Database, DatabaseError};
use crate::{Effect, seen};

mod attempts;
mod backlog;
mod crashes;
mod failed;
mod lanes;
mod migrations;
mod owned;
mod prefetched;
mod recovery;
mod report;
mod resuming;
mod schedule;
mod table;

pub(crate) use backlog::Reporter;
use failed::Failed;
pub(crate) use lanes::{Failures, Handler, Lanes, Report};
pub use owned::Tenure;
use recovery::Handshakes;

#[cfg(test)]
mod tests;

/// Events that may wait to be handled. Beyond this number the core keeps them in its log.
const PENDING_MAX: u64 = 100_000;

/// Wake-ups queued for the lanes. When the queue is full, deliveries wait.
const ARRIVALS_MAX: usize = 1024;

/// Handled sequences that a slow waiter may fall behind before it reads the table again.
const SETTLED_MAX: usize = 1024;

/// How often a caller that waits for an event checks that it is still delivered here.
const OWNER_LOOK_EVERY: Duration = Duration::from_millis(250);

/// How soon an instance learns that it owns a repository, once something has happened there for the first time.
const OWNED_WITHIN: Duration = Duration::from_secs(2);

/// The inbox of one plugin process. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Inbox {
    database: Database,
    arrivals: mpsc::Sender<RepositoryName>,
    settled: broadcast::Sender<(Position, table::Outcome)>,
    pending: Arc<AtomicU64>,
    storing: TaskTracker,
    handshakes: Arc<Handshakes>,
    attempts: Arc<Mutex<attempts::Attempts>>,
    crashes: Arc<crashes::Crashes>,
    dropped: Arc<resuming::Dropped>,
    prefetched: Arc<prefetched::Prefetched>,
    /// Notified when the receipt or the pending events may have changed.
    changed: Arc<Notify>,
    has_stored: Arc<AtomicBool>,
    /// Cancelled once a core has ended its handshake with this run, or none has in time.
    resumed: CancellationToken,
    is_ephemeral: bool,
}

/// An event of a batch, decoded and in its original bytes.
pub(crate) struct Incoming {
    pub(crate) position: Position,
    pub(crate) repository: RepositoryName,
    pub(crate) fence: u64,
    pub(crate) encoded: Bytes,
    /// Encoded; empty if the core has sent none.
    pub(crate) summary: Bytes,
}

/// An event whose outcome and effect are not committed yet.
struct Handled {
    position: Position,
    outcome: table::Outcome,
    effect: Effect,
}

/// Repositories with new events, for the lanes to take.
pub(crate) type Arrivals = mpsc::Receiver<RepositoryName>;

/// Why an event was not accepted. It was not stored.
#[derive(Debug, thiserror::Error)]
pub enum EnqueueError {
    #[error("{PENDING_MAX} events are waiting already")]
    Full,
    #[error("cannot write to the inbox")]
    Database(#[from] DatabaseError),
}

/// Why waiting for an event ended without success.
#[derive(Debug, thiserror::Error)]
pub enum WaitError {
    #[error("event {0} was not handled in time")]
    TimedOut(Position),
    /// It had no effect and is now a dead letter on the core.
    #[error("the handler gave up on event {0}")]
    GivenUp(Position),
    #[error("cannot read the inbox")]
    Database(#[from] DatabaseError),
}

// === impl Incoming ===

impl Incoming {
    /// None if this instance does not own the repository under that fence.
    fn store(
        &self,
        connection: &Connection,
        handshakes: &Handshakes,
        dropped: &resuming::Dropped,
    ) -> rusqlite::Result<Option<table::Stored>> {
        let Self { position, repository, fence, encoded, summary } = self;
        if !owned::is_owned(connection, position.log, owner_key(repository), *fence)? {
            return Ok(None);
        }
        let (event, timeline) = split_timeline(encoded).unwrap_or((encoded, None));
        if let Some(timeline) = timeline {
            // The core has had its handshake with another run, which a restored instance can be mistaken for.
            if !handshakes.is_confirmed(position.log) {
                return Ok(None);
            }
            seen::add(connection, position.log, EventId::new(timeline, position.sequence).into())?;
        }
        let (event, attempted) = split_attempts(event).unwrap_or((event, Vec::new()));
        // The summary is no part of the fingerprint: it changes with the core, and with what other plugins declare.
        let with_summary = [&summary[..], encoded].concat().into();
        let stored = table::insert(connection, *position, repository, &Digest::sha256(event), &with_summary)?;
        dropped.restore(connection, *position)?;
        for one in attempted {
            table::note_failed(connection, *position, &Failed::inherited(one.attempts, one.reason))?;
        }
        Ok(Some(stored))
    }
}

// === impl Inbox ===

impl Inbox {
    /// Creates the inbox's tables if they do not exist, and finds the events that are left to handle.
    pub(crate) async fn open(database: Database) -> Result<(Self, Arrivals), DatabaseError> {
        database.write(table::create).await?;
        let pending = database.read(table::count_pending).await?;
        let (arrivals, arrived) = mpsc::channel(ARRIVALS_MAX);
        let (settled, _) = broadcast::channel(SETTLED_MAX);
        let inbox = Self {
            database,
            arrivals,
            settled,
            pending: Arc::new(AtomicU64::new(pending)),
            storing: TaskTracker::new(),
            handshakes: Arc::new(Handshakes::new()),
            attempts: Arc::default(),
            crashes: Arc::default(),
            dropped: Arc::default(),
            prefetched: Arc::default(),
            changed: Arc::default(),
            has_stored: Arc::new(AtomicBool::new(pending > 0)),
            resumed: CancellationToken::new(),
            is_ephemeral: false,
        };
        inbox.note_change();
        Ok((inbox, arrived))
    }

    /// Stores an event. `Ok` means that it is on disk, from this or an earlier delivery.
    ///
    /// An event is identified by its log and its sequence in that log, because cores with separate catalogs use the
    /// same numbers. `encoded` is the event as received. It distinguishes a second delivery from another event at the
    /// same position, which a core may send after its log was restored from a backup.
    ///
    /// Runs to completion even if the caller goes away, as happens when the delivering core dies: an event that is
    /// stored, but not reported to the lanes, would wait for the next start.
    pub(crate) async fn enqueue(
        &self,
        log: LogId,
        event: &Event,
        encoded: Bytes,
    ) -> Result<(), EnqueueError> {
        if self.pending.load(Ordering::Relaxed) >= PENDING_MAX {
            return Err(EnqueueError::Full);
        }
        let position = Position { log, sequence: event.sequence };
        let storing = self.clone().store(position, event.repository.clone(), encoded);
        self.storing.spawn(storing).await.unwrap_or(Err(DatabaseError::Closed.into()))
    }

    /// Stores those events of a batch whose repositories this instance owns. Returns one verdict per event, in order,
    /// and the receipt.
    pub(crate) async fn enqueue_batch(
        &self,
        batch: Vec<Incoming>,
    ) -> Result<(Vec<Verdict>, u64), EnqueueError> {
        if self.pending.load(Ordering::Relaxed) >= PENDING_MAX {
            return Err(EnqueueError::Full);
        }
        let storing = self.storing.spawn(self.clone().store_batch(batch)).await;
        Ok(storing.unwrap_or(Err(DatabaseError::Closed))?)
    }

    async fn store_batch(self, batch: Vec<Incoming>) -> Result<(Vec<Verdict>, u64), DatabaseError> {
        let repositories: Vec<_> = batch.iter().map(|one| one.repository.clone()).collect();
        let handshakes = Arc::clone(&self.handshakes);
        let dropped = Arc::clone(&self.dropped);
        let database = self.database.clone();
        let store = move |c: &Connection| {
            let stored =
                batch.iter().map(|one| one.store(c, &handshakes, &dropped)).collect::<Result<Vec<_>, _>>()?;
            // A batch comes from one core, and so from one log.
            let counted = batch.first().filter(|_| stored.iter().any(Option::is_some));
            let receipt = counted.map_or(Ok(0), |one| recovery::count_batch(c, one.position.log))?;
            let mut lanes: Vec<_> = batch.iter().map(|one| &one.repository).collect();
            lanes.dedup();
            Ok((stored, receipt, prefetched::Events::read(c, database.version(), &lanes)?))
        };
        let (stored, receipt, prefetched) = self.database.write(store).await?;
        self.prefetched.set(prefetched);
        if stored.iter().any(Option::is_some) {
            // A core sends events only after its handshake.
            self.resumed.cancel();
        }
        let mut verdicts = Vec::with_capacity(stored.len());
        for (stored, repository) in stored.into_iter().zip(repositories) {
            verdicts.push(if stored.is_some() { Verdict::Stored } else { Verdict::Disowned });
            match stored {
                None | Some(table::Stored::Known) => continue,
                Some(table::Stored::Replaced) => {}
                Some(table::Stored::New) => {
                    self.pending.fetch_add(1, Ordering::Relaxed);
                }
            }
            counter!("gossamer_inbox_events_total").increment(1);
            self.arrivals.send(repository).await.ok();
        }
        self.has_stored.store(true, Ordering::Relaxed);
        self.note_change();
        Ok((verdicts, receipt))
    }

    async fn store(
        self,
        position: Position,
        repository: RepositoryName,
        encoded: Bytes,
    ) -> Result<(), EnqueueError> {
        let fingerprint = Digest::sha256(&encoded);
        let lane = repository.clone();
        let store = move |c: &_| table::insert(c, position, &lane, &fingerprint, &encoded);
        match self.database.write(store).await? {
            table::Stored::Known => return Ok(()),
            table::Stored::Replaced => {}
            table::Stored::New => {
                self.pending.fetch_add(1, Ordering::Relaxed);
            }
        }
        counter!("gossamer_inbox_events_total").increment(1);
        self.note_change();
        // A closed channel means that the lanes have stopped; the event is handled at the next start.
        self.arrivals.send(repository).await.ok();
        Ok(())
    }

    /// Waits until this event has been handled here, for at most `within`.
    ///
    /// An event that another instance of the plugin handles never arrives here. An event that the handler gave up is an
    /// error.
    pub async fn handled(&self, event: Position, within: Duration) -> Result<(), WaitError> {
        let waiting = tokio::time::timeout(within, self.wait_for(event));
        waiting.await.map_err(|_| WaitError::TimedOut(event))?
    }

    /// Like [`handled`](Self::handled), for an event in `repository` that another instance may handle. Returns false as
    /// soon as it is known that another instance does.
    pub async fn handled_here(
        &self,
        repository: &RepositoryName,
        event: Position,
        within: Duration,
    ) -> Result<bool, WaitError> {
        let began = Instant::now();
        while began.elapsed() < within {
            match self.handled(event, OWNER_LOOK_EVERY).await {
                Ok(()) => return Ok(true),
                Err(WaitError::TimedOut(_)) => {}
                Err(error) => return Err(error),
            }
            if began.elapsed() >= OWNED_WITHIN && !self.owns(repository).await? {
                return Ok(false);
            }
        }
        Err(WaitError::TimedOut(event))
    }

    async fn wait_for(&self, event: Position) -> Result<(), WaitError> {
        let mut settled = self.settled.subscribe();
        loop {
            if let Some(outcome) = self.database.read(move |c| table::outcome(c, event)).await? {
                return wait_result(event, outcome);
            }
            loop {
                match settled.recv().await {
                    Ok((position, outcome)) if position == event => return wait_result(event, outcome),
                    Ok(_) => {}
                    Err(broadcast::error::RecvError::Lagged(_)) => break, // it may have been among those: check
                    Err(broadcast::error::RecvError::Closed) => return Err(DatabaseError::Closed.into()),
                }
            }
        }
    }

    /// Repositories with unhandled events from the last run.
    async fn waiting(&self) -> Result<Vec<RepositoryName>, DatabaseError> {
        self.database.read(table::waiting).await
    }

    /// The oldest unhandled events of a repository, at most `limit`.
    async fn next(
        &self,
        repository: &RepositoryName,
        limit: usize,
    ) -> Result<Vec<table::Pending>, DatabaseError> {
        if let Some(only) = self.prefetched.of_lane(repository, self.database.version()) {
            return Ok(vec![only]);
        }
        let repository = repository.clone();
        self.database.read(move |c| table::next(c, &repository, limit)).await
    }

    /// Commits effects together with the outcomes of their events, unless a recovery has begun since those were read.
    async fn settle(
        &self,
        mut group: Vec<Handled>,
        recoveries: u64,
        commit: Commit,
    ) -> Result<(), DatabaseError> {
        if group.is_empty() {
            return Ok(());
        }
        let after = group.iter_mut().map(|one| (one.position, one.outcome, one.effect.take_committed()));
        let after: Vec<_> = after.collect();
        let handshakes = Arc::clone(&self.handshakes);
        let settle = move |c: &_| {
            if handshakes.recoveries() != recoveries {
                return Ok(false);
            }
            for Handled { position, outcome, effect } in group {
                effect.apply(c)?;
                table::settle(c, position, outcome)?;
            }
            Ok(true)
        };
        if !self.database.write_when(commit, settle).await? {
            return Ok(());
        }
        for (event, outcome, committed) in after {
            if let Some(committed) = committed
                && catch_unwind(AssertUnwindSafe(committed)).is_err()
            {
                error!(%event, "The callback of a committed effect panicked");
            }
            self.pending.fetch_sub(1, Ordering::Relaxed);
            counter!("gossamer_inbox_handled_total").increment(1);
            self.note_change();
            self.settled.send((event, outcome)).ok(); // there may be no waiter
        }
        Ok(())
    }

    pub(crate) fn note_change(&self) {
        self.changed.notify_one();
        let pending = u32::try_from(self.pending.load(Ordering::Relaxed)).unwrap_or(u32::MAX);
        gauge!("gossamer_inbox_pending_events").set(f64::from(pending));
    }
}

fn wait_result(event: Position, outcome: table::Outcome) -> Result<(), WaitError> {
    match outcome {
        table::Outcome::Handled => Ok(()),
        table::Outcome::GivenUp => Err(WaitError::GivenUp(event)),
    }
}

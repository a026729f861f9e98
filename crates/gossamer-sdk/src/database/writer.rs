//! The one thread that writes: it takes all waiting work, commits it as one group, then answers every caller.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use rusqlite::{Connection, TransactionBehavior};
use tokio::sync::{mpsc, oneshot};
use tokio::time::timeout;
use tracing::error;

use super::{AnyValue, AnyWork, DatabaseError};

/// Work that may queue for the writer. When the queue is full, callers wait, which puts back-pressure on the cores that
/// send events.
const QUEUE_MAX: usize = 1024;

/// Units of work per commit. One fsync for this many is cheap enough; more would only delay the first ones.
const GROUP_MAX: usize = 256;

/// How long deferred work waits for other work. A busy core sends a subscriber's events more often than that.
const DEFERRED_MAX: Duration = Duration::from_millis(50);

/// The queue of the writer thread, which stops when this is dropped or closed.
#[derive(Debug)]
pub(super) struct Writer {
    commands: mpsc::Sender<Command>,
    state: Arc<State>,
}

/// What the thread shares with its callers.
#[derive(Default)]
struct State {
    /// The work that goes first in the next group.
    deferred: Mutex<Vec<Submitted>>,
    /// How many units of work have begun.
    begun: AtomicU64,
}

enum Command {
    Work(Submitted),
    CommitDeferred,
    Close(oneshot::Sender<()>),
}

/// A unit of work in a group: it is run, then told how the commit went.
struct Submitted {
    work: Option<AnyWork>,
    value: Option<AnyValue>,
    reply: oneshot::Sender<Result<AnyValue, DatabaseError>>,
}

// === impl Writer ===

impl Writer {
    pub(super) fn start(connection: Connection) -> Self {
        let (commands, inbound) = mpsc::channel(QUEUE_MAX);
        let state = Arc::<State>::default();
        let shared = Arc::clone(&state);
        std::thread::spawn(move || write_until_closed(connection, inbound, &shared));
        Self { commands, state }
    }

    pub(super) fn begun(&self) -> u64 {
        self.state.begun.load(Ordering::SeqCst)
    }

    /// Like [`Self::run`], but waits a moment for other work, whose commit it then shares.
    pub(super) async fn run_deferred(&self, work: AnyWork) -> Result<AnyValue, DatabaseError> {
        let (reply, mut answer) = oneshot::channel();
        self.state.deferred().push(Submitted { work: Some(work), value: None, reply });
        if let Ok(answer) = timeout(DEFERRED_MAX, &mut answer).await {
            return answer.map_err(|_| DatabaseError::Closed)?;
        }
        self.commands.send(Command::CommitDeferred).await.ok(); // the wait below notices a thread that has stopped
        tokio::select! {
            biased;
            answer = answer => answer.map_err(|_| DatabaseError::Closed)?,
            () = self.commands.closed() => Err(DatabaseError::Closed),
        }
    }

    /// Returns when the work is on disk.
    pub(super) async fn run(&self, work: AnyWork) -> Result<AnyValue, DatabaseError> {
        let (reply, answer) = oneshot::channel();
        let submitted = Submitted { work: Some(work), value: None, reply };
        self.commands.send(Command::Work(submitted)).await.map_err(|_| DatabaseError::Closed)?;
        answer.await.map_err(|_| DatabaseError::Closed)?
    }

    pub(super) async fn close(&self) {
        let (done, closed) = oneshot::channel();
        if self.commands.send(Command::Close(done)).await.is_ok() {
            closed.await.ok(); // a dropped sender means that the thread has stopped, as requested
        }
    }
}

// === impl State ===

impl State {
    fn deferred(&self) -> std::sync::MutexGuard<'_, Vec<Submitted>> {
        self.deferred.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl std::fmt::Debug for State {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("State").finish_non_exhaustive()
    }
}

// === the thread ===

fn write_until_closed(mut connection: Connection, mut commands: mpsc::Receiver<Command>, state: &State) {
    while let Some(command) = commands.blocking_recv() {
        let mut group = Vec::new();
        let mut closing = None;
        let mut next = Some(command);
        while let Some(command) = next {
            match command {
                Command::Work(work) => group.push(work),
                Command::CommitDeferred => {}
                Command::Close(done) => closing = Some(done),
            }
            let full = group.len() >= GROUP_MAX || closing.is_some();
            next = if full { None } else { commands.try_recv().ok() };
        }
        // Only now, or a `CommitDeferred` that was just taken could be for work that is not in the group.
        group.splice(0..0, std::mem::take(&mut *state.deferred()));
        commit(&mut connection, group, &state.begun);
        if let Some(done) = closing {
            drop(commands);
            if let Err((_, error)) = connection.close() {
                error!(%error, "Closing the database failed");
            }
            done.send(()).ok(); // the caller may have stopped waiting
            return;
        }
    }
}

/// Runs the group in one transaction, each unit in its own savepoint, and settles all of it.
fn commit(connection: &mut Connection, group: Vec<Submitted>, begun: &AtomicU64) {
    if group.is_empty() {
        return;
    }
    let mut done = Vec::with_capacity(group.len());
    let committed = run(connection, group, &mut done, begun).map_err(Arc::new);
    for (work, outcome) in done {
        let outcome = match (&committed, outcome) {
            (_, Err(refused)) => Err(refused),
            (Ok(()), Ok(())) => Ok(()),
            (Err(error), Ok(())) => Err(DatabaseError::Commit(Arc::clone(error))),
        };
        work.settle(outcome);
    }
}

type Done = Vec<(Submitted, Result<(), DatabaseError>)>;

fn run(
    connection: &mut Connection,
    group: Vec<Submitted>,
    done: &mut Done,
    begun: &AtomicU64,
) -> rusqlite::Result<()> {
    let mut group = group.into_iter();
    let started = connection.transaction_with_behavior(TransactionBehavior::Immediate);
    let mut transaction = match started {
        Ok(transaction) => transaction,
        Err(error) => {
            done.extend(group.map(|work| (work, Ok(())))); // settled by the error of the whole group
            return Err(error);
        }
    };
    while let Some(mut work) = group.next() {
        begun.fetch_add(1, Ordering::SeqCst);
        let outcome = match transaction.savepoint() {
            Ok(savepoint) => work.run(&savepoint).and_then(|()| Ok(savepoint.commit()?)),
            Err(error) => Err(error.into()),
        };
        done.push((work, outcome));
        if transaction.is_autocommit() {
            // A full disk rolls back the whole transaction, including earlier work of this group.
            done.extend(group.map(|work| (work, Ok(()))));
            break;
        }
    }
    transaction.commit()
}

// === impl Submitted ===

impl Submitted {
    fn run(&mut self, connection: &Connection) -> Result<(), DatabaseError> {
        let Some(work) = self.work.take() else { return Err(DatabaseError::Closed) };
        match catch_unwind(AssertUnwindSafe(|| work(connection))) {
            Ok(result) => {
                self.value = Some(result?);
                Ok(())
            }
            Err(_) => Err(DatabaseError::Panicked),
        }
    }

    fn settle(self, outcome: Result<(), DatabaseError>) {
        let answer = match (outcome, self.value) {
            (Ok(()), Some(value)) => Ok(value),
            (Ok(()), None) => Err(DatabaseError::Closed),
            (Err(error), _) => Err(error),
        };
        self.reply.send(answer).ok(); // the caller may be gone; the work is done all the same
    }
}

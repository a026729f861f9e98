//! The read-only connections.

use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use crate::catalog::fault::{Corruption, Fault};
use crate::catalog::sql::{Connection, Database};
use crate::outage::Reason;
use crate::{Error, Outage, blocking};

/// The number of connections. Reads are short and mostly from memory, so more connections would only compete for the
/// same CPU cores.
const READERS: usize = 4;

/// How long a thread of the runtime may wait before it hands its other tasks to another thread.
const BRIEF_WAIT: Duration = Duration::from_millis(1);

/// If no connection was returned for this long, the database has stalled.
const STALLED_AFTER: Duration = Duration::from_secs(1);

/// Readers that go on waiting during a stall. Each holds one of the runtime's 512 spare threads, and once those are
/// gone, a thread that waits can hand its tasks to no other.
const STALLED_WAITING_MAX: usize = 128;

/// Several connections, each lent to one reader at a time.
#[derive(Default)]
pub(super) struct Readers {
    pub(super) corruption: Corruption,
    state: Mutex<State>,
    returned: Condvar,
}

#[derive(Default)]
struct State {
    idle: Vec<Box<dyn Database>>,
    waiting: usize,
    /// Counts the connections that were returned, so that a reader can tell a long queue from a stall.
    returns: u64,
    is_stalled: bool,
}

/// A borrowed connection, which is returned on drop.
struct ConnectionGuard<'a> {
    readers: &'a Readers,
    connection: Option<Box<dyn Database>>,
}

// === impl Readers ===

impl Readers {
    pub(super) fn open(connect: impl Fn() -> Result<Box<dyn Database>, Error>) -> Result<Self, Error> {
        let idle = (0..READERS).map(|_| connect()).collect::<Result<_, _>>()?;
        Ok(Self { state: Mutex::new(State { idle, ..State::default() }), ..Self::default() })
    }

    /// Runs `read` on the next free connection.
    pub(super) fn with<T, E: Into<Fault>>(
        &self,
        read: impl FnOnce(&Connection) -> Result<T, E>,
    ) -> Result<T, Error> {
        let guard = self.borrow()?;
        let Some(connection) = &guard.connection else { return Err(Error::Closed) };
        read(&**connection)
            .map_err(|error| error.into().into())
            .inspect_err(|error| self.corruption.note(error))
    }

    fn borrow(&self) -> Result<ConnectionGuard<'_>, Error> {
        let waited =
            self.returned.wait_timeout_while(self.state(), BRIEF_WAIT, |state| state.idle.is_empty());
        let (mut state, _) = waited.unwrap_or_else(PoisonError::into_inner);
        let idle = state.idle.pop();
        drop(state);
        let connection = idle.or_else(|| blocking::in_place(|| self.wait())).ok_or_else(|| {
            Outage::database(Reason::Unresponsive, "too many reads are waiting for a connection")
        })?;
        Ok(ConnectionGuard { readers: self, connection: Some(connection) })
    }

    /// `None` if the database has stalled and too many others wait, too.
    fn wait(&self) -> Option<Box<dyn Database>> {
        let mut state = self.state();
        state.waiting += 1;
        while state.idle.is_empty() && !(state.is_stalled && state.waiting > STALLED_WAITING_MAX) {
            let returns = state.returns;
            let waited = self.returned.wait_timeout(state, STALLED_AFTER);
            let timeout;
            (state, timeout) = waited.unwrap_or_else(PoisonError::into_inner);
            state.is_stalled |= timeout.timed_out() && state.returns == returns;
        }
        state.waiting -= 1;
        state.idle.pop()
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

// === impl ConnectionGuard ===

impl Drop for ConnectionGuard<'_> {
    fn drop(&mut self) {
        if let Some(connection) = self.connection.take() {
            let mut state = self.readers.state();
            state.idle.push(connection);
            state.returns = state.returns.wrapping_add(1);
            state.is_stalled = false;
            drop(state);
            self.readers.returned.notify_one();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use tokio::task::JoinSet;

    use super::*;

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn a_stalled_database_stops_no_other_task_and_most_readers_are_refused() {
        // Without connections, every reader waits as if all were lent and none came back.
        let readers = Arc::new(Readers::default());
        let mut reads = JoinSet::new();
        for _ in 0..600 {
            let readers = Arc::clone(&readers);
            reads.spawn(async move { readers.borrow().is_err_and(|error| error.outage().is_some()) });
        }
        for _ in STALLED_WAITING_MAX..600 {
            assert!(reads.join_next().await.unwrap().unwrap());
        }
        assert_eq!(reads.len(), STALLED_WAITING_MAX);
        // Makes the remaining readers give up, so that the runtime can end.
        readers.state().waiting += STALLED_WAITING_MAX;
        readers.returned.notify_all();
        assert!(reads.join_all().await.into_iter().all(|was_refused| was_refused));
    }
}

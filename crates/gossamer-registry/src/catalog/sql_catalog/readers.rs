//! The read-only connections.

use std::sync::{Condvar, Mutex, PoisonError};

use super::fault::Fault;
use crate::Error;
use crate::catalog::sql::{Connection, Database};

/// The number of connections. Reads are short and mostly from memory, so more connections would only compete for the
/// same CPU cores.
const READERS: usize = 4;

/// Several connections, each lent to one reader at a time.
pub(super) struct Readers {
    idle: Mutex<Vec<Box<dyn Database>>>,
    returned: Condvar,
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
        Ok(Self { idle: Mutex::new(idle), returned: Condvar::new() })
    }

    /// Runs `read` on the next free connection.
    pub(super) fn with<T, E: Into<Fault>>(
        &self,
        read: impl FnOnce(&Connection) -> Result<T, E>,
    ) -> Result<T, Error> {
        let guard = self.borrow();
        let Some(connection) = &guard.connection else { return Err(Error::Closed) };
        read(&**connection).map_err(|error| error.into().into())
    }

    fn borrow(&self) -> ConnectionGuard<'_> {
        let mut idle = self.idle.lock().unwrap_or_else(PoisonError::into_inner);
        loop {
            if let Some(connection) = idle.pop() {
                return ConnectionGuard { readers: self, connection: Some(connection) };
            }
            idle = self.returned.wait(idle).unwrap_or_else(PoisonError::into_inner);
        }
    }
}

// === impl ConnectionGuard ===

impl Drop for ConnectionGuard<'_> {
    fn drop(&mut self) {
        if let Some(connection) = self.connection.take() {
            self.readers.idle.lock().unwrap_or_else(PoisonError::into_inner).push(connection);
            self.readers.returned.notify_one();
        }
    }
}

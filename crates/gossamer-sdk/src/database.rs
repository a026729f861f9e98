//! The plugin's own SQLite file: one writer thread that commits in groups, and a few concurrent readers.

use std::any::Any;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use crate::seen::Unsaved;
use futures::future::BoxFuture;
use gossamer_node::SyncBoxFuture;
use rusqlite::config::DbConfig;
use rusqlite::{Connection, OpenFlags};
use tokio::sync::Semaphore;

use crate::Schema;

mod writer;

#[cfg(test)]
mod tests;

/// Concurrent readers. Reads are short; more readers would only cost memory (each has a page cache).
const READERS_MAX: usize = 4;

/// Page cache per connection, in KiB (SQLite takes it as a negative number): an idle plugin stays small.
const CACHE_KIB: i64 = 1024;

/// The size to which the write-ahead log shrinks after a burst, in bytes.
const JOURNAL_BYTES_MAX: i64 = 16 * 1024 * 1024;

/// How long a statement waits for a lock that another process holds, such as a backup.
const BUSY_TIMEOUT: Duration = Duration::from_secs(5);

/// The database of one plugin process. Cheap to clone; all clones share the one writer.
///
/// It holds the inbox and any tables that the plugin creates, so that an event's effect and the mark that it was
/// handled are one commit. A statement is planned once, whatever is bound to it: to find a prefix by an index, write a
/// range instead of `LIKE ?1`.
#[derive(Clone, Debug)]
pub struct Database {
    shared: Arc<Shared>,
}

#[derive(Debug)]
struct Shared {
    path: PathBuf,
    writer: writer::Writer,
    idle: Mutex<Vec<Connection>>,
    readers: Semaphore,
    seen: Unsaved,
}

/// When a write is committed.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Commit {
    Now,
    /// With the next write, or after a moment without one.
    Deferred,
}

/// Work with a result of any type. Queues and threads know only this, so they are not compiled for each statement.
type AnyWork = Box<dyn FnOnce(&Connection) -> rusqlite::Result<AnyValue> + Send>;
type AnyValue = Box<dyn Any + Send>;

/// Why a database operation failed. Nothing was written unless the variant says otherwise.
#[derive(Clone, Debug, thiserror::Error)]
pub enum DatabaseError {
    /// A statement failed; only this unit of work was rolled back.
    #[error("the database rejected the work")]
    Refused(#[source] Arc<rusqlite::Error>),
    /// The group's commit failed; the write may or may not survive a crash.
    #[error("the database could not commit")]
    Commit(#[source] Arc<rusqlite::Error>),
    /// The work panicked and was rolled back.
    #[error("the work panicked inside the database")]
    Panicked,
    /// The plugin is stopping.
    #[error("the database is closed")]
    Closed,
}

// === impl Database ===

impl Database {
    /// Opens or creates the file. Blocks; meant for start-up.
    pub fn open(path: &Path) -> Result<Self, DatabaseError> {
        let connection = Connection::open(path)?;
        configure(&connection)?;
        connection.pragma_update(None, "journal_mode", "WAL")?;
        connection.pragma_update(None, "synchronous", "FULL")?;
        connection.pragma_update(None, "journal_size_limit", JOURNAL_BYTES_MAX)?;
        let writer = writer::Writer::start(connection);
        let shared = Shared {
            path: path.to_owned(),
            writer,
            idle: Mutex::new(Vec::new()),
            readers: Semaphore::new(READERS_MAX),
            seen: Unsaved::default(),
        };
        Ok(Self { shared: Arc::new(shared) })
    }

    /// Runs the migrations of `schema` that have not run yet: all of them, or none if one fails.
    ///
    /// # Errors
    /// Also if a newer release of the plugin has migrated the tables further.
    pub async fn migrate(&self, schema: Schema) -> Result<(), DatabaseError> {
        self.write(move |connection| schema.migrate(connection)).await
    }

    /// Runs `work` on the writer, in a transaction shared with others. Returns when it is on disk.
    ///
    /// An error rolls back this work alone. `work` must not begin or end transactions itself.
    pub async fn write<T, W>(&self, work: W) -> Result<T, DatabaseError>
    where
        W: FnOnce(&Connection) -> rusqlite::Result<T> + Send + 'static,
        T: Send + 'static,
    {
        self.write_when(Commit::Now, work).await
    }

    pub(crate) async fn write_when<T, W>(&self, commit: Commit, work: W) -> Result<T, DatabaseError>
    where
        W: FnOnce(&Connection) -> rusqlite::Result<T> + Send + 'static,
        T: Send + 'static,
    {
        downcast(self.write_boxed(commit, erase(work)).await)
    }

    /// Counts the writes that have begun. What a committed write has read stays current while this count is unchanged.
    pub(crate) fn version(&self) -> u64 {
        self.shared.writer.begun()
    }

    fn write_boxed(&self, commit: Commit, work: AnyWork) -> BoxFuture<'_, Result<AnyValue, DatabaseError>> {
        Box::pin(async move {
            let seen = self.shared.seen.get();
            let unsaved = seen.clone();
            let work = move |connection: &Connection| {
                unsaved.save(connection)?;
                work(connection)
            };
            let value = match commit {
                Commit::Now => self.shared.writer.run(Box::new(work)).await?,
                Commit::Deferred => self.shared.writer.run_deferred(Box::new(work)).await?,
            };
            self.shared.seen.saved(&seen);
            Ok(value)
        })
    }

    /// What is saved together with the next write.
    pub(crate) fn seen(&self) -> Unsaved {
        self.shared.seen.clone()
    }

    /// Runs `work` on one snapshot of the committed data, concurrently with the writer.
    pub async fn read<T, W>(&self, work: W) -> Result<T, DatabaseError>
    where
        W: FnOnce(&Connection) -> rusqlite::Result<T> + Send + 'static,
        T: Send + 'static,
    {
        downcast(self.read_boxed(erase(work)).await)
    }

    fn read_boxed(&self, work: AnyWork) -> SyncBoxFuture<'_, Result<AnyValue, DatabaseError>> {
        SyncBoxFuture::new(async move {
            let _permit = self.shared.readers.acquire().await.map_err(|_| DatabaseError::Closed)?;
            let shared = Arc::clone(&self.shared);
            let read = move || {
                let connection = shared.lend()?;
                let result = snapshot(&connection, work);
                shared.take_back(connection);
                result
            };
            tokio::task::spawn_blocking(read).await.unwrap_or(Err(DatabaseError::Panicked))
        })
    }

    /// Commits the submitted work and stops the writer. Later work fails with `Closed`.
    pub async fn close(&self) {
        self.shared.readers.close();
        self.shared.writer.close().await;
    }
}

fn erase<T: Send + 'static>(
    work: impl FnOnce(&Connection) -> rusqlite::Result<T> + Send + 'static,
) -> AnyWork {
    Box::new(move |connection| Ok(Box::new(work(connection)?)))
}

/// The result of work that [`erase`] was given. It always has the type `T`; the error only avoids a panic.
fn downcast<T: 'static>(result: Result<AnyValue, DatabaseError>) -> Result<T, DatabaseError> {
    match result?.downcast() {
        Ok(value) => Ok(*value),
        Err(_) => Err(DatabaseError::Panicked),
    }
}

fn snapshot(connection: &Connection, work: AnyWork) -> Result<AnyValue, DatabaseError> {
    let transaction = connection.unchecked_transaction()?;
    Ok(work(&transaction)?)
}

fn configure(connection: &Connection) -> rusqlite::Result<()> {
    connection.busy_timeout(BUSY_TIMEOUT)?;
    // Otherwise SQLite plans many statements anew for each value that is bound, which takes longer than running them.
    connection.set_db_config(DbConfig::SQLITE_DBCONFIG_ENABLE_QPSG, true)?;
    connection.pragma_update(None, "cache_size", -CACHE_KIB)?;
    connection.pragma_update(None, "foreign_keys", true)
}

// === impl Shared ===

impl Shared {
    fn lend(&self) -> Result<Connection, DatabaseError> {
        let idle = self.idle.lock().unwrap_or_else(PoisonError::into_inner).pop();
        if let Some(connection) = idle {
            return Ok(connection);
        }
        let flags = OpenFlags::SQLITE_OPEN_READ_ONLY | OpenFlags::SQLITE_OPEN_NO_MUTEX;
        let connection = Connection::open_with_flags(&self.path, flags)?;
        configure(&connection)?;
        Ok(connection)
    }

    fn take_back(&self, connection: Connection) {
        self.idle.lock().unwrap_or_else(PoisonError::into_inner).push(connection);
    }
}

// === impl DatabaseError ===

impl From<rusqlite::Error> for DatabaseError {
    fn from(error: rusqlite::Error) -> Self {
        Self::Refused(Arc::new(error))
    }
}

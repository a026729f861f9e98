//! The interface between the catalog's statements and a database. Each statement is written once: SQLite and PostgreSQL
//! understand the same text, with parameters `?1`, `?2` …

use std::error::Error as StdError;
use std::sync::Arc;

use gossamer_events::Sequence;

use crate::{Cause, Outage};

mod batch;
mod value;

pub(crate) use batch::{Batch, Queued};
pub(crate) use value::{FromValue, ToValue, Value, ValueRef};

/// One connection. Blocks the thread for as long as the database takes.
pub(crate) trait Database: Send {
    /// Runs a statement; returns the number of changed rows.
    fn run(&self, sql: &str, parameters: &[ValueRef<'_>]) -> Result<usize>;

    /// Passes the rows that a statement returns to `row` until there are no more or it returns `false`.
    fn each(
        &self,
        sql: &str,
        parameters: &[ValueRef<'_>],
        row: &mut dyn FnMut(&dyn Columns) -> Result<bool>,
    ) -> Result<()>;

    /// Runs statements in order within a transaction, and passes each row to `row` with the position of its statement.
    /// After an error, the caller has to roll back.
    fn pipeline(&self, statements: &[Queued], row: &mut OnRow<'_>) -> Result<()> {
        statements.iter().enumerate().try_for_each(|(position, statement)| {
            self.each(statement.sql, &statement.parameters(), &mut |found| {
                row(position, found).map(|()| true)
            })
        })
    }

    /// Begins a writer's transaction: until it ends, there is no other one, in any process. `durable` determines
    /// whether its commit must survive a power cut.
    fn begin(&self, durable: bool) -> Result<()>;

    /// Begins a transaction that only reads, all of one state. It ends with `roll_back`.
    fn begin_reading(&self) -> Result<()>;

    /// Commits a writer's transaction, and notifies listeners that the log has reached `newest`.
    fn commit(&self, newest: Option<Sequence>) -> Result<()>;

    fn roll_back(&self) -> Result<()>;

    /// Whether a transaction is open and can continue.
    fn in_transaction(&self) -> bool;

    /// Frees some space if the disk is full, more with each `attempt`. Returns whether it is worth writing again.
    fn make_room(&self, _attempt: u32) -> bool {
        false
    }

    /// The last call on a writer's connection.
    fn finish(&self) -> Result<()>;

    /// Microseconds since 1970, by the clock shared by all users of the database.
    fn clock(&self) -> Result<i64>;

    /// Inserts rows into a table, each with a value for every column. Generated IDs continue after theirs.
    fn fill(&self, table: &str, columns: &[&str], rows: &[Vec<Value>]) -> Result<()>;

    /// Whether no one else is connected, as far as the database can tell.
    fn is_alone(&self) -> Result<bool>;

    /// Checks that a database server would accept a write, without making one.
    fn check_writable(&self) -> Result<()> {
        Ok(())
    }
}

/// A connection, as seen by the code that contains the statements.
pub(crate) type Connection = dyn Database;

/// The columns of one row.
pub(crate) trait Columns {
    fn named(&self, column: &str) -> Result<ValueRef<'_>>;
    fn at(&self, column: usize) -> Result<ValueRef<'_>>;
    /// The number of columns.
    fn width(&self) -> usize;
}

/// One row.
pub(crate) type Row<'r> = dyn Columns + 'r;

/// Receives the rows of [`Database::pipeline`].
pub(crate) type OnRow<'f> = dyn FnMut(usize, &Row<'_>) -> Result<()> + 'f;

/// A statement and the connection that it runs on.
pub(crate) struct Statement<'c> {
    connection: &'c Connection,
    sql: &'c str,
}

pub(crate) type Result<T> = std::result::Result<T, Error>;

/// Why a statement failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    #[error(transparent)]
    Sqlite(#[from] rusqlite::Error),
    #[error(transparent)]
    Postgres(#[from] tokio_postgres::Error),
    #[error(transparent)]
    Outage(#[from] Outage),
    #[error("the statement returned no row")]
    NoRow,
    /// The catalog contains a value that this program never writes, so something else has written to it.
    #[error("the catalog contains an invalid value")]
    Invalid(#[source] Cause),
}

/// The parameters of a statement, in order.
macro_rules! params {
    () => {
        [] as [&dyn $crate::catalog::sql::ToValue; 0]
    };
    ($($value:expr),+ $(,)?) => {
        [$(&$value as &dyn $crate::catalog::sql::ToValue),+]
    };
}
pub(crate) use params;

/// Types that can be used as the parameters of a statement.
pub(crate) trait Parameters {
    fn with<T>(&self, run: impl FnOnce(&[ValueRef<'_>]) -> T) -> T;
}

/// A result that may have no row.
pub(crate) trait Optional<T> {
    /// `None` if there was no row.
    fn optional(self) -> Result<Option<T>>;
}

// === impl Connection ===

impl Connection {
    /// A statement, which the connection caches as prepared.
    pub(crate) fn prepare_cached<'c>(&'c self, sql: &'c str) -> Result<Statement<'c>> {
        Ok(Statement { connection: self, sql })
    }

    /// Runs a statement that has no parameters.
    pub(crate) fn execute(&self, sql: &str) -> Result<usize> {
        self.run(sql, &[])
    }

    pub(crate) fn query_row<T>(
        &self,
        sql: &str,
        parameters: impl Parameters,
        read: impl FnOnce(&Row<'_>) -> Result<T>,
    ) -> Result<T> {
        self.prepare_cached(sql)?.query_row(parameters, read)
    }

    /// Runs `work` in a transaction that survives a power cut, or rolls it back completely.
    pub(crate) fn transaction<T>(&self, work: impl FnOnce() -> Result<T>) -> Result<T> {
        self.begin(true)?;
        match work() {
            Ok(done) => self.commit(None).map(|()| done),
            Err(error) => {
                // The first failure is the one to report.
                let _failed_too = self.roll_back();
                Err(error)
            }
        }
    }

    /// Runs `work`, whose statements all read the same state.
    pub(crate) fn reading<T>(&self, work: impl FnOnce() -> Result<T>) -> Result<T> {
        self.begin_reading()?;
        let done = work();
        let ended = self.roll_back();
        // The first failure is the one to report.
        done.and_then(|done| ended.map(|()| done))
    }

    /// The single integer that a statement without parameters returns.
    pub(crate) fn integer(&self, sql: &str) -> Result<i64> {
        self.query_row(sql, params![], |row| i64::from_value(row.at(0)?))
    }
}

// === impl Statement ===

impl Statement<'_> {
    pub(crate) fn execute(&self, parameters: impl Parameters) -> Result<usize> {
        parameters.with(|values| self.connection.run(self.sql, values))
    }

    /// The first row.
    ///
    /// # Errors
    /// [`Error::NoRow`].
    pub(crate) fn query_row<T>(
        &self,
        parameters: impl Parameters,
        read: impl FnOnce(&Row<'_>) -> Result<T>,
    ) -> Result<T> {
        let (mut read, mut found) = (Some(read), None);
        self.each(parameters, |row| {
            if let Some(read) = read.take() {
                found = Some(read(row)?);
            }
            Ok(false)
        })?;
        found.ok_or(Error::NoRow)
    }

    pub(crate) fn query_map<T>(
        &self,
        parameters: impl Parameters,
        mut read: impl FnMut(&Row<'_>) -> Result<T>,
    ) -> Result<std::vec::IntoIter<Result<T>>> {
        let mut found = Vec::new();
        self.each(parameters, |row| {
            found.push(Ok(read(row)?));
            Ok(true)
        })?;
        Ok(found.into_iter())
    }

    /// Passes each row to `read` until it returns `false`.
    pub(crate) fn each(
        &self,
        parameters: impl Parameters,
        mut read: impl FnMut(&Row<'_>) -> Result<bool>,
    ) -> Result<()> {
        parameters.with(|values| self.connection.each(self.sql, values, &mut read))
    }

    pub(crate) fn exists(&self, parameters: impl Parameters) -> Result<bool> {
        let mut found = false;
        self.each(parameters, |_| {
            found = true;
            Ok(false)
        })?;
        Ok(found)
    }
}

// === impl Columns ===

impl Row<'_> {
    pub(crate) fn get<T: FromValue>(&self, column: &str) -> Result<T> {
        T::from_value(self.named(column)?)
    }

    pub(crate) fn get_ref(&self, column: &str) -> Result<ValueRef<'_>> {
        self.named(column)
    }
}

// === impl Parameters ===

impl<const N: usize> Parameters for [&dyn ToValue; N] {
    fn with<T>(&self, run: impl FnOnce(&[ValueRef<'_>]) -> T) -> T {
        run(&self.map(ToValue::to_value))
    }
}

impl Parameters for &[ValueRef<'_>] {
    fn with<T>(&self, run: impl FnOnce(&[ValueRef<'_>]) -> T) -> T {
        run(self)
    }
}

impl<const N: usize> Parameters for [ValueRef<'_>; N] {
    fn with<T>(&self, run: impl FnOnce(&[ValueRef<'_>]) -> T) -> T {
        run(self)
    }
}

impl<const N: usize> Parameters for [&str; N] {
    fn with<T>(&self, run: impl FnOnce(&[ValueRef<'_>]) -> T) -> T {
        run(&self.map(ValueRef::Text))
    }
}

impl<const N: usize> Parameters for [i64; N] {
    fn with<T>(&self, run: impl FnOnce(&[ValueRef<'_>]) -> T) -> T {
        run(&self.map(ValueRef::Integer))
    }
}

impl Parameters for [String; 1] {
    fn with<T>(&self, run: impl FnOnce(&[ValueRef<'_>]) -> T) -> T {
        run(&self.each_ref().map(|text| ValueRef::Text(text)))
    }
}

// === impl Optional ===

impl<T> Optional<T> for Result<T> {
    fn optional(self) -> Result<Option<T>> {
        match self {
            Ok(value) => Ok(Some(value)),
            Err(Error::NoRow) => Ok(None),
            Err(error) => Err(error),
        }
    }
}

// === impl Error ===

impl From<Error> for crate::Error {
    fn from(error: Error) -> Self {
        Arc::new(error).shared()
    }
}

impl Error {
    pub(crate) fn invalid(error: impl Into<Box<dyn StdError + Send + Sync>>) -> Self {
        Self::Invalid(error.into())
    }

    /// Converts to the registry's error. One failure may affect several changes.
    pub(crate) fn shared(self: &Arc<Self>) -> crate::Error {
        use rusqlite::ErrorCode;
        use tokio_postgres::error::SqlState;
        match &**self {
            Self::Outage(outage) => outage.clone().into(),
            Self::Sqlite(error) if error.sqlite_error_code() == Some(ErrorCode::DiskFull) => {
                crate::Error::StorageFull
            }
            // The index of the journal cannot grow.
            Self::Sqlite(rusqlite::Error::SqliteFailure(error, _))
                if error.extended_code.get() == rusqlite::ffi::SQLITE_IOERR_SHMSIZE =>
            {
                crate::Error::StorageFull
            }
            Self::Sqlite(error) if error.sqlite_error_code() == Some(ErrorCode::ReadOnly) => {
                crate::Error::ReadOnly
            }
            Self::Sqlite(error) if error.sqlite_error_code() == Some(ErrorCode::DatabaseBusy) => {
                crate::Error::Busy
            }
            Self::Postgres(error) if error.code() == Some(&SqlState::DISK_FULL) => crate::Error::StorageFull,
            // A short statement takes this long only if it waits for the writers' lock.
            Self::Postgres(error)
                if matches!(
                    error.code(),
                    Some(&SqlState::QUERY_CANCELED | &SqlState::LOCK_NOT_AVAILABLE)
                ) =>
            {
                crate::Error::Busy
            }
            Self::Postgres(error) if error.code() == Some(&SqlState::READ_ONLY_SQL_TRANSACTION) => {
                crate::Error::ReadOnly
            }
            Self::Sqlite(_) | Self::Postgres(_) | Self::NoRow | Self::Invalid(_) => {
                crate::Error::Catalog(Box::new(self.clone()))
            }
        }
    }

    pub(crate) fn is_corruption(&self) -> bool {
        use rusqlite::ErrorCode::{DatabaseCorrupt, NotADatabase};
        use tokio_postgres::error::SqlState;
        match self {
            Self::Sqlite(error) => matches!(error.sqlite_error_code(), Some(DatabaseCorrupt | NotADatabase)),
            Self::Postgres(error) => {
                matches!(error.code(), Some(&SqlState::DATA_CORRUPTED | &SqlState::INDEX_CORRUPTED))
            }
            Self::Outage(_) | Self::NoRow | Self::Invalid(_) => false,
        }
    }
}

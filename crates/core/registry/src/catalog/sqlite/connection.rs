//! One connection to the SQLite file.

use std::cell::Cell;
use std::path::Path;
use std::thread;
use std::time::Duration;

use gossamer_events::Sequence;
use rusqlite::config::DbConfig;
use rusqlite::types::{Assign, ValueRef as Stored};
use rusqlite::{OpenFlags, Row, Rows, ToSql, params_from_iter};
use time::OffsetDateTime;

use crate::catalog::column::microseconds;
use crate::catalog::sql::{Columns, Database, Error, Result, ToValue, Value, ValueRef};
use crate::reserve::Reserve;

/// The number of prepared statements cached per connection; more than exist.
const STATEMENTS_MAX: usize = 256;

/// Page cache per connection, in KiB: the inner pages of all trees of a few hundred thousand artifacts.
const CACHE_KIB: i64 = 8 * 1024;

/// The interval and the number of attempts of a patient connection to get the writers' lock: half a minute in total.
const BUSY_PAUSE: Duration = Duration::from_millis(1);
const BUSY_TRIES: i32 = 30_000;

/// A connection, used by one thread at a time.
pub(in crate::catalog) struct SqliteConnection {
    pub(in crate::catalog) connection: rusqlite::Connection,
    /// Whether each commit is synced, as it is after opening.
    synced: Cell<bool>,
    reserve: Reserve,
}

// === impl SqliteConnection ===

impl SqliteConnection {
    /// Opens a connection and applies the settings that each one needs.
    pub(in crate::catalog) fn open(path: &Path) -> Result<Self> {
        let flags = OpenFlags::SQLITE_OPEN_READ_WRITE
            | OpenFlags::SQLITE_OPEN_CREATE
            | OpenFlags::SQLITE_OPEN_NO_MUTEX; // each connection has one thread at a time
        let connection = rusqlite::Connection::open_with_flags(path, flags)?;
        Self::configure(connection, "WAL", path.parent().unwrap_or(path))
    }

    /// Applies the settings to a connection to a file in `directory`.
    pub(in crate::catalog) fn configure(
        connection: rusqlite::Connection,
        journal_mode: &str,
        directory: &Path,
    ) -> Result<Self> {
        connection.set_prepared_statement_cache_capacity(STATEMENTS_MAX);
        // Otherwise SQLite plans many statements anew for each value that is bound, which takes longer than running them.
        connection.set_db_config(DbConfig::SQLITE_DBCONFIG_ENABLE_QPSG, true)?;
        connection.pragma_update(None, "cache_size", -CACHE_KIB)?;
        connection.execute_batch(&format!(
            "PRAGMA journal_mode = {journal_mode};
             PRAGMA synchronous = FULL;
             PRAGMA foreign_keys = ON;
             PRAGMA busy_timeout = 5000;
             PRAGMA temp_store = MEMORY;",
        ))?;
        Ok(Self { connection, synced: Cell::new(true), reserve: Reserve::of(directory) })
    }

    /// Moves the journal into the database, so that the next commit reuses its space. If that fails, the journal grows.
    fn checkpoint(&self) {
        drop(self.connection.execute_batch("PRAGMA wal_checkpoint(PASSIVE)"));
    }

    /// Waits for other writers until there is a gap between two of them, however short.
    pub(in crate::catalog) fn patient(mut self) -> Result<Self> {
        self.connection.busy_handler(Some(|tries| {
            thread::sleep(BUSY_PAUSE);
            tries < BUSY_TRIES
        }))?;
        Ok(self)
    }

    /// Refuses writes from now on.
    pub(in crate::catalog) fn read_only(self) -> Result<Self> {
        self.connection.execute_batch("PRAGMA query_only = ON")?;
        Ok(self)
    }
}

impl Database for SqliteConnection {
    fn run(&self, sql: &str, parameters: &[ValueRef<'_>]) -> Result<usize> {
        Ok(self.connection.prepare_cached(sql)?.execute(params_from_iter(parameters))?)
    }

    fn each(
        &self,
        sql: &str,
        parameters: &[ValueRef<'_>],
        row: &mut dyn FnMut(&dyn Columns) -> Result<bool>,
    ) -> Result<()> {
        let mut statement = self.connection.prepare_cached(sql)?;
        let mut rows: Rows<'_> = statement.query(params_from_iter(parameters))?;
        while let Some(found) = rows.next()? {
            if !row(found)? {
                break;
            }
        }
        Ok(())
    }

    fn begin(&self, durable: bool) -> Result<()> {
        if self.synced.get() != durable {
            let mode = if durable { "FULL" } else { "NORMAL" };
            self.connection.execute_batch(&format!("PRAGMA synchronous = {mode}"))?;
            self.synced.set(durable);
        }
        Ok(self.connection.execute_batch("BEGIN IMMEDIATE")?)
    }

    fn begin_reading(&self) -> Result<()> {
        Ok(self.connection.execute_batch("BEGIN DEFERRED")?)
    }

    fn commit(&self, _newest: Option<Sequence>) -> Result<()> {
        self.connection.execute_batch("COMMIT")?;
        if self.reserve.is_short() {
            self.checkpoint();
        }
        Ok(())
    }

    fn make_room(&self, attempt: u32) -> bool {
        if !self.reserve.is_full() {
            return false;
        }
        let is_released = self.reserve.release(attempt);
        self.checkpoint();
        is_released || attempt == 0
    }

    fn roll_back(&self) -> Result<()> {
        Ok(self.connection.execute_batch("ROLLBACK")?)
    }

    fn in_transaction(&self) -> bool {
        !self.connection.is_autocommit()
    }

    fn finish(&self) -> Result<()> {
        Ok(self.connection.execute_batch("PRAGMA wal_checkpoint(TRUNCATE)")?)
    }

    fn clock(&self) -> Result<i64> {
        Ok(microseconds(OffsetDateTime::now_utc()))
    }

    fn fill(&self, table: &str, columns: &[&str], rows: &[Vec<Value>]) -> Result<()> {
        let places: Vec<_> = (1..=columns.len()).map(|place| format!("?{place}")).collect();
        let sql = format!("INSERT INTO {table} ({}) VALUES ({})", columns.join(", "), places.join(", "));
        let mut insert = self.connection.prepare_cached(&sql)?;
        for row in rows {
            insert.execute(params_from_iter(row.iter().map(ToValue::to_value)))?;
        }
        Ok(())
    }

    /// The lock on the directory determines who uses the file.
    fn is_alone(&self) -> Result<bool> {
        Ok(true)
    }
}

// === impl Columns ===

impl Columns for Row<'_> {
    fn named(&self, column: &str) -> Result<ValueRef<'_>> {
        value(self.get_ref(column)?)
    }

    fn at(&self, column: usize) -> Result<ValueRef<'_>> {
        value(self.get_ref(column)?)
    }

    fn width(&self) -> usize {
        self.as_ref().column_count()
    }
}

fn value(stored: Stored<'_>) -> Result<ValueRef<'_>> {
    match stored {
        Stored::Null => Ok(ValueRef::Null),
        Stored::Integer(value) => Ok(ValueRef::Integer(value)),
        Stored::Text(bytes) => Ok(ValueRef::Text(std::str::from_utf8(bytes).map_err(Error::invalid)?)),
        Stored::Blob(bytes) => Ok(ValueRef::Blob(bytes)),
        Stored::Real(_) => Err(Error::invalid("a column contains a fraction")),
    }
}

// === impl ToSql ===

impl ToSql for ValueRef<'_> {
    fn to_sql(&self, assign: Assign) -> rusqlite::Result<()> {
        let stored = match self {
            Self::Null => Stored::Null,
            Self::Integer(value) => Stored::Integer(*value),
            Self::Text(text) => Stored::Text(text.as_bytes()),
            Self::Blob(bytes) => Stored::Blob(bytes),
        };
        stored.to_sql(assign)
    }
}

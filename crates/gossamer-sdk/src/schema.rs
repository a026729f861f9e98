//! Versions of a plugin's tables, and the migrations between them.

use gossamer_disk::Format;
use rusqlite::{Connection, OptionalExtension as _, ffi, params};

/// SQLite's own `user_version` is one number for the whole file, and is left to the plugin.
const VERSIONS: &str = "
    CREATE TABLE IF NOT EXISTS gossamer_schemas (
        name    TEXT PRIMARY KEY,
        version INTEGER NOT NULL
    ) STRICT, WITHOUT ROWID;
";

/// Tables that change together, defined by their migrations. The version of a schema is the number of its migrations.
///
/// Only append to the list. If a release of the plugin created its tables without a schema, the first migration runs on
/// those, too, so write it with `IF NOT EXISTS`.
#[derive(Clone, Copy, Debug)]
pub struct Schema {
    name: &'static str,
    migrations: &'static [Migration],
}

/// The change from one version of a [`Schema`] to the next. It must not begin or end transactions.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub enum Migration {
    /// One or more statements.
    Sql(&'static str),
    Code(fn(&Connection) -> rusqlite::Result<()>),
}

// === impl Schema ===

impl Schema {
    /// The version is stored under `name`, which must never change. Names that begin with `sdk.` are taken.
    pub const fn new(name: &'static str, migrations: &'static [Migration]) -> Self {
        Self { name, migrations }
    }

    /// Like [`Database::migrate`](crate::Database::migrate), as a part of other work.
    pub fn migrate(self, connection: &Connection) -> rusqlite::Result<()> {
        connection.execute_batch("SAVEPOINT migration")?;
        match self.run_missing(connection) {
            Ok(()) => connection.execute_batch("RELEASE migration"),
            Err(error) => {
                // This fails if SQLite has rolled back already, as it does on a full disk.
                drop(connection.execute_batch("ROLLBACK TO migration; RELEASE migration"));
                Err(error)
            }
        }
    }

    fn run_missing(self, connection: &Connection) -> rusqlite::Result<()> {
        let Self { name, migrations } = self;
        connection.execute_batch(VERSIONS)?;
        let select = "SELECT version FROM gossamer_schemas WHERE name = ?1";
        let found: u32 = connection.query_row(select, [name], |row| row.get(0)).optional()?.unwrap_or(0);
        let format = Format::new(name, u32::try_from(migrations.len()).unwrap_or(u32::MAX));
        format.check(Some(found)).map_err(|newer| {
            let message = format!("the schema {newer}");
            rusqlite::Error::SqliteFailure(ffi::Error::new(ffi::SQLITE_SCHEMA), Some(message))
        })?;
        for (version, migration) in (1_u32..).zip(migrations).filter(|(version, _)| *version > found) {
            match migration {
                Migration::Sql(statements) => connection.execute_batch(statements),
                Migration::Code(run) => run(connection),
            }
            .inspect_err(|error| tracing::error!(schema = name, version, %error, "A migration failed"))?;
            connection.execute("REPLACE INTO gossamer_schemas VALUES (?1, ?2)", params![name, version])?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests;

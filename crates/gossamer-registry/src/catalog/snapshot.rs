//! Copies a catalog of either database, as it was at one instant, into a SQLite file.
//!
//! Writers do not wait for it, and the catalog is only read: it may be that of an older program that still runs.

use std::path::Path;

use super::sql::{self, Connection, Database, FromValue, params};
use super::sqlite::{connect, migrate};
use super::{postgres, rows};
use crate::{Config, Error};

/// PostgreSQL's first schema is SQLite's fourth, and every later migration is one for both.
const SQLITE_AHEAD: i64 = 3;
const _: () = assert!(migrate::KNOWN == postgres::KNOWN + SQLITE_AHEAD);

/// Creates the snapshot at `path`, in the current version. Reports the rows that are done and their total.
pub(crate) fn create(
    config: &Config,
    path: &Path,
    progress: impl FnMut(u64, u64),
) -> Result<Box<dyn Database>, Error> {
    let (source, found, known) =
        super::open_to_move(&config.catalog_file(), config.postgres.as_ref(), false)?;
    if found == 0 {
        return Err(Error::Catalog("the database has no catalog: no core has run with it".into()));
    } else if found > known {
        return Err(Error::CatalogVersion { found, known });
    }
    let version = if config.postgres.is_some() { found + SQLITE_AHEAD } else { found };
    let mut snapshot = connect(path)?;
    migrate::migrate_to(&mut snapshot.connection, version)?;
    copy(&*source, &snapshot, progress)?;
    migrate::migrate(&mut snapshot.connection)?;
    Ok(Box::new(snapshot))
}

fn copy(from: &Connection, to: &Connection, mut progress: impl FnMut(u64, u64)) -> sql::Result<()> {
    let tables =
        names(to, "SELECT name FROM sqlite_master WHERE type = 'table' AND name NOT LIKE 'sqlite_%'")?;
    from.begin_reading()?;
    from.execute("SAVEPOINT snapshot")?;
    let counts = tables.iter().map(|table| from.integer(&format!("SELECT count(*) FROM {table}")));
    let (mut done, total) = (0, counts.sum::<sql::Result<i64>>()?.unsigned_abs());
    // The tables are copied in any order.
    to.execute("PRAGMA foreign_keys = OFF")?;
    to.transaction(|| {
        tables.iter().try_for_each(|table| {
            let columns = names(to, &format!("SELECT name FROM pragma_table_info('{table}')"))?;
            // The key of the log's single row has another name in PostgreSQL. SQLite fills it in.
            let columns: Vec<_> = columns.iter().map(String::as_str).filter(|name| *name != "only").collect();
            to.execute(&format!("DELETE FROM {table}"))?;
            rows::copy_table((from, to), table, &columns, |rows| {
                done += rows as u64;
                progress(done, total);
            })
        })
    })?;
    // Fails if the connection was replaced meanwhile, after which the rows would be of different instants.
    from.execute("RELEASE SAVEPOINT snapshot")?;
    from.roll_back()
}

fn names(connection: &Connection, sql: &str) -> sql::Result<Vec<String>> {
    connection.prepare_cached(sql)?.query_map(params![], |row| String::from_value(row.at(0)?))?.collect()
}

//! Copies a catalog of either database, as it was at one instant, into a SQLite file.
//!
//! Writers do not wait for it, and the catalog is only read: it may be that of an older program that still runs.

use std::io;
use std::path::Path;

use rusqlite::OpenFlags;
use url::Url;

use super::sql::{self, Connection, Database, FromValue, params};
use super::sqlite::{SqliteConnection, migrate};
use super::unnamed::Unnamed;
use super::{postgres, rows};
use crate::{Config, Error};

/// PostgreSQL's first schema is SQLite's fourth, and every later migration is one for both.
const SQLITE_AHEAD: i64 = 3;
const _: () = assert!(migrate::KNOWN == postgres::KNOWN + SQLITE_AHEAD);

/// Creates the snapshot in `file`, in the current version. Reports the rows that are done and their total.
pub(crate) fn create(
    config: &Config,
    file: Unnamed,
    progress: impl FnMut(u64, u64),
) -> Result<Box<dyn Database>, Error> {
    let (source, version) = open_source(config)?;
    let mut snapshot = file.connect()?;
    migrate::migrate_to(&snapshot, version)?;
    copy(&*source, &snapshot, progress)?;
    migrate::migrate(&mut snapshot)?;
    Ok(Box::new(snapshot))
}

/// Opens a stored snapshot where it is, in its own version. Writes nothing, so it works on a full disk.
pub(crate) fn open_in_place(path: &Path) -> Result<Box<dyn Database>, Error> {
    let url = Url::from_file_path(path.canonicalize()?)
        .map_err(|()| io::Error::from(io::ErrorKind::InvalidInput))?;
    let flags = OpenFlags::SQLITE_OPEN_READ_ONLY | OpenFlags::SQLITE_OPEN_URI;
    let connection = rusqlite::Connection::open_with_flags(format!("{url}?immutable=1"), flags)
        .map_err(sql::Error::from)?;
    let found = migrate::version(&connection)?;
    if found > migrate::KNOWN {
        return Err(Error::CatalogVersion { found, known: migrate::KNOWN });
    }
    Ok(Box::new(SqliteConnection::configure(connection, "OFF", path.parent().unwrap_or(path))?))
}

/// What identifies a registry: the id of its log, which every release has, and which moves and restores keep.
pub(crate) fn registry_id(catalog: &Connection) -> sql::Result<String> {
    catalog.query_row("SELECT id FROM log", params![], |row| row.get("id"))
}

/// The catalog of a registry, and the version that it would have in SQLite.
pub(crate) fn open_source(config: &Config) -> Result<(Box<dyn Database>, i64), Error> {
    let (source, found, known) =
        super::open_to_move(&config.catalog_file(), config.postgres.as_ref(), false)?;
    if found == 0 {
        return Err(Error::Catalog("the database has no catalog: no core has run with it".into()));
    } else if found > known {
        return Err(Error::CatalogVersion { found, known });
    }
    let version = if config.postgres.is_some() { found + SQLITE_AHEAD } else { found };
    Ok((source, version))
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

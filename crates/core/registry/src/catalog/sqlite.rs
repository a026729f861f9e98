//! The database of a core with a catalog of its own: one SQLite file.

use std::path::Path;

use super::fault::Fault;
use crate::Error;

pub(super) mod checkpoint;
mod connection;
pub(super) mod migrate;
mod statistics;

pub(super) use connection::SqliteConnection;

pub(super) fn connect(path: &Path) -> Result<SqliteConnection, Error> {
    SqliteConnection::open(path).map_err(|error| Fault::from(error).into())
}

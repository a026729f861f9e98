//! A sorted map in a temporary file, so that the memory of a sync does not grow with its upstream.

use std::io;
use std::marker::PhantomData;
use std::sync::{Arc, Mutex, PoisonError};

use rusqlite::{Connection, OptionalExtension as _, params};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tempfile::{NamedTempFile, TempPath};

use crate::Context;

const DIRECTORY: &str = "inventories";

/// Entries that are read at a time.
const BATCH: u32 = 500;

/// Nothing of it has to survive: there is no journal, and the transaction never ends. Values can be whole manifests, which
/// would make a table without row ids very deep.
const TABLES: &str = "PRAGMA journal_mode = OFF; PRAGMA synchronous = OFF; PRAGMA cache_size = -2048;
    BEGIN; CREATE TABLE entries (key BLOB PRIMARY KEY, value TEXT NOT NULL) STRICT;";

/// Values by keys, in the order of their bytes. Cheap to clone; the file goes with the last clone. Its operations take
/// microseconds, since nothing is synced.
#[derive(Debug)]
pub struct Inventory<T>(Arc<(Mutex<Connection>, TempPath)>, PhantomData<fn(T) -> T>);

/// Removes what a process that was killed has left.
pub(super) fn clear(context: &Context) -> io::Result<()> {
    match std::fs::remove_dir_all(context.directory.join(DIRECTORY)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed,
    }
}

impl<T: Serialize + DeserializeOwned> Inventory<T> {
    pub fn new(context: &Context) -> io::Result<Self> {
        let directory = context.directory.join(DIRECTORY);
        std::fs::create_dir_all(&directory)?;
        let path = NamedTempFile::new_in(directory)?.into_temp_path();
        let connection = Connection::open(&path).map_err(io::Error::other)?;
        connection.execute_batch(TABLES).map_err(io::Error::other)?;
        Ok(Self(Arc::new((Mutex::new(connection), path)), PhantomData))
    }

    pub fn insert(&self, key: impl AsRef<[u8]>, value: &T) -> io::Result<()> {
        let (key, value) = (key.as_ref(), serde_json::to_string(value)?);
        self.with(|c| {
            c.prepare_cached("REPLACE INTO entries VALUES (?1, ?2)")?.execute(params![key, value]).map(drop)
        })
    }

    pub fn get(&self, key: impl AsRef<[u8]>) -> io::Result<Option<T>> {
        let select = "SELECT value FROM entries WHERE key = ?1";
        let text: Option<String> =
            self.with(|c| c.prepare_cached(select)?.query_row([key.as_ref()], |row| row.get(0)).optional())?;
        Ok(text.map(|text| serde_json::from_str(&text)).transpose()?)
    }

    pub fn remove(&self, key: impl AsRef<[u8]>) -> io::Result<()> {
        self.with(|c| {
            c.prepare_cached("DELETE FROM entries WHERE key = ?1")?.execute([key.as_ref()]).map(drop)
        })
    }

    pub fn count(&self) -> io::Result<u64> {
        self.with(|c| {
            c.query_row("SELECT count(*) FROM entries", [], |row| row.get(0)).map(i64::cast_unsigned)
        })
    }

    /// The values in the order of their keys, none of which may be empty. It ends with the first error.
    pub fn values(&self) -> impl Iterator<Item = io::Result<T>> + Send + use<T> {
        let (this, mut after, mut batch) =
            (self.clone(), Some(Vec::new()), Vec::<(Vec<u8>, String)>::new().into_iter());
        std::iter::from_fn(move || {
            if batch.len() == 0 {
                let (from, select) =
                    (after.take()?, "SELECT key, value FROM entries WHERE key > ?1 ORDER BY key LIMIT ?2");
                let read = |row: &rusqlite::Row<'_>| Ok((row.get(0)?, row.get(1)?));
                match this.with(|c| {
                    c.prepare_cached(select)?
                        .query_map(params![from, BATCH], read)?
                        .collect::<Result<Vec<_>, _>>()
                }) {
                    Ok(rows) => batch = rows.into_iter(),
                    Err(error) => return Some(Err(error)),
                }
            }
            let (key, text) = batch.next()?;
            after = Some(key);
            Some(serde_json::from_str(&text).map_err(Into::into))
        })
    }

    fn with<R>(&self, work: impl FnOnce(&Connection) -> rusqlite::Result<R>) -> io::Result<R> {
        work(&self.0.0.lock().unwrap_or_else(PoisonError::into_inner)).map_err(io::Error::other)
    }
}

impl<T> Clone for Inventory<T> {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0), PhantomData)
    }
}

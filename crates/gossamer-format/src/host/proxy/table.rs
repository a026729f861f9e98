//! The entries of an index by their keys, so that finding one costs the same in an index of any size.

use std::path::Path;

use gossamer_sdk::rusqlite::{Connection, OpenFlags, OptionalExtension as _};
use serde::de::DeserializeOwned;
use tempfile::TempPath;

use crate::host::functions::blocking;
use crate::host::scratch::{SMALL_BYTES_MAX, Scratch, Weighed};
use crate::{Error, Result};

const SCHEMA: &str = "PRAGMA journal_mode = OFF; PRAGMA synchronous = OFF;
    CREATE TABLE entries (key TEXT PRIMARY KEY, json TEXT NOT NULL)";

/// A key and its JSON.
pub(super) type Entry = (String, String);

pub(super) struct Table {
    entries: Entries,
    bytes: usize,
}

enum Entries {
    Sorted(Vec<Entry>),
    Sqlite(TempPath),
}

impl Table {
    /// Of entries with the same key, the first counts. Blocks.
    pub(super) fn new(mut entries: Vec<Entry>, scratch: &Scratch) -> Self {
        entries.sort_by(|one, other| one.0.cmp(&other.0));
        entries.dedup_by(|one, other| one.0 == other.0);
        let bytes = entries.iter().map(|(key, json)| 2 * key.len() + json.len() + size_of::<Entry>()).sum();
        // If the disk is full, it stays in memory.
        let path = (bytes > SMALL_BYTES_MAX).then(|| write(&entries, scratch).ok()).flatten();
        Self { entries: path.map_or(Entries::Sorted(entries), Entries::Sqlite), bytes }
    }

    pub(super) async fn find<T: DeserializeOwned>(&self, key: &str) -> Result<Option<T>> {
        let json = match &self.entries {
            Entries::Sorted(entries) => {
                let position = entries.binary_search_by(|(other, _)| other.as_str().cmp(key));
                position.ok().and_then(|position| entries.get(position)).map(|(_, json)| json.clone())
            }
            Entries::Sqlite(path) => {
                let path = path.to_path_buf();
                let key = key.to_owned();
                blocking(move || read(&path, &key).map_err(Error::internal)).await?
            }
        };
        json.map(|json| serde_json::from_str(&json).map_err(Error::internal)).transpose()
    }
}

impl Weighed for Table {
    fn bytes(&self) -> usize {
        self.bytes
    }

    fn path(&self) -> Option<&Path> {
        match &self.entries {
            Entries::Sorted(_) => None,
            Entries::Sqlite(path) => Some(path),
        }
    }
}

fn write(entries: &[Entry], scratch: &Scratch) -> Result<TempPath, gossamer_sdk::PluginError> {
    let path = scratch.new_file()?.into_temp_path();
    let mut connection = Connection::open(&path)?;
    connection.execute_batch(SCHEMA)?;
    let transaction = connection.transaction()?;
    let mut insert = transaction.prepare("INSERT INTO entries VALUES (?1, ?2)")?;
    for (key, json) in entries {
        insert.execute([key, json])?;
    }
    drop(insert);
    transaction.commit()?;
    Ok(path)
}

fn read(path: &Path, key: &str) -> gossamer_sdk::rusqlite::Result<Option<String>> {
    let connection = Connection::open_with_flags(path, OpenFlags::SQLITE_OPEN_READ_ONLY)?;
    connection.query_row("SELECT json FROM entries WHERE key = ?1", [key], |row| row.get(0)).optional()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_first_entry_of_a_key_is_found_in_memory_and_on_disk() {
        let directory = tempfile::tempdir().unwrap();
        let scratch = Scratch::open(directory.path());
        for (count, is_on_disk) in [(10, false), (5000, true)] {
            let entries =
                (0..2 * count).map(|number| (format!("key {}", number % count), number.to_string()));
            let table = Table::new(entries.collect(), &scratch);
            assert_eq!(table.path().is_some(), is_on_disk);
            assert_eq!(table.find("key 7").await, Ok(Some(7)));
            assert_eq!(table.find::<u32>("key").await, Ok(None));
        }
    }
}

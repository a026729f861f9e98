//! A SQLite file without a name, which the kernel removes however the process ends.
//!
//! Copies of a catalog contain keys, and no handler could remove them after SIGKILL.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use tempfile::NamedTempFile;

use super::sql::{self, Database};
use super::sqlite::{SqliteConnection, migrate};
use crate::Error;

/// Where SQLite's header says which kind of journal the file has, and the value for one that is not a write-ahead log.
const JOURNAL_OFFSET: u64 = 18;
const ROLLBACK_JOURNAL: [u8; 2] = [1, 1];

/// A connection that has not read its file yet.
pub(crate) struct Unnamed {
    connection: rusqlite::Connection,
    directory: PathBuf,
}

impl Unnamed {
    /// Creates it on the disk of `directory`. SQLite needs a name to open a file, so it has one while it is empty.
    pub(crate) fn create(directory: &Path) -> io::Result<(Self, File)> {
        let (file, name) = NamedTempFile::new_in(directory)?.into_parts();
        let connection = rusqlite::Connection::open(&name).map_err(io::Error::other)?;
        name.close()?;
        Ok((Self { connection, directory: directory.to_owned() }, file))
    }

    /// Opens and migrates the catalog that has been written to its `file`.
    pub(crate) fn load(self, file: &File) -> Result<Box<dyn Database>, Error> {
        // Earlier releases stored snapshots that ask for a write-ahead log, which would be a file with a name.
        file.write_all_at(&ROLLBACK_JOURNAL, JOURNAL_OFFSET)?;
        let mut catalog = self.connect()?;
        migrate::migrate(&mut catalog)?;
        Ok(Box::new(catalog))
    }

    pub(super) fn connect(self) -> sql::Result<SqliteConnection> {
        SqliteConnection::configure(self.connection, "MEMORY", &self.directory)
    }
}

//! One snapshot: its catalog as a temporary SQLite file, and restoring from it.

use std::fs::{File, Permissions};
use std::io;
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt};
use std::path::Path;

use tempfile::TempDir;
use time::OffsetDateTime;

use super::{Attachments, BackupError, Directory, SnapshotInfo};
use crate::catalog::sql::{self, Database, ValueRef, params};
use crate::catalog::{RelocationState, open_to_move, snapshot};
use crate::relocation::{Place, Purpose, Relocation};
use crate::store::Store;
use crate::{Config, Progress, ProgressCallback, RelocationReport};

const FILE: &str = "catalog.db";

/// A snapshot that is open for reading. All its methods block, on a thread of a tokio runtime.
pub struct Snapshot {
    pub(super) directory: Directory,
    pub(super) info: SnapshotInfo,
    pub(super) catalog: CatalogCopy,
}

/// A catalog as it was at `time`, which may be changed and is removed when dropped.
pub(super) struct CatalogCopy {
    pub(super) database: Box<dyn Database>,
    pub(super) time: OffsetDateTime,
    folder: TempDir,
}

// === impl Snapshot ===

impl Snapshot {
    /// Opens a snapshot in a directory of backups, by default the newest. Its catalog is copied to `TMPDIR`.
    pub fn open(directory: &Path, number: Option<u64>) -> Result<Self, BackupError> {
        let directory = Directory::open(directory)?;
        let (info, catalog) = directory.load(number, &std::env::temp_dir())?;
        Ok(Self { directory, info, catalog })
    }

    pub fn info(&self) -> &SnapshotInfo {
        &self.info
    }

    /// The core that it was taken of.
    pub fn core(&self) -> &str {
        &self.directory.core
    }

    pub fn attachments(&self) -> Result<Attachments, BackupError> {
        let select = self.catalog.database.prepare_cached("SELECT name, content FROM attachments")?;
        let rows = select.query_map(params![], |row| Ok((row.get("name")?, row.get("content")?)))?;
        Ok(rows.collect::<sql::Result<_>>()?)
    }

    /// Fills the empty catalog and store of `to`. With `reuse_store`, the store may be the one that the registry had.
    /// `last` runs once all is copied and before cores may start, so that a new attempt repeats it if it is interrupted.
    pub fn restore(
        self,
        to: &Config,
        reuse_store: bool,
        on_progress: ProgressCallback,
        last: impl FnOnce() -> Result<(), BackupError>,
    ) -> Result<RelocationReport, BackupError> {
        let from = Place { database: self.catalog.database, store: self.directory.store.clone() };
        let mut relocation = Relocation::new(from, to, Purpose::Restore { reuse_store }, on_progress)?;
        relocation.copy()?;
        last()?;
        Ok(relocation.open()?)
    }
}

// === impl CatalogCopy ===

impl CatalogCopy {
    /// Copies the catalog of a registry, and checks that `store` is its store.
    pub(super) fn of(
        config: &Config,
        store: &Store,
        scratch: &Path,
        on_progress: &ProgressCallback,
    ) -> Result<Self, BackupError> {
        if config.postgres.is_none() {
            config.catalog_file().metadata().map_err(BackupError::at(&config.catalog_file()))?;
        }
        let (folder, time) = (folder(scratch)?, OffsetDateTime::now_utc().truncate_to_second());
        let progress = |done, total| on_progress(Progress { stage: "rows", done, total });
        let database = snapshot::create(config, &folder.path().join(FILE), progress)?;
        RelocationState::of(&*database)?.check()?;
        store.check(&*database, config.postgres.is_some())?;
        Ok(Self { database, time, folder })
    }

    /// Copies the catalog of a snapshot, and migrates the copy.
    pub(super) fn load(file: &Path, time: OffsetDateTime, scratch: &Path) -> Result<Self, BackupError> {
        let folder = folder(scratch)?;
        let path = folder.path().join(FILE);
        copy(file, &path).map_err(BackupError::at(&path))?;
        Ok(Self { database: open_to_move(&path, None, true)?.0, time, folder })
    }

    /// Stores it at `path`, durably, as one file.
    pub(super) fn save(self, attachments: &Attachments, path: &Path) -> Result<(), BackupError> {
        let database = &*self.database;
        database.transaction(|| {
            database.execute("CREATE TABLE attachments (name TEXT PRIMARY KEY, content BLOB NOT NULL)")?;
            let insert = database.prepare_cached("INSERT INTO attachments VALUES (?1, ?2)")?;
            let mut rows =
                attachments.iter().map(|(name, content)| [ValueRef::Text(name), ValueRef::Blob(content)]);
            rows.try_for_each(|row| insert.execute(row).map(drop))
        })?;
        database.finish()?;
        drop(self.database);
        copy(&self.folder.path().join(FILE), path)
            .and_then(|file| file.sync_all())
            .map_err(BackupError::at(path))
    }
}

/// Only for this user, since attachments contain keys.
fn folder(scratch: &Path) -> Result<TempDir, BackupError> {
    let folder = tempfile::Builder::new().permissions(Permissions::from_mode(0o700)).tempdir_in(scratch);
    folder.map_err(BackupError::at(scratch))
}

/// Unlike `fs::copy`, does not copy the mode, which may be read-only or readable by others.
fn copy(from: &Path, to: &Path) -> io::Result<File> {
    let mut to = File::options().write(true).create(true).truncate(true).mode(0o600).open(to)?;
    io::copy(&mut File::open(from)?, &mut to)?;
    Ok(to)
}

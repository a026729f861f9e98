//! A temporary copy of a catalog, from a registry or from a snapshot, and the files that are attached to it.

use std::fs::File;
use std::path::Path;

use time::OffsetDateTime;

use super::{Attachments, BackupError};
use crate::catalog::sql::{self, Connection, Database, ValueRef, params};
use crate::catalog::unnamed::Unnamed;
use crate::catalog::{RelocationState, snapshot};
use crate::store::Store;
use crate::{Config, Progress, ProgressCallback};

/// A catalog as it was at `time`, which may be changed and never outlives the process.
pub(super) struct CatalogCopy {
    pub(super) database: Box<dyn Database>,
    pub(super) time: OffsetDateTime,
    file: File,
}

impl CatalogCopy {
    /// Copies the catalog of a registry, and checks that `store` is its store.
    pub(super) fn of(
        config: &Config,
        store: &Store,
        scratch: &Path,
        on_progress: &ProgressCallback,
    ) -> Result<Self, BackupError> {
        let (unnamed, file) = create(scratch)?;
        let time = OffsetDateTime::now_utc().truncate_to_second();
        let progress = |done, total| on_progress(Progress { stage: "rows", done, total });
        let database = snapshot::create(config, unnamed, progress)?;
        RelocationState::of(&*database)?.check()?;
        store.check(&*database, config.postgres.is_some())?;
        Ok(Self { database, time, file })
    }

    /// Has `fill` write the catalog of a snapshot, and migrates the copy.
    pub(super) fn load(
        time: OffsetDateTime,
        scratch: &Path,
        fill: impl FnOnce(&File) -> Result<(), BackupError>,
    ) -> Result<Self, BackupError> {
        let (unnamed, file) = create(scratch)?;
        fill(&file)?;
        Ok(Self { database: unnamed.load(&file)?, time, file })
    }

    /// Returns the file that a snapshot stores.
    pub(super) fn finish(self, attachments: &Attachments) -> Result<File, BackupError> {
        let database = &*self.database;
        database.transaction(|| {
            database.execute("CREATE TABLE attachments (name TEXT PRIMARY KEY, content BLOB NOT NULL)")?;
            let insert = database.prepare_cached("INSERT INTO attachments VALUES (?1, ?2)")?;
            let mut rows =
                attachments.iter().map(|(name, content)| [ValueRef::Text(name), ValueRef::Blob(content)]);
            rows.try_for_each(|row| insert.execute(row).map(drop))
        })?;
        Ok(self.file)
    }
}

pub(super) fn attachments(catalog: &Connection) -> sql::Result<Attachments> {
    let select = catalog.prepare_cached("SELECT name, content FROM attachments")?;
    select.query_map(params![], |row| Ok((row.get("name")?, row.get("content")?)))?.collect()
}

/// Needs no copy, for which a full target has no room.
pub(super) fn registry_id(config: &Config) -> Result<String, BackupError> {
    check_exists(config)?;
    let (catalog, _) = snapshot::open_source(config)?;
    Ok(snapshot::registry_id(&*catalog)?)
}

/// Names the file of a catalog that is missing.
pub(super) fn check_exists(config: &Config) -> Result<(), BackupError> {
    if config.postgres.is_none() {
        config.catalog_file().metadata().map_err(BackupError::at(&config.catalog_file()))?;
    }
    Ok(())
}

fn create(scratch: &Path) -> Result<(Unnamed, File), BackupError> {
    Unnamed::create(scratch).map_err(|source| BackupError::Scratch { directory: scratch.to_owned(), source })
}

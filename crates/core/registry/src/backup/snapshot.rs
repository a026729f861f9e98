//! One snapshot, and restoring a registry from it.

use std::path::Path;

use super::access::Access;
use super::catalog_copy::attachments;
use super::{Attachments, BackupError, CatalogCopy, Directory, SnapshotInfo, Target};
use crate::catalog::Binding;
use crate::relocation::{Place, Purpose, Relocation};
use crate::store::Store;
use crate::{Config, ProgressCallback, RelocationReport};

/// A snapshot that is open for reading. All its methods block, on a thread of a tokio runtime.
pub struct Snapshot {
    pub(super) directory: Directory,
    pub(super) info: SnapshotInfo,
    pub(super) catalog: CatalogCopy,
    core: String,
}

// === impl Target ===

impl Target {
    /// Opens a snapshot, by default the newest. Its catalog is copied to the disk of `TMPDIR`.
    pub fn open(&self, number: Option<u64>) -> Result<Snapshot, BackupError> {
        let directory = Directory::open(self, Access::Read)?;
        let number =
            number.or(self.numbers()?.pop()).ok_or_else(|| BackupError::NoSnapshot(self.name.clone()))?;
        let (info, catalog) = directory.load(number)?;
        Ok(Snapshot { core: directory.core(number)?, directory, info, catalog })
    }
}

// === impl Snapshot ===

impl Snapshot {
    /// Opens a snapshot in a directory of backups, by default the newest. Its catalog is copied to `TMPDIR`.
    pub fn open(directory: &Path, number: Option<u64>) -> Result<Self, BackupError> {
        Target::parse(directory, None)?.open(number)
    }

    pub fn info(&self) -> &SnapshotInfo {
        &self.info
    }

    /// The core that it was taken of.
    pub fn core(&self) -> &str {
        &self.core
    }

    /// The mesh that its catalog belongs to.
    pub fn mesh(&self) -> Result<Option<String>, BackupError> {
        Ok(Binding::of(&*self.catalog.database)?.mesh)
    }

    /// Has the restored catalog belong to the mesh of the first core that starts with it.
    pub fn leave_mesh(&self) -> Result<(), BackupError> {
        Ok(Binding::update(&*self.catalog.database, |binding| binding.mesh = Some(String::new()))?)
    }

    pub fn attachments(&self) -> Result<Attachments, BackupError> {
        Ok(attachments(&*self.catalog.database)?)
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
        self.directory.target.check_apart(&Store::open_to_read(to)?)?;
        let from = Place { database: self.catalog.database, store: self.directory.target.store.clone() };
        let mut relocation = Relocation::new(from, to, Purpose::Restore { reuse_store }, on_progress)?;
        relocation.copy()?;
        last()?;
        Ok(relocation.open()?)
    }
}

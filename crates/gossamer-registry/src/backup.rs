//! Backups: snapshots of the catalog in a directory, which share one copy of each blob.
//!
//! The snapshot comes first, and its blobs are copied afterwards, so that no push waits. Collection may remove a blob
//! in between. It is then missing from the next snapshot too, and one that is still named there is damaged.
//!
//! Everything here blocks, and needs a thread of a tokio runtime that may.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};

use futures::{StreamExt, TryStreamExt, stream};
use gossamer_oci::Digest;
use serde::Serialize;
use tokio::runtime::Handle;

use crate::catalog::sql::{self, Connection};
use crate::catalog::{StoredBlob, rows};
use crate::relocation::content::{AT_ONCE, ByteProgress};
use crate::store::Store;
use crate::{Config, Error, ProgressCallback, RelocationError};

mod directory;
mod snapshot;
mod verify;

use directory::Directory;
pub use directory::{SnapshotInfo, snapshots};
use snapshot::CatalogCopy;
pub use snapshot::Snapshot;
pub use verify::{DamagedContent, VerifyReport};

/// Snapshots taken before a backup gives up. Each round copies only what is new, so the second is short.
const ROUNDS_MAX: usize = 8;

/// Small files that are kept with a snapshot, by their relative paths.
pub type Attachments = BTreeMap<String, Vec<u8>>;

/// What a backup did.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct BackupReport {
    pub snapshot: SnapshotInfo,
    /// Blobs that the directory did not have yet, and their bytes.
    pub copied_blobs: u64,
    pub copied_bytes: u64,
    /// Blobs that the snapshot lacks, because they are damaged in the registry.
    pub damaged: Vec<Digest>,
    /// Older snapshots that were removed, and the bytes of the blobs that only they had.
    pub removed: Vec<u64>,
    pub freed_bytes: u64,
}

/// Why a backup was not made, read or restored. Earlier snapshots and the registry are unchanged.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum BackupError {
    #[error("{0} is not a directory of backups: it has no backup.json")]
    NoBackup(PathBuf),
    #[error("{0} has other files; name a new or empty directory")]
    NotEmpty(PathBuf),
    #[error("{0} is in use by another backup, restore or verify; try again when it has ended")]
    InUse(PathBuf),
    #[error("{directory} has the backups of another core, {core}; give each core a directory of its own")]
    OtherCore { directory: PathBuf, core: String },
    #[error("there is no such snapshot in {0}; `gossamer backup --list` shows what there is")]
    NoSnapshot(PathBuf),
    #[error("the catalog of snapshot {0} is damaged; choose another snapshot with `--snapshot`")]
    Damaged(u64),
    #[error("blobs are collected faster than they are copied; try again when collection has ended")]
    Collecting,
    #[error("cannot read or write {path}")]
    File { path: PathBuf, source: io::Error },
    #[error(transparent)]
    Registry(#[from] Error),
    #[error(transparent)]
    Restore(#[from] RelocationError),
}

// === impl Config ===

impl Config {
    /// Adds a snapshot of this registry, whose cores may run, to the backups of `core` in `directory`. If it is whole,
    /// only the newest `keep` remain. Blocks, on a thread of a tokio runtime.
    pub fn back_up(
        &self,
        directory: &Path,
        (core, attachments): (&str, &Attachments),
        keep: Option<std::num::NonZeroUsize>,
        on_progress: &ProgressCallback,
    ) -> Result<BackupReport, BackupError> {
        let backups = Directory::create(directory, core)?;
        let (from, to) = (Store::open(self)?, &backups.store);
        let (blobs, bytes, mut suspects) = (AtomicU64::new(0), AtomicU64::new(0), BTreeSet::new());
        for _ in 0..ROUNDS_MAX {
            let catalog = CatalogCopy::of(self, &from, &backups.scratch(), on_progress)?;
            let moved = ByteProgress::new("blobs", rows::linked_blobs(&*catalog.database)?.1, on_progress);
            let lacking = failing(&*catalog.database, async |digest, stored| {
                let size = stored.size;
                if to.has(&digest, &stored).await? {
                    moved.add(size);
                } else if to.take(&from, (digest, stored), &moved).await?.is_some() {
                    blobs.fetch_add(1, Ordering::Relaxed);
                    bytes.fetch_add(size, Ordering::Relaxed);
                } else {
                    return Ok(false);
                }
                Ok(true)
            })?;
            if lacking.is_subset(&suspects) {
                let snapshot = backups.add(catalog, attachments)?;
                let keep = keep.filter(|_| lacking.is_empty());
                let (removed, freed_bytes) =
                    keep.map(|keep| backups.prune(keep)).transpose()?.unwrap_or_default();
                let (copied_blobs, copied_bytes) = (blobs.into_inner(), bytes.into_inner());
                let damaged = lacking.into_iter().collect();
                return Ok(BackupReport {
                    snapshot,
                    copied_blobs,
                    copied_bytes,
                    damaged,
                    removed,
                    freed_bytes,
                });
            }
            suspects = lacking;
        }
        Err(BackupError::Collecting)
    }
}

/// Runs `check` on every blob that a repository has, and returns those that fail it.
fn failing(
    catalog: &Connection,
    check: impl AsyncFn(Digest, StoredBlob) -> Result<bool, Error>,
) -> Result<BTreeSet<Digest>, Error> {
    let (mut after, mut failed, check) = (String::new(), BTreeSet::new(), &check);
    loop {
        let page = rows::blobs(catalog, &after)?;
        let Some((last, _)) = page.last() else { return Ok(failed) };
        after = last.to_string();
        let checks = page.into_iter().map(|(digest, stored)| async move {
            Ok::<_, Error>((!check(digest, stored).await?).then_some(digest))
        });
        let checks = stream::iter(checks).buffer_unordered(AT_ONCE).try_collect::<Vec<_>>();
        failed.extend(Handle::current().block_on(checks)?.into_iter().flatten());
    }
}

// === impl BackupError ===

impl BackupError {
    /// Names the path in an error of the disk.
    pub fn at(path: &Path) -> impl FnOnce(io::Error) -> Self {
        move |source| Self::File { path: path.to_owned(), source }
    }
}

impl From<sql::Error> for BackupError {
    fn from(error: sql::Error) -> Self {
        Self::Registry(error.into())
    }
}

#[cfg(test)]
mod tests;

//! Backups: snapshots of the catalog in a directory or a bucket, which share one copy of each blob.
//!
//! The snapshot comes first, and its blobs are copied afterwards, so that no push waits. Collection may remove a blob
//! in between. It is then missing from the next snapshot too, and one that is still named there is damaged.
//!
//! Everything here blocks, and needs a thread of a tokio runtime that may.

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroUsize;
use std::path::Path;

use futures::{StreamExt, TryStreamExt, stream};
use gossamer_oci::Digest;
use serde::Serialize;
use tokio::runtime::Handle;

use crate::catalog::sql::Connection;
use crate::catalog::{StoredBlob, rows};
use crate::relocation::content::AT_ONCE;
use crate::{Config, Error, ProgressCallback};

mod access;
mod catalog_copy;
mod contents;
mod directory;
mod error;
mod keys;
mod lease;
mod medium;
mod prune;
mod recheck;
mod record;
mod run;
mod snapshot;
mod target;
mod verify;
mod version_file;

use catalog_copy::CatalogCopy;
pub use contents::SnapshotEntry;
use directory::Directory;
pub use directory::{SnapshotInfo, snapshots};
pub use error::BackupError;
pub use keys::{Recipients, SavedKeys, SavedSecrets, UNVERIFIED_RECIPIENT};
pub use prune::PruneReport;
pub use run::CoreState;
pub use snapshot::Snapshot;
pub use target::Target;
pub use verify::{DamagedContent, VerifyReport};
pub use version_file::VersionFile;

/// The file that makes a target a backup.
const HEADER: &str = "backup.json";

/// Small files that are kept with a snapshot, by their relative paths.
pub type Attachments = BTreeMap<String, Vec<u8>>;

/// What a backup did.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct BackupReport {
    pub snapshot: SnapshotInfo,
    pub keys: SavedKeys,
    /// Blobs that the directory did not have yet, and their bytes.
    pub copied_blobs: u64,
    pub copied_bytes: u64,
    /// Blobs that the snapshot lacks, because they are damaged in the registry.
    pub damaged: Vec<Digest>,
    /// Blobs whose copies in the target were damaged. Those that the snapshot needs were copied again.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub set_aside: Vec<Digest>,
    /// Older snapshots that were removed, and the bytes of the blobs that only they had.
    pub removed: Vec<u64>,
    pub freed_bytes: u64,
    /// An older snapshot that stays as well, because no newer one is known to bring the core's keys back.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_with_keys: Option<u64>,
    /// The earlier snapshot whose identity this one has, because the core that was backed up lacks the root key.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub identity_from: Option<u64>,
    /// The root has been rotated since that snapshot.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub identity_is_outdated: bool,
    /// Neither this core nor an earlier snapshot has the root key.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub lacks_root_key: bool,
}

// === impl Config ===

impl Config {
    /// Adds a snapshot of this registry, whose cores may run, to its backups in `directory`. If it is whole,
    /// only the newest `keep` remain. Blocks, on a thread of a tokio runtime.
    pub fn back_up(
        &self,
        directory: &Path,
        (core, attachments): (&str, &Attachments),
        keep: Option<NonZeroUsize>,
        on_progress: &ProgressCallback,
    ) -> Result<BackupReport, BackupError> {
        let core = CoreState {
            name: core,
            attachments,
            lacks_root: false,
            secrets: &SavedSecrets { keys: SavedKeys::Plain, recipients: None },
            seal: &Ok,
            is_of_identity: &|_| true,
            is_outdated: &|_| false,
        };
        Target::parse(directory, None)?.back_up(self, core, keep, on_progress)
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
        failed.extend(block_on(checks)?.into_iter().flatten());
    }
}

fn block_on<T>(work: impl Future<Output = T>) -> T {
    Handle::current().block_on(work)
}

#[cfg(test)]
mod tests;

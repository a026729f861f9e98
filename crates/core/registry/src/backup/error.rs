//! Why a backup was not made, read, pruned or restored.

use std::io;
use std::path::{Path, PathBuf};

use crate::catalog::sql;
use crate::outage::Reason;
use crate::{Cause, Error, RelocationError};

/// Why a backup was not made, read or restored. The registry and the snapshots to keep are unchanged.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum BackupError {
    #[error("{0} is not a directory of backups: it has no backup.json")]
    NoBackup(PathBuf),
    #[error("{0} has other files; name a new or empty directory or prefix")]
    NotEmpty(PathBuf),
    #[error("{0} is in use by another backup, restore or verify; try again when it has ended")]
    InUse(PathBuf),
    #[error(
        "{directory} has the backups of another core's registry ({core}); give each registry a place of its own"
    )]
    OtherCore { directory: PathBuf, core: String },
    #[error(
        "the keys in {0} are encrypted for a recipient that 0.4.0 has not recorded; give `--age-recipient` once"
    )]
    Encrypted(PathBuf),
    #[error("there is no such restore point in {0}; `gossamer backup --list` shows what there is")]
    NoSnapshot(PathBuf),
    #[error("the catalog of restore point {0} is damaged; choose another restore point with `--snapshot`")]
    Damaged(u64),
    #[error("blobs are collected faster than they are copied; try again when collection has ended")]
    Collecting,
    #[error("cannot read or write {path}")]
    File { path: PathBuf, source: io::Error },
    /// The text is not quoted, since it may have a password.
    #[error(
        "the place of the backups looks like a URL, but is none of s3://bucket/prefix, gs://bucket/prefix and \
         az://container/prefix. A server's address and credentials belong into the environment or `--options-file`. If it \
         is a directory, begin it with ./ or /"
    )]
    InvalidUrl,
    #[error(
        "cannot use the settings for the bucket of the backups; correct the environment or `--options-file`"
    )]
    Options(#[source] Cause),
    #[error("cannot read or write the backups in {place}")]
    Bucket { place: PathBuf, source: Error },
    #[error(
        "{0} overlaps the store of a registry; name another bucket, or a prefix beside that of `registry.objects`"
    )]
    Overlap(PathBuf),
    #[error("another command has taken over {0} while this one did not reach the bucket; run it again")]
    LeaseLost(PathBuf),
    #[error("cannot copy the catalog to {directory}")]
    Scratch { directory: PathBuf, source: io::Error },
    #[error(
        "nothing was removed, because restore point {number}, which would stay, cannot be read. If it is damaged, remove \
         snapshots/{number}.json and try again"
    )]
    Unprunable { number: u64, source: Box<Self> },
    #[error("restore point {number} is stored, but older ones were not all removed")]
    NotPruned { number: u64, source: Box<Self> },
    #[error(transparent)]
    Registry(#[from] Error),
    #[error(transparent)]
    Restore(#[from] RelocationError),
    #[error("all restore points with the root key are damaged; back up the core that holds it")]
    NoRootKey,
    #[error("cannot encrypt the keys")]
    Encrypt(#[source] io::Error),
}

// === impl BackupError ===

impl BackupError {
    /// Names the path in an error of the disk.
    pub fn at(path: &Path) -> impl FnOnce(io::Error) -> Self {
        move |source| Self::File { path: path.to_owned(), source }
    }

    /// What to do next, if the message does not say it.
    pub fn advice(&self) -> Option<&'static str> {
        if self.is_full() {
            Some(
                "Make room in TMPDIR or where the command writes. `gossamer backup PLACE --prune --keep COUNT` removes restore points.",
            )
        } else if matches!(self, Self::Scratch { .. }) {
            Some("Set TMPDIR to a directory that this user may write to.")
        } else if matches!(self, Self::Bucket { .. }) {
            Some(
                "Check the URL, and the endpoint and credentials in the environment or `--options-file`. The same command continues.",
            )
        } else if matches!(self, Self::Registry(error) if error.outage().is_some()) {
            Some("Run the same command again once that service works. Copied blobs are kept.")
        } else {
            None
        }
    }

    pub(super) fn is_full(&self) -> bool {
        if let Self::File { source, .. } | Self::Scratch { source, .. } = self {
            matches!(source.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
        } else if let Self::Registry(source) | Self::Bucket { source, .. } = self {
            matches!(source, Error::StorageFull)
                || source.outage().is_some_and(|outage| outage.reason() == Reason::Full)
        } else {
            false
        }
    }
}

impl From<sql::Error> for BackupError {
    fn from(error: sql::Error) -> Self {
        Self::Registry(error.into())
    }
}

//! Who may use a target: one writer or any number of readers, and no registry as its store.

use std::fs::{File, TryLockError};

use futures::{TryStreamExt, future};
use gossamer_disk::Locked;
use tracing::warn;

use super::lease::{LOCKS, Lease};
use super::{BackupError, HEADER, Target, block_on};
use crate::outage::{Outage, Reason};
use crate::store::{MARKER, Store};

/// What a command does to the backups.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Access {
    Read,
    Write,
}

/// Keeps other commands out until it is dropped.
pub(super) enum Lock {
    File {
        _header: Locked,
    },
    Lease(Lease),
    /// The bucket takes no lease: it is full, or this reader may not write.
    Refused,
}

impl Target {
    pub(super) fn lock(&self, access: Access) -> Result<Lock, BackupError> {
        let is_exclusive = access == Access::Write;
        let in_use = || BackupError::InUse(self.name.clone());
        let Some(objects) = &self.store.objects else {
            // NFS grants an exclusive lock only to a writer.
            let header =
                self.on_disk(HEADER, |path| File::options().read(true).write(is_exclusive).open(path))?;
            return match if is_exclusive { header.try_lock() } else { header.try_lock_shared() } {
                Ok(()) => Ok(Lock::File { _header: Locked(header) }),
                Err(TryLockError::WouldBlock) => Err(in_use()),
                Err(TryLockError::Error(source)) => {
                    Err(BackupError::File { path: self.name.join(HEADER), source })
                }
            };
        };
        match self.in_bucket(Lease::acquire(objects, is_exclusive)) {
            Err(BackupError::Bucket { source, .. })
                if !is_exclusive
                    && matches!(
                        source.outage().map(Outage::reason),
                        Some(Reason::Denied | Reason::Full | Reason::Failing)
                    ) =>
            {
                warn!("The bucket takes no lock, so what is pruned meanwhile will count as damaged");
                Ok(Lock::Refused)
            }
            // It must be possible to prune it. No other writer gets a lease either, until there is room.
            Err(error) if error.is_full() => {
                self.in_bucket(Lease::is_free(objects))?.then_some(Lock::Refused).ok_or_else(in_use)
            }
            acquired => acquired?.map(Lock::Lease).ok_or_else(in_use),
        }
    }

    /// Fails unless backups may begin here, or have just begun.
    pub(super) fn check_unused(&self) -> Result<(), BackupError> {
        // The root of a filesystem counts as empty, and so does a folder that a bucket's console has made.
        let is_other = |name: &str| !name.is_empty() && name != "lost+found" && !name.starts_with('.');
        let has_others = match &self.store.objects {
            None => self.names("")?.iter().any(|name| is_other(name)),
            Some(objects) => {
                // Markers tell, since one bucket has many URLs. The credentials need not reach above the prefix.
                if objects.ancestors().any(|above| matches!(block_on(above.size(MARKER)), Ok(Some(_)))) {
                    return Err(BackupError::Overlap(self.name.clone()));
                }
                self.in_bucket(objects.list_below("").try_any(|object| {
                    future::ready(
                        is_other(&object.location) && object.location.split('/').next() != Some(LOCKS),
                    )
                }))?
            }
        };
        if has_others && self.read(HEADER)?.is_none() {
            return Err(BackupError::NotEmpty(self.name.clone()));
        }
        Ok(())
    }

    /// Fails if these backups are within the prefix of `store`, or it is within theirs.
    pub(super) fn check_apart(&self, store: &Store) -> Result<(), BackupError> {
        let buckets = store.objects.as_ref().zip(self.store.objects.as_ref());
        let nested = buckets.and_then(|(store, backups)| store.nested(backups));
        if nested.is_some_and(|nested| matches!(block_on(nested.size(HEADER)), Ok(Some(_)))) {
            return Err(BackupError::Overlap(self.name.clone()));
        }
        Ok(())
    }
}

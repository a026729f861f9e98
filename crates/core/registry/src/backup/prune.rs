//! Removes old snapshots, and the blobs that only they had. Writes nothing, so it works on a full target.

use std::collections::{HashMap, HashSet};
use std::num::NonZeroUsize;

use gossamer_oci::Digest;
use serde::Serialize;

use super::access::Access;
use super::medium::SavedBlob;
use super::{BackupError, Directory, SavedKeys, Target, failing};
use crate::blobs::files;
use crate::{Progress, ProgressCallback};

/// Blobs removed after each confirmation of the lease: few enough to be gone long before it could expire.
const BATCH: usize = 64;

/// What pruning did.
#[derive(Clone, Debug, Default, Serialize)]
#[non_exhaustive]
pub struct PruneReport {
    pub removed: Vec<u64>,
    /// The bytes of the blobs that no remaining snapshot has.
    pub freed_bytes: u64,
    /// An older snapshot that stays as well, because all newer ones lack blobs or files.
    pub last_whole: Option<u64>,
    /// An older snapshot that stays as well, because no newer one is known to bring the core's keys back.
    pub last_with_keys: Option<u64>,
}

impl Target {
    /// Removes all but the newest `keep` snapshots.
    pub fn prune(
        &self,
        keep: NonZeroUsize,
        on_progress: &ProgressCallback,
    ) -> Result<PruneReport, BackupError> {
        Directory::open(self, Access::Write)?.prune(keep, on_progress)
    }
}

impl Directory {
    pub(super) fn prune(
        &mut self,
        keep: NonZeroUsize,
        on_progress: &ProgressCallback,
    ) -> Result<PruneReport, BackupError> {
        let mut removed = self.target.numbers()?;
        // Without any snapshot, every blob would go.
        let newest = *removed.last().ok_or_else(|| BackupError::NoSnapshot(self.target.name.clone()))?;
        let kept = removed.split_off(removed.len().saturating_sub(keep.get()));
        let stored = self.target.blobs()?;
        // First of all, since nothing may go if one of those that stay is unreadable.
        let mut needed = HashSet::new();
        let mut has_whole = false;
        for (done, number) in (1..).zip(&kept) {
            has_whole |= self.collect_needed(*number, &stored, &mut needed)?;
            on_progress(Progress { stage: "snapshots", done, total: kept.len() as u64 });
        }
        let mut last_whole = None;
        for number in removed.iter().rev().filter(|_| !has_whole) {
            let mut its = HashSet::new();
            if self.collect_needed(*number, &stored, &mut its)? {
                needed.extend(its);
                last_whole = Some(*number);
                break;
            }
        }
        removed.retain(|number| Some(*number) != last_whole);
        let last_with_keys = self.last_with_keys(kept.iter().chain(&last_whole), &removed)?;
        if let Some(number) = last_with_keys {
            self.collect_needed(number, &stored, &mut needed)?;
            removed.retain(|other| *other != number);
        }

        self.confirm_newest(newest)?;
        self.sweep()?;
        removed.iter().try_for_each(|number| self.remove(*number))?;
        let unneeded: Vec<_> = stored.into_iter().filter(|(digest, _)| !needed.contains(digest)).collect();
        for (done, batch) in (1..).zip(unneeded.chunks(BATCH)) {
            self.confirm_newest(newest)?;
            self.target.remove(batch.iter().map(|(digest, _)| files::location(digest)).collect())?;
            on_progress(Progress { stage: "prune", done, total: unneeded.len().div_ceil(BATCH) as u64 });
        }
        Ok(PruneReport {
            removed,
            freed_bytes: unneeded.iter().map(|(_, saved)| saved.size).sum(),
            last_whole,
            last_with_keys,
        })
    }

    /// The newest of the `older` snapshots with usable keys, unless one that is `kept` has them.
    fn last_with_keys<'a>(
        &self,
        kept: impl Iterator<Item = &'a u64>,
        older: &[u64],
    ) -> Result<Option<u64>, BackupError> {
        for number in kept {
            if self.target.has_usable_keys(*number)? {
                return Ok(None);
            }
        }
        for number in older.iter().rev() {
            match self.target.has_usable_keys(*number) {
                Ok(true) => return Ok(Some(*number)),
                // Nothing can be restored from a snapshot whose record is damaged.
                Ok(false) | Err(BackupError::File { .. }) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(None)
    }

    /// Adds the blobs of a snapshot to `needed`. Returns whether it has all of them, and all files of the configuration.
    fn collect_needed(
        &self,
        number: u64,
        stored: &HashMap<Digest, SavedBlob>,
        needed: &mut HashSet<Digest>,
    ) -> Result<bool, BackupError> {
        let catalog = self
            .inspect(number)
            .map_err(|error| BackupError::Unprunable { number, source: Box::new(error) })?;
        needed.extend(failing(&*catalog, async |_, _| Ok(false))?);
        let lacking = failing(&*catalog, async |digest, blob| {
            Ok(stored.get(&digest).is_some_and(|saved| saved.size == blob.size))
        })?;
        Ok(lacking.is_empty() && self.keys(number)? != SavedKeys::Incomplete)
    }

    /// A full bucket has no lease, so another backup may have ended since there is room again.
    fn confirm_newest(&mut self, newest: u64) -> Result<(), BackupError> {
        self.confirm()?;
        let is_unchanged = self.target.numbers()?.last() == Some(&newest);
        is_unchanged.then_some(()).ok_or_else(|| BackupError::InUse(self.target.name.clone()))
    }
}

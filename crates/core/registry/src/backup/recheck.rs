//! Hashes some of the blobs that a target has already, so that no snapshot relies on a damaged copy for long.

use std::collections::HashMap;

use futures::{StreamExt as _, TryStreamExt as _, stream};
use gossamer_oci::Digest;
use time::OffsetDateTime;
use tracing::warn;

use super::medium::SavedBlob;
use super::{BackupError, Target, block_on};
use crate::catalog::StoredBlob;
use crate::outage::describe;
use crate::relocation::content::{AT_ONCE, ByteProgress};
use crate::scrub::is_unreadable;
use crate::{Error, ProgressCallback};

/// A backup up to this size is hashed whole in each run, which takes seconds.
const SHARE_BYTES: u64 = 256 << 20;

/// A smaller blob counts as this much, because each one is a request.
const BLOB_BYTES_MIN: u64 = 64 << 10;

/// Nightly runs reach every blob in about a month, as the registry's scrub does.
const SHARES_MAX: u64 = 32;

impl Target {
    /// Hashes the copies that have changed since the newest snapshot, and a share of the others. Moves the damaged ones
    /// to `quarantine/`, so that this run and all later ones see them as missing, and returns them.
    pub(super) fn set_damaged_aside(
        &self,
        on_progress: &ProgressCallback,
    ) -> Result<Vec<Digest>, BackupError> {
        let copies = self.blobs()?;
        let newest = self.numbers()?.pop();
        let since = newest.map(|number| self.snapshot_written(number)).transpose()?.flatten();
        let due = due(&copies, since, newest.unwrap_or(0));
        let hashed = &ByteProgress::new("verify", due.iter().map(|(_, copy)| copy.size).sum(), on_progress);
        let checks = due.into_iter().map(|(digest, copy)| async move {
            let checked = self.store.is_whole(digest, &StoredBlob { size: copy.size, location: None }).await;
            hashed.add(copy.size);
            match checked {
                Ok(is_whole) => Ok((!is_whole).then_some(digest)),
                Err(error) if is_unreadable(&error) => Ok(Some(digest)),
                // A bucket may have moved old objects to an archive, from which it serves nothing.
                Err(error) if self.directory().is_none() && !copy.has_changed(since) => {
                    warn!(%digest, error = describe(&error), "Cannot hash a blob of the backup; run `gossamer verify`");
                    Ok(None)
                }
                Err(error) => Err::<_, Error>(error),
            }
        });
        let checks = stream::iter(checks).buffer_unordered(AT_ONCE).try_collect::<Vec<_>>();
        let checked = if self.directory().is_some() { block_on(checks)? } else { self.in_bucket(checks)? };
        let damaged: Vec<_> = checked.into_iter().flatten().collect();
        damaged.iter().try_for_each(|digest| self.quarantine(digest))?;
        Ok(damaged)
    }
}

impl SavedBlob {
    fn has_changed(&self, since: Option<OffsetDateTime>) -> bool {
        // Without a snapshot, all copies are those of an interrupted run, which has hashed them.
        since.is_some_and(|since| self.modified >= since)
    }
}

/// The shares take turns by the number of the `run`, so no position has to be stored.
fn due(
    copies: &HashMap<Digest, SavedBlob>,
    since: Option<OffsetDateTime>,
    run: u64,
) -> Vec<(Digest, SavedBlob)> {
    let bytes: u64 = copies.values().map(|copy| copy.size.max(BLOB_BYTES_MIN)).sum();
    // With powers of two, a backup that grows skips no blob's turn for long.
    let shares = bytes.div_ceil(SHARE_BYTES).next_power_of_two().min(SHARES_MAX);
    let has_turn = |digest: &Digest| {
        digest.as_bytes().first().is_some_and(|byte| u64::from(*byte) % shares == run % shares)
    };
    let due = copies.iter().filter(|(digest, copy)| copy.has_changed(since) || has_turn(digest));
    due.map(|(digest, copy)| (*digest, *copy)).collect()
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;

    use super::*;

    #[test]
    fn a_run_hashes_what_has_changed_and_a_month_of_runs_everything() {
        let since = OffsetDateTime::UNIX_EPOCH + time::Duration::DAY;
        let old = SavedBlob { size: 1 << 30, modified: OffsetDateTime::UNIX_EPOCH };
        let mut copies: HashMap<_, _> = (0..=255).map(|byte| (Digest::sha256(&[byte]), old)).collect();
        let changed = Digest::sha256(b"changed");
        copies.insert(changed, SavedBlob { modified: since, ..old });
        let mut hashed = HashSet::new();
        for run in 7..7 + SHARES_MAX {
            let due = due(&copies, Some(since), run);
            assert!(due.len() < 30 && due.iter().any(|(digest, _)| *digest == changed));
            hashed.extend(due.into_iter().map(|(digest, _)| digest));
        }
        assert_eq!(hashed.len(), copies.len());
    }
}

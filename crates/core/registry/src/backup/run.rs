//! Takes one backup: the catalog, then the blobs that the target lacks, then pruning.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::num::NonZeroUsize;

use gossamer_oci::Digest;
use tracing::warn;

use super::SavedKeys;
use super::catalog_copy::{attachments, registry_id};
use super::{Attachments, BackupError, BackupReport, CatalogCopy, Directory, PruneReport, Target, failing};
use crate::catalog::rows;
use crate::outage::describe;
use crate::relocation::content::ByteProgress;
use crate::store::Store;
use crate::{Config, ProgressCallback};

/// Snapshots taken before a backup gives up. Each round copies only what is new, so the second is short.
const ROUNDS_MAX: usize = 8;

/// What a snapshot keeps of the core beside which it is taken.
#[derive(Clone, Copy)]
pub struct CoreState<'a> {
    pub name: &'a str,
    pub attachments: &'a Attachments,
    /// Whether only another core has the root key. Its files are then taken over from the newest snapshot, or pruning
    /// would in time remove the last copy of that key.
    pub lacks_root: bool,
    pub keys: SavedKeys,
    /// Whether a file is one of those. The others, such as the accounts, are always this core's.
    pub is_of_identity: &'a dyn Fn(&str) -> bool,
    /// Whether such files are from before the last rotation of the root.
    pub is_outdated: &'a dyn Fn(&Attachments) -> bool,
}

struct Run<'a> {
    config: &'a Config,
    from: Store,
    core: CoreState<'a>,
    on_progress: &'a ProgressCallback,
}

/// The blobs that were new.
#[derive(Default)]
struct Copied {
    blobs: Cell<u64>,
    bytes: Cell<u64>,
}

// === impl Target ===

impl Target {
    /// Adds a snapshot of a registry, whose cores may run. If it is whole, only the newest `keep` remain.
    pub fn back_up(
        &self,
        config: &Config,
        core: CoreState<'_>,
        keep: Option<NonZeroUsize>,
        on_progress: &ProgressCallback,
    ) -> Result<BackupReport, BackupError> {
        let run = Run { config, from: Store::open_to_read(config)?, core, on_progress };
        let registry = registry_id(config)?;
        self.check_apart(&run.from)?;
        let mut backups = Directory::create(self, core.name, &registry)?;
        run.refuse_plain_keys(&backups)?;
        // Only an earlier snapshot may still have the missing key, even if it lacks another.
        let keep = keep.filter(|_| core.keys != SavedKeys::Incomplete);
        let mut report = match (run.take(&mut backups), keep) {
            // These would go anyway. As many as were asked for stay, even if the second attempt fails too.
            (Err(error), Some(keep)) if error.is_full() && self.numbers()?.len() > keep.get() => {
                // A full bucket may refuse to renew the lease.
                drop(backups);
                let pruned = self.prune(keep, on_progress)?;
                warn!(removed = ?pruned.removed, "There was no room, so older restore points were removed first");
                backups = Directory::create(self, core.name, &registry)?;
                run.take(&mut backups)?.with(pruned)
            }
            (taken, _) => taken?,
        };
        if report.damaged.is_empty()
            && core.keys != SavedKeys::Incomplete
            && let Err(error) = super::record::write(config)
        {
            warn!(
                error = describe(&error),
                "The backup is whole, but cannot tell the cores so; `gossamer doctor` misses it"
            );
        }
        if let Some(keep) = keep.filter(|_| report.damaged.is_empty()) {
            let number = report.snapshot.number;
            let pruned = backups.prune(keep, on_progress);
            report = report
                .with(pruned.map_err(|error| BackupError::NotPruned { number, source: Box::new(error) })?);
        }
        Ok(report)
    }
}

// === impl Run ===

impl Run<'_> {
    fn take(&self, backups: &mut Directory) -> Result<BackupReport, BackupError> {
        let scratch = backups.prepare()?;
        let (identity_from, core, keys, files) = match self.earlier_identity(backups)? {
            Some((number, mut files)) => {
                let CoreState { attachments, is_of_identity, .. } = self.core;
                files.retain(|name, _| is_of_identity(name));
                files.extend(attachments.clone().into_iter().filter(|(name, _)| !is_of_identity(name)));
                (Some(number), backups.core(number)?, backups.keys(number)?, files)
            }
            None => (None, self.core.name.to_owned(), self.core.keys, self.core.attachments.clone()),
        };
        let set_aside = backups.target.set_damaged_aside(self.on_progress)?;
        let copied = Copied::default();
        let mut suspects = BTreeSet::new();
        for _ in 0..ROUNDS_MAX {
            let catalog = CatalogCopy::of(self.config, &self.from, &scratch, self.on_progress)?;
            let lacking = self.copy_blobs(&catalog, &backups.target, &copied)?;
            if lacking.is_subset(&suspects) {
                return Ok(BackupReport {
                    snapshot: backups.add(catalog, (&core, keys), &files)?,
                    copied_blobs: copied.blobs.get(),
                    copied_bytes: copied.bytes.get(),
                    damaged: lacking.into_iter().collect(),
                    set_aside,
                    removed: Vec::new(),
                    freed_bytes: 0,
                    identity_from,
                    lacks_root_key: self.core.lacks_root && identity_from.is_none(),
                    identity_is_outdated: identity_from.is_some() && (self.core.is_outdated)(&files),
                });
            }
            suspects = lacking;
        }
        Err(BackupError::Collecting)
    }

    /// One forgotten flag would expose the keys, and in time remove every snapshot that has the configuration.
    fn refuse_plain_keys(&self, backups: &Directory) -> Result<(), BackupError> {
        let is_plain = self.core.keys == SavedKeys::Plain && !self.core.lacks_root;
        let newest = backups.target.numbers()?.pop().filter(|_| is_plain);
        // A damaged record must not prevent the next backup.
        match newest.and_then(|number| backups.keys(number).ok()) {
            Some(SavedKeys::Encrypted | SavedKeys::Incomplete) => {
                Err(BackupError::Encrypted(backups.target.name.clone()))
            }
            Some(SavedKeys::Plain) | None => Ok(()),
        }
    }

    /// The snapshot whose attachments are kept in place of this core's.
    fn earlier_identity(&self, backups: &Directory) -> Result<Option<(u64, Attachments)>, BackupError> {
        let mut is_damaged = false;
        for number in backups.target.numbers()?.into_iter().rev() {
            if !self.core.lacks_root || backups.core(number)? == self.core.name {
                break;
            }
            match backups.inspect(number) {
                Err(BackupError::Damaged(_)) => {
                    warn!(
                        number,
                        "The catalog of a restore point is damaged, so the identity is taken from an earlier one"
                    );
                    is_damaged = true;
                }
                catalog => return Ok(Some((number, attachments(&*catalog?)?))),
            }
        }
        if is_damaged { Err(BackupError::NoRootKey) } else { Ok(None) }
    }

    /// Returns the blobs that the registry's store does not have whole.
    fn copy_blobs(
        &self,
        catalog: &CatalogCopy,
        to: &Target,
        copied: &Copied,
    ) -> Result<BTreeSet<Digest>, BackupError> {
        let present = to.blobs()?;
        let moved = ByteProgress::new("blobs", rows::linked_blobs(&*catalog.database)?.1, self.on_progress);
        Ok(failing(&*catalog.database, async |digest, stored| {
            let size = stored.size;
            if present.get(&digest).is_some_and(|saved| saved.size == size) {
                moved.add(size);
            } else if to.store.take(&self.from, (digest, stored), &moved).await?.is_some() {
                copied.blobs.set(copied.blobs.get() + 1);
                copied.bytes.set(copied.bytes.get() + size);
            } else {
                return Ok(false);
            }
            Ok(true)
        })?)
    }
}

// === impl BackupReport ===

impl BackupReport {
    fn with(mut self, pruned: PruneReport) -> Self {
        self.removed.extend(pruned.removed);
        self.freed_bytes += pruned.freed_bytes;
        self
    }
}

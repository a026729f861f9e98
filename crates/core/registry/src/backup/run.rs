//! Takes one backup: the catalog, then the blobs that the target lacks, then pruning.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::io;
use std::num::NonZeroUsize;

use gossamer_oci::Digest;
use tracing::warn;

use super::catalog_copy::{attachments, registry_id};
use super::record::{self, Moment};
use super::{Attachments, BackupError, BackupReport, CatalogCopy, Directory, PruneReport, Target, failing};
use super::{SavedKeys, SavedSecrets};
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
    /// Whether a file is one of those. The others, such as the accounts, are always this core's.
    pub is_of_identity: &'a dyn Fn(&str) -> bool,
    /// Whether such files are from before the last rotation of the root.
    pub is_outdated: &'a dyn Fn(&Attachments) -> bool,
    /// Turns the files into what the snapshot stores, also those that were taken over.
    pub seal: &'a dyn Fn(Attachments) -> io::Result<Attachments>,
    /// What that does to them.
    pub secrets: &'a SavedSecrets,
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
        run.refuse_to_stop_encrypting(&backups)?;
        // Only an earlier snapshot may still have the missing key, even if it lacks another.
        let keep = keep.filter(|_| core.secrets.keys != SavedKeys::Incomplete);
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
            && matches!(report.keys, SavedKeys::Plain | SavedKeys::Encrypted)
            && let Err(error) = record::write(config, Moment::Ended)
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
        let mut secrets = self.core.secrets.clone();
        let (identity_from, core, files) = match self.earlier_identity(backups)? {
            Some((number, mut files)) => {
                let CoreState { attachments, is_of_identity, .. } = self.core;
                files.retain(|name, _| is_of_identity(name));
                files.extend(attachments.clone().into_iter().filter(|(name, _)| !is_of_identity(name)));
                let earlier = backups.keys(number)?;
                if earlier.is_encrypted() {
                    secrets.keys = earlier;
                }
                (Some(number), backups.core(number)?, files)
            }
            None => (None, self.core.name.to_owned(), self.core.attachments.clone()),
        };
        let identity_is_outdated = identity_from.is_some() && (self.core.is_outdated)(&files);
        let files = (self.core.seal)(files).map_err(BackupError::Encrypt)?;
        let set_aside = backups.target.set_damaged_aside(self.on_progress)?;
        let copied = Copied::default();
        let mut suspects = BTreeSet::new();
        for _ in 0..ROUNDS_MAX {
            let catalog = CatalogCopy::of(self.config, &self.from, &scratch, self.on_progress)?;
            let lacking = self.copy_blobs(&catalog, &backups.target, &copied)?;
            if lacking.is_subset(&suspects) {
                return Ok(BackupReport {
                    keys: secrets.keys,
                    snapshot: backups.add(catalog, (&core, secrets), &files)?,
                    copied_blobs: copied.blobs.get(),
                    copied_bytes: copied.bytes.get(),
                    damaged: lacking.into_iter().collect(),
                    set_aside,
                    removed: Vec::new(),
                    freed_bytes: 0,
                    last_with_keys: None,
                    identity_from,
                    lacks_root_key: self.core.lacks_root && identity_from.is_none(),
                    identity_is_outdated,
                });
            }
            suspects = lacking;
            if let Err(error) = record::write(self.config, Moment::CatchesUp) {
                warn!(
                    error = describe(&error),
                    "Cannot ask the cores to keep replaced indexes for this backup"
                );
            }
        }
        Err(BackupError::Collecting)
    }

    /// One forgotten flag would in time remove every snapshot that has the keys and the configuration.
    fn refuse_to_stop_encrypting(&self, backups: &Directory) -> Result<(), BackupError> {
        let has_encrypted = backups.target.newest_secrets()?.is_some_and(|newest| newest.keys.is_encrypted());
        if has_encrypted && self.core.secrets.keys == SavedKeys::Plain && !self.core.lacks_root {
            return Err(BackupError::Encrypted(backups.target.name.clone()));
        }
        Ok(())
    }

    /// The snapshot whose attachments are kept in place of this core's.
    fn earlier_identity(&self, backups: &Directory) -> Result<Option<(u64, Attachments)>, BackupError> {
        let mut is_damaged = false;
        for number in backups.target.numbers()?.into_iter().rev() {
            if !self.core.lacks_root || backups.core(number)? == self.core.name {
                break;
            }
            if backups.keys(number)? == SavedKeys::LeftOut {
                continue;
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
        self.last_with_keys = pruned.last_with_keys;
        self
    }
}

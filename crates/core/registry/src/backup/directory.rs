//! The backups of one registry: `backup.json`, `blobs/`, and for each snapshot `snapshots/N.db` and `N.json`.
//!
//! A snapshot exists once its `.json` does, which is written last and removed first.

use std::fs::{self, DirBuilder, File};
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use gossamer_disk::Format;
use gossamer_oci::Digest;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::json;
use time::OffsetDateTime;

use super::access::{Access, Lock};
use super::medium::digest;
use super::{Attachments, BackupError, CatalogCopy, HEADER, SavedKeys, SavedSecrets, Target};
use crate::blobs::files::present;
use crate::catalog::sql::Database;
use crate::catalog::{rows, snapshot};

const FORMAT: Format = Format::new("the backup", 1);
const SNAPSHOTS: &str = "snapshots";

/// A writer's unfinished files, in a directory.
const UPLOADS: &str = "uploads";

/// One snapshot.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[non_exhaustive]
pub struct SnapshotInfo {
    /// Counts from 1, so that a clock that is set back cannot change the order.
    pub number: u64,
    #[serde(with = "time::serde::rfc3339")]
    pub time: OffsetDateTime,
    /// The sequence of the newest event.
    pub head: u64,
    pub blobs: u64,
    pub bytes: u64,
    /// The digest of its catalog's file.
    pub catalog: Digest,
}

/// The content of `N.json`.
#[derive(Deserialize, Serialize)]
struct Record {
    #[serde(flatten)]
    info: SnapshotInfo,
    /// The core whose files are attached. Without it, that of the header.
    core: Option<String>,
    #[serde(flatten)]
    secrets: SavedSecrets,
}

/// Never rewritten, since a directory's lock is on this file.
#[derive(Deserialize)]
struct Header {
    /// The core that made the first backup.
    core: String,
    /// Missing in the backups that 0.1.0 began.
    registry: Option<String>,
}

/// Open backups: one writer, or any number of readers.
pub(super) struct Directory {
    pub(super) target: Target,
    header: Header,
    lock: Lock,
}

/// The snapshots in a directory of backups, oldest first. Blocks.
pub fn snapshots(directory: &Path) -> Result<Vec<SnapshotInfo>, BackupError> {
    Target::parse(directory, None)?.snapshots()
}

// === impl Directory ===

impl Directory {
    /// Opens the backups of `registry` for writing, or begins them.
    pub(super) fn create(target: &Target, core: &str, registry: &str) -> Result<Self, BackupError> {
        let mut lease = None;
        if target.read(HEADER)?.is_none() {
            target.check_unused()?;
            target.make_folders(&[""])?;
            // Otherwise two registries that begin at once would each read their own header.
            lease = target.directory().is_none().then(|| target.lock(Access::Write)).transpose()?;
            if target.read(HEADER)?.is_none() {
                target.write_json(
                    HEADER,
                    &json!({ "format": FORMAT.version(), "core": core, "registry": registry }),
                )?;
            }
        }
        let directory = match lease {
            Some(lock) => Self { target: target.clone(), header: target.header()?, lock },
            None => Self::open(target, Access::Write)?,
        };
        let is_ours = match directory.registry()? {
            Some(owner) => owner == registry,
            None => directory.header.core == core || target.numbers()?.is_empty(),
        };
        if !is_ours {
            return Err(BackupError::OtherCore {
                directory: target.name.clone(),
                core: directory.header.core,
            });
        }
        Ok(directory)
    }

    /// Needs no free space, and for reading works on a read-only medium.
    pub(super) fn open(target: &Target, access: Access) -> Result<Self, BackupError> {
        Ok(Self { target: target.clone(), header: target.header()?, lock: target.lock(access)? })
    }

    /// The registry that these are the backups of, if the header or a snapshot tells.
    fn registry(&self) -> Result<Option<String>, BackupError> {
        if self.header.registry.is_some() {
            return Ok(self.header.registry.clone());
        }
        for number in self.target.numbers()?.into_iter().rev() {
            match self.inspect(number) {
                // Damage must not prevent the next backup.
                Err(BackupError::Damaged(_) | BackupError::File { .. }) => {}
                catalog => return Ok(Some(snapshot::registry_id(&*catalog?)?)),
            }
        }
        Ok(None)
    }

    /// Fails if another writer may have taken over. Called before each step that could harm that one's snapshots.
    pub(super) fn confirm(&mut self) -> Result<(), BackupError> {
        match &self.lock {
            Lock::File { .. } => {}
            Lock::Refused => self.lock = self.target.lock(Access::Write)?,
            Lock::Lease(lease) if self.target.in_bucket(lease.confirm())? => {}
            Lock::Lease(_) => return Err(BackupError::LeaseLost(self.target.name.clone())),
        }
        Ok(())
    }

    /// Removes what an interrupted command left unfinished.
    pub(super) fn sweep(&self) -> Result<(), BackupError> {
        if self.target.directory().is_some() {
            self.target.on_disk(UPLOADS, |path| present(fs::remove_dir_all(path)))?;
        }
        let names = self.target.names(SNAPSHOTS)?;
        let catalogs = names.iter().filter_map(|name| name.strip_suffix(".db")?.parse::<u64>().ok());
        let unfinished = catalogs.filter(|number| !names.contains(&format!("{number}.json")));
        self.target.remove(unfinished.map(|number| name(number, "db")).collect())
    }

    /// Makes ready for a new snapshot. Returns where its catalog may be copied to.
    pub(super) fn prepare(&self) -> Result<PathBuf, BackupError> {
        // Without a lease, the blobs that the snapshot relies on could be pruned meanwhile.
        if matches!(self.lock, Lock::Refused) {
            return Err(BackupError::Bucket {
                place: self.target.name.clone(),
                source: crate::Error::StorageFull,
            });
        }
        self.sweep()?;
        self.target.make_folders(&[UPLOADS, "blobs", SNAPSHOTS])?;
        Ok(self.target.directory().map_or_else(std::env::temp_dir, |root| root.join(UPLOADS)))
    }

    /// Makes a snapshot of `catalog`, whose blobs are here, with the files of `core`.
    pub(super) fn add(
        &mut self,
        catalog: CatalogCopy,
        (core, secrets): (&str, SavedSecrets),
        attachments: &Attachments,
    ) -> Result<SnapshotInfo, BackupError> {
        let target = self.target.clone();
        let number = target.numbers()?.last().map_or(1, |last| last + 1);
        let (blobs, bytes) = rows::linked_blobs(&*catalog.database)?;
        let head = catalog.database.integer("SELECT head FROM log")?.unsigned_abs();
        let time = catalog.time;
        let file = catalog.finish(attachments)?;
        let added = target.upload(&name(number, "db"), &file, || self.confirm()).and_then(|catalog| {
            let info = SnapshotInfo { number, time, head, blobs, bytes, catalog };
            let record = Record { info, core: Some(core.to_owned()), secrets };
            self.confirm()?;
            target.write_json(&name(number, "json"), &record).map(|()| record.info)
        });
        if added.is_err() {
            // The catalog has keys. If it cannot be removed now, the next writer does that.
            drop(self.confirm().and_then(|()| self.sweep()));
        }
        added
    }

    /// Removes a snapshot, durably, but not its blobs.
    pub(super) fn remove(&self, number: u64) -> Result<(), BackupError> {
        self.target.remove(vec![name(number, "json")])?;
        self.target.remove(vec![name(number, "db")])?;
        self.target.sync(SNAPSHOTS)
    }

    /// The core whose files a snapshot has.
    pub(super) fn core(&self, number: u64) -> Result<String, BackupError> {
        Ok(self.target.record(number)?.core.unwrap_or_else(|| self.header.core.clone()))
    }

    pub(super) fn keys(&self, number: u64) -> Result<SavedKeys, BackupError> {
        Ok(self.target.record(number)?.secrets.keys)
    }

    /// A snapshot, with a verified copy of its catalog on the disk of `TMPDIR`.
    pub(super) fn load(&self, number: u64) -> Result<(SnapshotInfo, CatalogCopy), BackupError> {
        let info = self.target.record(number)?.info;
        let scratch = std::env::temp_dir();
        let catalog = CatalogCopy::load(info.time, &scratch, |file| {
            self.target.download(&name(number, "db"), file, &scratch)?;
            let actual = digest(file).map_err(BackupError::at(&scratch))?;
            (actual == info.catalog).then_some(()).ok_or(BackupError::Damaged(number))
        })?;
        Ok((info, catalog))
    }

    /// The verified catalog of a snapshot, which may have an earlier version. In a directory, this takes no space.
    pub(super) fn inspect(&self, number: u64) -> Result<Box<dyn Database>, BackupError> {
        let Some(root) = self.target.directory() else { return Ok(self.load(number)?.1.database) };
        let name = name(number, "db");
        if self.target.on_disk(&name, |path| digest(&File::open(path)?))?
            != self.target.record(number)?.info.catalog
        {
            return Err(BackupError::Damaged(number));
        }
        Ok(snapshot::open_in_place(&root.join(name))?)
    }
}

// === impl Target ===

impl Target {
    /// The snapshots, oldest first.
    pub fn snapshots(&self) -> Result<Vec<SnapshotInfo>, BackupError> {
        self.header()?;
        // No lock is held, so one may be pruned meanwhile.
        self.numbers()?
            .into_iter()
            .filter_map(|number| self.read_json(&name(number, "json")).transpose())
            .collect()
    }

    /// The numbers of the snapshots, in order.
    pub(super) fn numbers(&self) -> Result<Vec<u64>, BackupError> {
        let names = self.names(SNAPSHOTS)?;
        let mut numbers: Vec<_> =
            names.iter().filter_map(|name| name.strip_suffix(".json")?.parse().ok()).collect();
        numbers.sort_unstable();
        Ok(numbers)
    }

    pub(super) fn recorded_secrets(&self, number: u64) -> Result<SavedSecrets, BackupError> {
        Ok(self.record(number)?.secrets)
    }

    /// When a snapshot was complete.
    pub(super) fn snapshot_written(&self, number: u64) -> Result<Option<OffsetDateTime>, BackupError> {
        self.modified(&name(number, "json"))
    }

    fn header(&self) -> Result<Header, BackupError> {
        self.read_json(HEADER)?.ok_or_else(|| BackupError::NoBackup(self.name.clone()))
    }

    fn record(&self, number: u64) -> Result<Record, BackupError> {
        self.read_json(&name(number, "json"))?.ok_or_else(|| BackupError::NoSnapshot(self.name.clone()))
    }

    /// Only for this user, since snapshots contain all content and the hashes of passwords.
    pub(super) fn make_folders(&self, folders: &[&str]) -> Result<(), BackupError> {
        if self.directory().is_some() {
            let make = |path: &Path| DirBuilder::new().recursive(true).mode(0o700).create(path);
            folders.iter().try_for_each(|folder| self.on_disk(folder, make))?;
        }
        self.sync("")
    }

    fn read_json<T: DeserializeOwned>(&self, name: &str) -> Result<Option<T>, BackupError> {
        let value = self.read(name)?.map(|json| FORMAT.from_json(&json));
        value.transpose().map_err(BackupError::at(&self.name.join(name)))
    }

    fn write_json(&self, name: &str, value: &impl Serialize) -> Result<(), BackupError> {
        let json = serde_json::to_vec_pretty(value).map_err(io::Error::from);
        self.write(name, json.map_err(BackupError::at(&self.name.join(name)))?)
    }
}

fn name(number: u64, extension: &str) -> String {
    format!("{SNAPSHOTS}/{number}.{extension}")
}

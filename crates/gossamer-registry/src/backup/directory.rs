//! A directory of backups: `backup.json`, `blobs/`, and for each snapshot `snapshots/N.db` and `N.json`.
//!
//! A snapshot exists once its `.json` does, which is written last and removed first.

use std::fs::{self, DirBuilder, File, TryLockError};
use std::io::{self, BufRead, BufReader};
use std::num::NonZeroUsize;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use gossamer_disk::{Format, Readers};
use gossamer_oci::{Algorithm, Digest, Hasher};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::json;
use time::OffsetDateTime;

use super::{Attachments, BackupError, CatalogCopy};
use crate::catalog::rows;
use crate::store::Store;

const FORMAT: Format = Format::new("the backup", 1);
const HEADER: &str = "backup.json";
const SNAPSHOTS: &str = "snapshots";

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

#[derive(Deserialize)]
struct Header {
    core: String,
}

/// An open directory: one writer, or any number of readers.
pub(super) struct Directory {
    pub(super) root: PathBuf,
    pub(super) core: String,
    pub(super) store: Store,
    _lock: File,
}

/// The snapshots in a directory of backups, oldest first. Blocks.
pub fn snapshots(directory: &Path) -> Result<Vec<SnapshotInfo>, BackupError> {
    header(directory)?;
    numbers(directory)?.into_iter().map(|number| read(&path(directory, number, "json"))).collect()
}

// === impl Directory ===

impl Directory {
    /// Opens it for writing, and removes what an interrupted backup left unfinished.
    pub(super) fn create(root: &Path, core: &str) -> Result<Self, BackupError> {
        // Snapshots contain the key of the certificate authority.
        let private = |path: &Path| {
            DirBuilder::new().recursive(true).mode(0o700).create(path).map_err(BackupError::at(path))
        };
        private(root)?;
        if !root.join(HEADER).exists() {
            // The root of a filesystem counts as empty.
            let is_other = |name: &str| name != "lost+found" && !name.starts_with('.');
            if names(root)?.iter().any(|name| is_other(name)) {
                return Err(BackupError::NotEmpty(root.to_owned()));
            }
            write(&root.join(HEADER), &json!({ "format": FORMAT.version(), "core": core }))?;
        }
        let directory = Self::lock(root, true)?;
        if directory.core != core {
            return Err(BackupError::OtherCore { directory: root.to_owned(), core: directory.core });
        }
        let scratch = directory.scratch();
        if scratch.exists() {
            fs::remove_dir_all(&scratch).map_err(BackupError::at(&scratch))?;
        }
        [scratch, root.join("blobs"), root.join(SNAPSHOTS)].iter().try_for_each(|path| private(path))?;
        gossamer_disk::sync_directory(root).map_err(BackupError::at(root))?;
        Ok(directory)
    }

    /// Opens it for reading, which works on a read-only medium.
    pub(super) fn open(root: &Path) -> Result<Self, BackupError> {
        Self::lock(root, false)
    }

    fn lock(root: &Path, exclusive: bool) -> Result<Self, BackupError> {
        let (Header { core }, path) = (header(root)?, root.join(HEADER));
        // NFS grants an exclusive lock only to a writer.
        let lock = File::options().read(true).write(exclusive).open(&path).map_err(BackupError::at(&path))?;
        match if exclusive { lock.try_lock() } else { lock.try_lock_shared() } {
            Ok(()) => Ok(Self { root: root.to_owned(), core, store: Store::at(root), _lock: lock }),
            Err(TryLockError::WouldBlock) => Err(BackupError::InUse(root.to_owned())),
            Err(TryLockError::Error(source)) => Err(BackupError::File { path, source }),
        }
    }

    /// For a writer's unfinished files.
    pub(super) fn scratch(&self) -> PathBuf {
        self.store.files.uploads()
    }

    /// Makes a snapshot of `catalog`, whose blobs are here.
    pub(super) fn add(
        &self,
        catalog: CatalogCopy,
        attachments: &Attachments,
    ) -> Result<SnapshotInfo, BackupError> {
        let number = numbers(&self.root)?.last().map_or(1, |last| last + 1);
        let (blobs, bytes) = rows::linked_blobs(&*catalog.database)?;
        let head = catalog.database.integer("SELECT head FROM log")?.unsigned_abs();
        let (file, time) = (path(&self.root, number, "db"), catalog.time);
        catalog.save(attachments, &file)?;
        let catalog = digest(&file).map_err(BackupError::at(&file))?;
        let info = SnapshotInfo { number, time, head, blobs, bytes, catalog };
        write(&path(&self.root, number, "json"), &info)?;
        Ok(info)
    }

    /// A snapshot, by default the newest, with a verified copy of its catalog below `scratch`.
    pub(super) fn load(
        &self,
        number: Option<u64>,
        scratch: &Path,
    ) -> Result<(SnapshotInfo, CatalogCopy), BackupError> {
        let found =
            numbers(&self.root)?.into_iter().rfind(|found| number.is_none_or(|number| number == *found));
        let number = found.ok_or_else(|| BackupError::NoSnapshot(self.root.clone()))?;
        let info: SnapshotInfo = read(&path(&self.root, number, "json"))?;
        let file = path(&self.root, number, "db");
        if digest(&file).map_err(BackupError::at(&file))? != info.catalog {
            return Err(BackupError::Damaged(number));
        }
        let catalog = CatalogCopy::load(&file, info.time, scratch)?;
        Ok((info, catalog))
    }

    /// Removes all but the newest snapshots, and the blobs that none of those has. Returns both amounts.
    pub(super) fn prune(&self, keep: NonZeroUsize) -> Result<(Vec<u64>, u64), BackupError> {
        let mut removed = numbers(&self.root)?;
        let kept = removed.split_off(removed.len().saturating_sub(keep.get()));
        // First of all, since nothing may go if one of those that stay is unreadable.
        let mut needed = std::collections::HashSet::new();
        for number in kept {
            let (_, catalog) = self.load(Some(number), &self.scratch())?;
            needed.extend(super::failing(&*catalog.database, async |_, _| Ok(false))?);
        }
        let remove = || -> io::Result<u64> {
            for number in &removed {
                fs::remove_file(path(&self.root, *number, "json"))?;
                fs::remove_file(path(&self.root, *number, "db"))?;
            }
            gossamer_disk::sync_directory(&self.root.join(SNAPSHOTS))?;
            let (files, mut freed) = (&self.store.files, 0);
            for folder in files.folders()? {
                for digest in folder.digests()?.iter().filter(|digest| !needed.contains(digest)) {
                    freed += fs::metadata(files.blob(digest))?.len();
                    files.remove(digest)?;
                }
            }
            Ok(freed)
        };
        let freed = remove().map_err(BackupError::at(&self.root))?;
        Ok((removed, freed))
    }
}

fn header(root: &Path) -> Result<Header, BackupError> {
    let path = root.join(HEADER);
    if path.try_exists().map_err(BackupError::at(&path))? {
        read(&path)
    } else {
        Err(BackupError::NoBackup(root.to_owned()))
    }
}

fn path(root: &Path, number: u64, extension: &str) -> PathBuf {
    root.join(SNAPSHOTS).join(format!("{number}.{extension}"))
}

/// The numbers of the snapshots, in order.
fn numbers(root: &Path) -> Result<Vec<u64>, BackupError> {
    let names = names(&root.join(SNAPSHOTS))?;
    let mut numbers: Vec<_> =
        names.iter().filter_map(|name| name.strip_suffix(".json")?.parse().ok()).collect();
    numbers.sort_unstable();
    Ok(numbers)
}

fn names(directory: &Path) -> Result<Vec<String>, BackupError> {
    let entries = fs::read_dir(directory).map_err(BackupError::at(directory))?;
    let names = entries.map(|entry| Ok(entry?.file_name().display().to_string()));
    names.collect::<io::Result<_>>().map_err(BackupError::at(directory))
}

fn read<T: DeserializeOwned>(path: &Path) -> Result<T, BackupError> {
    fs::read(path).and_then(|json| FORMAT.from_json(&json)).map_err(BackupError::at(path))
}

fn write(path: &Path, value: &impl Serialize) -> Result<(), BackupError> {
    let json = serde_json::to_vec_pretty(value).map_err(io::Error::from);
    json.and_then(|json| gossamer_disk::replace(path, &json, Readers::Owner)).map_err(BackupError::at(path))
}

fn digest(path: &Path) -> io::Result<Digest> {
    let (mut file, mut hasher) = (BufReader::new(File::open(path)?), Hasher::new(Algorithm::Sha256));
    while !file.fill_buf()?.is_empty() {
        hasher.update(file.buffer());
        file.consume(file.buffer().len());
    }
    Ok(hasher.finish())
}

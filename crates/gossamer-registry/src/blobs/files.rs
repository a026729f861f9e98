//! Blobs in files: finished ones named after their digest, unfinished ones after their upload.
//!
//! A file named after a digest has no meaning by itself: the catalog determines which blobs exist. Publishing may
//! therefore replace a file that a crash left behind, and a file that was never linked is garbage.

use std::collections::HashSet;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use gossamer_oci::Digest;
use rustix::fs::{Mode, OFlags};
use time::OffsetDateTime;
use tracing::warn;

use crate::failpoint::failpoint;
use crate::uploads::UploadId;

/// The number of digits that name a blob's folder: 256 folders keep each one small up to millions of blobs.
const FOLDER_DIGITS: usize = 2;

/// The folders `blobs`, `uploads` and `quarantine` of the registry, in a single filesystem.
#[derive(Clone, Debug)]
pub(crate) struct Files {
    root: PathBuf,
}

/// A folder with some of the blobs.
#[derive(Clone, Debug)]
pub(crate) struct BlobFolder {
    algorithm: String,
    path: PathBuf,
}

// === impl Files ===

impl Files {
    /// Creates missing folders, durably.
    pub(crate) fn open(root: &Path) -> io::Result<Self> {
        let files = Self::at(root);
        for folder in ["blobs", "uploads", "quarantine"] {
            make_folder(&root.join(folder))?;
        }
        Ok(files)
    }

    /// Creates nothing.
    pub(crate) fn at(root: &Path) -> Self {
        Self { root: root.to_owned() }
    }

    /// Where a blob is: `blobs/<algorithm>/<2 hex>/<hex>`.
    pub(crate) fn blob(&self, digest: &Digest) -> PathBuf {
        let hex = digest.hex();
        let folder = hex.get(..FOLDER_DIGITS).unwrap_or_default();
        self.root.join("blobs").join(digest.algorithm().as_str()).join(folder).join(&hex)
    }

    pub(crate) fn upload(&self, id: &UploadId) -> PathBuf {
        self.uploads().join(id.to_string())
    }

    pub(crate) fn uploads(&self) -> PathBuf {
        self.root.join("uploads")
    }

    /// Moves a synced file to the place for its digest, and syncs the folder. Durable when it returns.
    pub(crate) fn publish(&self, upload: &Path, digest: &Digest) -> io::Result<()> {
        let target = self.blob(digest);
        let folder = parent(&target)?;
        failpoint("publish.rename")?;
        match fs::rename(upload, &target) {
            Err(error) if error.kind() == io::ErrorKind::NotFound && upload.exists() => {
                make_folder(folder)?;
                fs::rename(upload, &target)?;
            }
            renamed => renamed?,
        }
        failpoint("publish.sync-folder")?;
        sync_folder(folder)
    }

    /// Moves a damaged blob out of the way and keeps it for inspection.
    pub(crate) fn quarantine(&self, digest: &Digest) -> io::Result<()> {
        let name = format!("{}-{}", digest.algorithm(), digest.hex());
        let blob = self.blob(digest);
        fs::rename(&blob, self.root.join("quarantine").join(name))?;
        sync_folder(parent(&blob)?)
    }

    /// Removes a blob, if it exists.
    pub(crate) fn remove(&self, digest: &Digest) -> io::Result<()> {
        match fs::remove_file(self.blob(digest)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            removed => removed,
        }
    }

    /// The folders that hold the blobs.
    pub(crate) fn folders(&self) -> io::Result<Vec<BlobFolder>> {
        let mut folders = Vec::new();
        for algorithm in fs::read_dir(self.root.join("blobs"))? {
            let algorithm = algorithm?;
            let name = algorithm.file_name().display().to_string();
            for folder in fs::read_dir(algorithm.path())? {
                folders.push(BlobFolder { algorithm: name.clone(), path: folder?.path() });
            }
        }
        Ok(folders)
    }

    /// Removes the file of an upload, if there is one.
    pub(crate) fn discard(&self, id: &UploadId) -> io::Result<()> {
        failpoint("discard.remove")?;
        match fs::remove_file(self.upload(id)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            removed => removed,
        }
    }

    /// Removes files in `uploads` that belong to no upload and were left by a crash. Returns their number.
    pub(crate) fn sweep(&self, keep: &HashSet<UploadId>) -> io::Result<usize> {
        let mut swept = 0;
        for entry in fs::read_dir(self.uploads())? {
            let path = entry?.path();
            let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
            if name.parse().is_ok_and(|id| keep.contains(&id)) {
                continue;
            }
            failpoint("sweep.remove")?;
            match fs::remove_file(&path) {
                Ok(()) => swept += 1,
                Err(error) => warn!(path = %path.display(), %error, "Cannot remove an orphaned file"),
            }
        }
        Ok(swept)
    }
}

// === impl BlobFolder ===

impl BlobFolder {
    pub(crate) fn digests(&self) -> io::Result<Vec<Digest>> {
        self.older_than(time::PrimitiveDateTime::MAX.assume_utc())
    }

    /// Blobs whose files were written before `before`. Ignores files that are not blobs.
    pub(crate) fn older_than(&self, before: OffsetDateTime) -> io::Result<Vec<Digest>> {
        let mut found = Vec::new();
        for file in fs::read_dir(&self.path)? {
            let file = file?;
            let name = format!("{}:{}", self.algorithm, file.file_name().display());
            if OffsetDateTime::from(file.metadata()?.modified()?) < before {
                found.extend(name.parse::<Digest>());
            }
        }
        Ok(found)
    }
}

/// Opens for reading; never follows symbolic links, which someone may have planted.
pub(crate) fn open_read(path: &Path) -> io::Result<File> {
    let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    Ok(rustix::fs::open(path, flags, Mode::empty())?.into())
}

/// Opens for reading and writing; creates the file if `new`.
pub(crate) fn open_write(path: &Path, new: bool) -> io::Result<File> {
    let mut flags = OFlags::RDWR | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    if new {
        flags |= OFlags::CREATE;
    }
    Ok(rustix::fs::open(path, flags, Mode::RUSR | Mode::WUSR)?.into())
}

/// Makes the entries of a folder durable.
pub(crate) fn sync_folder(folder: &Path) -> io::Result<()> {
    File::open(folder)?.sync_all()
}

/// Creates a folder and its parents, each durably.
fn make_folder(folder: &Path) -> io::Result<()> {
    if folder.is_dir() {
        return Ok(());
    }
    let above = parent(folder)?;
    make_folder(above)?;
    match fs::create_dir(folder) {
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => Ok(()),
        made => made.and_then(|()| failpoint("publish.folder")).and_then(|()| sync_folder(above)),
    }
}

fn parent(path: &Path) -> io::Result<&Path> {
    match path.parent() {
        Some(above) if !above.as_os_str().is_empty() => Ok(above),
        Some(_) => Ok(Path::new(".")),
        None => Err(io::Error::from(io::ErrorKind::InvalidInput)),
    }
}

#[cfg(test)]
mod tests;

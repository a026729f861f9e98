//! Blobs in files: finished ones named after their digest, unfinished ones after their upload.
//!
//! A file named after a digest has no meaning by itself: the catalog determines which blobs exist. Publishing may
//! therefore replace a file that a crash left behind, and a file that was never linked is garbage.

use std::collections::HashSet;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use gossamer_oci::{Algorithm, Digest};
use rustix::fs::{Mode, OFlags};
use time::OffsetDateTime;
use tracing::warn;

use crate::failpoint::failpoint;
use crate::model::UploadId;
use crate::reserve::Reserve;

/// The number of digits that name a blob's folder: 256 folders keep each one small up to millions of blobs.
const FOLDER_DIGITS: usize = 2;

/// The folders `blobs`, `uploads` and `quarantine` of the registry, in a single filesystem.
#[derive(Clone, Debug)]
pub(crate) struct Files {
    root: Arc<Path>,
}

/// A folder with some of the blobs.
#[derive(Clone, Debug)]
pub(crate) struct BlobFolder {
    location: String,
    path: PathBuf,
}

/// An existing file or object.
#[derive(Clone, Debug)]
pub(crate) struct ListedObject {
    pub(crate) location: String,
    pub(crate) size: u64,
    pub(crate) modified: OffsetDateTime,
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
        Self { root: root.into() }
    }

    pub(crate) fn blob(&self, digest: &Digest) -> PathBuf {
        self.root.join(location(digest))
    }

    pub(crate) fn last_backup(&self) -> PathBuf {
        self.root.join("last-backup")
    }

    pub(crate) fn reserve(&self) -> Reserve {
        Reserve::of(&self.root)
    }

    pub(crate) fn upload(&self, id: &UploadId) -> PathBuf {
        self.uploads().join(id.to_string())
    }

    pub(crate) fn uploads(&self) -> PathBuf {
        self.root.join("uploads")
    }

    /// Moves a synced file to the place for its digest, and syncs the folder. Durable when it returns.
    pub(crate) fn publish(&self, upload: &Path, digest: &Digest) -> io::Result<()> {
        let target = self.rename(upload, digest)?;
        failpoint("publish.sync-folder")?;
        sync_folder(parent(&target)?)
    }

    /// Moves a synced file to the place for its digest, and returns that. The new name is not durable yet.
    pub(super) fn rename(&self, upload: &Path, digest: &Digest) -> io::Result<PathBuf> {
        let target = self.blob(digest);
        failpoint("publish.rename")?;
        match fs::rename(upload, &target) {
            Err(error) if error.kind() == io::ErrorKind::NotFound && upload.exists() => {
                make_folder(parent(&target)?)?;
                fs::rename(upload, &target)?;
            }
            renamed => renamed?,
        }
        Ok(target)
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
        for algorithm in [Algorithm::Sha256, Algorithm::Sha512] {
            let path = self.root.join("blobs").join(algorithm.as_str());
            for folder in present(fs::read_dir(path))?.into_iter().flatten() {
                let folder = folder?;
                let location = format!("blobs/{algorithm}/{}", folder.file_name().display());
                folders.push(BlobFolder { location, path: folder.path() });
            }
        }
        folders.retain(|folder| folder.path.is_dir());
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
        Ok(self.list()?.iter().filter_map(|file| digest_of(&file.location)).collect())
    }

    /// The files in it, whether or not they are blobs.
    pub(crate) fn list(&self) -> io::Result<Vec<ListedObject>> {
        let mut found = Vec::new();
        for file in fs::read_dir(&self.path)? {
            let file = file?;
            if let Some(metadata) = present(file.metadata())?.filter(fs::Metadata::is_file) {
                let location = format!("{}/{}", self.location, file.file_name().display());
                found.push(ListedObject {
                    location,
                    size: metadata.len(),
                    modified: metadata.modified()?.into(),
                });
            }
        }
        Ok(found)
    }
}

/// Where a blob is in the store: `blobs/<algorithm>/<2 hex>/<hex>`.
pub(crate) fn location(digest: &Digest) -> String {
    let hex = digest.hex();
    format!("blobs/{}/{hex:.FOLDER_DIGITS$}/{hex}", digest.algorithm())
}

/// The blob after which a file or object is named.
pub(crate) fn digest_of(location: &str) -> Option<Digest> {
    match location.split('/').collect::<Vec<_>>().as_slice() {
        ["blobs", algorithm, folder, hex] | ["blobs", algorithm, folder, hex, _]
            if hex.starts_with(folder) =>
        {
            format!("{algorithm}:{hex}").parse().ok()
        }
        _ => None,
    }
}

pub(crate) fn present<T>(found: io::Result<T>) -> io::Result<Option<T>> {
    match found {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        found => found.map(Some),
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

//! Files that are complete or absent: written to a temporary file next to them, synced, then renamed.

use std::ffi::OsString;
use std::fs::{self, File, Permissions};
use std::io::{self, ErrorKind, Write as _};
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _, PermissionsExt as _, fchown};
use std::path::Path;

/// Who may read a file. Only its owner may write it.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub enum Readers {
    Owner,
    Everybody,
    /// Those whom the umask of the process allows.
    ByUmask,
}

/// How a file is replaced, where [`replace`] does not fit.
#[derive(Clone, Copy, Debug)]
#[must_use]
pub struct ReplaceOptions {
    readers: Readers,
    syncs: bool,
    keeps_owner: bool,
}

/// Replaces the file at `path`. After a crash it holds all of the old content or all of the new.
pub fn replace(path: &Path, content: &[u8], readers: Readers) -> io::Result<()> {
    ReplaceOptions::new(readers).replace(path, content)
}

/// Makes the names in a directory durable.
pub fn sync_directory(directory: &Path) -> io::Result<()> {
    File::open(directory)?.sync_all()
}

// === impl ReplaceOptions ===

impl ReplaceOptions {
    pub const fn new(readers: Readers) -> Self {
        Self { readers, syncs: true, keeps_owner: false }
    }

    /// Does not wait for the disk. The file survives a crash of the process, but may be empty after one of the machine.
    pub const fn unsynced(self) -> Self {
        Self { syncs: false, ..self }
    }

    /// Gives the file the owner of the one that it replaces, or else that of its directory.
    pub const fn keep_owner(self) -> Self {
        Self { keeps_owner: true, ..self }
    }

    /// Replaces the file at `path`. Concurrent writers take turns.
    pub fn replace(self, path: &Path, content: &[u8]) -> io::Result<()> {
        let (directory, name) = path.parent().zip(path.file_name()).ok_or(ErrorKind::InvalidInput)?;
        let directory = if directory.as_os_str().is_empty() { Path::new(".") } else { directory };
        // Always the same name, so that the next writer finds what a crash has left.
        let temporary = directory.join(OsString::from_iter([".".as_ref(), name, ".tmp".as_ref()]));
        let mode = match self.readers {
            Readers::Owner => 0o600,
            Readers::Everybody | Readers::ByUmask => 0o644,
        };
        let mut file = create_locked(&temporary, mode)?;
        let mut write = || {
            if !matches!(self.readers, Readers::ByUmask) {
                file.set_permissions(Permissions::from_mode(mode))?;
            }
            if self.keeps_owner {
                let (old, new) = (fs::metadata(path).or_else(|_| fs::metadata(directory))?, file.metadata()?);
                if (old.uid(), old.gid()) != (new.uid(), new.gid()) {
                    fchown(&file, Some(old.uid()), Some(old.gid()))?;
                }
            }
            file.write_all(content)?;
            if self.syncs {
                file.sync_all()?;
            }
            fs::rename(&temporary, path)
        };
        write().inspect_err(|_| drop(fs::remove_file(&temporary)))?;
        if self.syncs { sync_directory(directory) } else { Ok(()) }
    }
}

/// Creates a temporary file. Only the holder of its lock renames or removes it.
fn create_locked(path: &Path, mode: u32) -> io::Result<File> {
    loop {
        match File::options().write(true).create_new(true).mode(mode).open(path) {
            Ok(file) if lock(&file, path)? => return Ok(file),
            Ok(_) => {} // another writer took it for abandoned before it was locked
            Err(error) if error.kind() == ErrorKind::AlreadyExists => match remove_abandoned(path) {
                Err(error) if error.kind() != ErrorKind::NotFound => return Err(error),
                Ok(()) | Err(_) => {}
            },
            Err(error) => return Err(error),
        }
    }
}

/// Waits for the writer of a temporary file, and removes the file if that writer has died.
fn remove_abandoned(path: &Path) -> io::Result<()> {
    if !fs::symlink_metadata(path)?.is_file() {
        return fs::remove_file(path);
    }
    match File::options().write(true).open(path) {
        Ok(file) if lock(&file, path)? => fs::remove_file(path),
        Ok(_) => Ok(()),
        // What root has left must not lock out the owner of the directory.
        Err(error) if error.kind() == ErrorKind::PermissionDenied => fs::remove_file(path),
        Err(error) => Err(error),
    }
}

/// Waits for the lock of a file. Returns whether the file is still the one at `path`.
fn lock(file: &File, path: &Path) -> io::Result<bool> {
    file.lock()?;
    match fs::symlink_metadata(path) {
        Ok(named) => Ok(named.ino() == file.metadata()?.ino()),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(false),
        Err(error) => Err(error),
    }
}

#[cfg(test)]
mod tests;

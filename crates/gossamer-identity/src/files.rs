//! The small files of an identity directory, and who may read them.

use std::fs::{self, DirBuilder};
use std::io;
use std::os::unix::fs::{DirBuilderExt, PermissionsExt};
use std::path::Path;

use gossamer_disk::Format;
pub(crate) use gossamer_disk::{Readers, replace};

/// Covers keys, certificates, the token ledger and the evictions. Checked with the keys, which are read first.
pub(crate) const FORMAT: Format = Format::new("the identity directory", 1);

/// Only the node's user may list, read or write.
const DIRECTORY_MODE: u32 = 0o700;

/// The permission bits of the file's group, and of everybody else.
const GROUP: u32 = 0o070;
const OTHERS: u32 = 0o007;

/// Creates `directory` and its parents, inaccessible to other users.
pub(crate) fn create_directory(directory: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(DIRECTORY_MODE).create(directory)
}

/// The content of the file, `None` if there is no such file.
pub(crate) fn read(path: &Path) -> io::Result<Option<Vec<u8>>> {
    match fs::read(path) {
        Ok(content) => Ok(Some(content)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error),
    }
}

/// Like [`read`], but refuses a file that everybody may read or write. The group's access is taken away: Kubernetes adds
/// it at every mount of a volume with `fsGroup`.
pub(crate) fn read_private(path: &Path) -> io::Result<Option<Vec<u8>>> {
    let Some(content) = read(path)? else { return Ok(None) };
    let mode = fs::metadata(path)?.permissions().mode();
    if mode & OTHERS != 0 {
        return Err(io::Error::new(
            io::ErrorKind::PermissionDenied,
            "other users may read this private file; its mode must be 0600",
        ));
    }
    if mode & GROUP != 0 {
        // Only the owner can, and a platform that runs the node as another user each time relies on the group.
        drop(fs::set_permissions(path, fs::Permissions::from_mode(mode & !GROUP)));
    }
    Ok(Some(content))
}

#[cfg(test)]
mod tests;

//! Creates the agent's directories with the right permissions.

use std::fs::{DirBuilder, Permissions};
use std::io;
use std::os::unix::fs::{DirBuilderExt as _, PermissionsExt as _};
use std::path::Path;

use gossamer_disk::Format;

/// Covers the ledger and the layout. Tasks and the homes of plugins have their own versions.
pub(crate) const FORMAT: Format = Format::new("the agent's data directory", 1);

/// Creates a directory that only the agent's user can access.
pub(crate) fn private(path: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(path)
}

/// Creates a directory that leads to that of a task with another user, who can pass through it but not list it.
pub(crate) fn passable(path: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(PASSABLE).create(path)
}

/// The same for a directory that may already exist, because the container driver makes it private.
pub(crate) fn passable_again(path: &Path) -> io::Result<()> {
    passable(path)?;
    std::fs::set_permissions(path, Permissions::from_mode(PASSABLE))
}

const PASSABLE: u32 = 0o711;

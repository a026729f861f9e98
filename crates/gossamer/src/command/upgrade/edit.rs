//! Rewrites a file, and keeps a copy of it.

use std::fs;
use std::io::{self, ErrorKind};
use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;

use gossamer_disk::{Readers, ReplaceOptions};

pub(super) struct Edit {
    pub(super) file: PathBuf,
    /// What it is to say.
    pub(super) text: String,
    /// The keys or variables that it loses.
    pub(super) removed: Vec<&'static str>,
}

impl Edit {
    /// Returns the path of the copy. The file keeps its owner and its mode.
    pub(super) fn make(&self) -> io::Result<PathBuf> {
        let file = self.file.canonicalize()?;
        let permissions = fs::metadata(&file)?.permissions();
        if permissions.readonly() {
            return Err(io::Error::new(ErrorKind::PermissionDenied, "it is read-only"));
        }
        let earlier = fs::read(&file)?;
        let mut copy = file.with_added_extension("before-upgrade");
        // An earlier copy may be the only one that has the keys of 0.4.0.
        while fs::read(&copy).is_ok_and(|kept| kept != earlier) {
            copy.add_extension("next");
        }
        gossamer_disk::replace(&copy, &earlier, Readers::Owner)?;
        let is_public = permissions.mode() & 0o004 != 0;
        let readers = if is_public { Readers::Everybody } else { Readers::Owner };
        ReplaceOptions::new(readers).keep_owner().replace(&file, self.text.as_bytes())?;
        fs::set_permissions(&file, permissions)?;
        Ok(copy)
    }
}

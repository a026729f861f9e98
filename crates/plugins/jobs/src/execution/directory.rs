//! The directory of a run, and what of it outlives an attempt.

use std::fs::{self, DirBuilder, File};
use std::io;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};

use gossamer_jobs::run::SHARED_DIRECTORY;

const PRIVATE: &str = "private";

/// The run's port and password, so that a step at a provider can go on using them after a restart.
pub(super) const ENDPOINT: &str = "private/endpoint";

/// Tells the shared directory that the record means from an older one of the same run.
const MARK: &str = "private/shared";

/// Nomad's drivers create these in the shared directory.
const OF_DRIVERS: [&str; 3] = ["data", "logs", "tmp"];

/// Removes what an earlier attempt has left, except for a shared directory with this mark. Returns whether there is one.
pub(super) fn prepare(directory: &Path, mark: Option<&str>) -> io::Result<bool> {
    let is_kept = directory.join(SHARED_DIRECTORY).is_dir()
        && fs::read_to_string(directory.join(MARK)).is_ok_and(|found| Some(found.as_str()) == mark);
    DirBuilder::new().recursive(true).mode(0o700).create(directory.join(PRIVATE))?;
    for path in entries(directory) {
        let stays = path.ends_with(PRIVATE) || (is_kept && path.ends_with(SHARED_DIRECTORY));
        if !stays {
            drop(fs::remove_dir_all(&path).or_else(|_| fs::remove_file(&path)));
        }
    }
    Ok(is_kept)
}

/// Makes the shared directory durable under this mark. False if there is nothing in it.
pub(super) fn preserve(directory: &Path, mark: &str) -> bool {
    let shared = directory.join(SHARED_DIRECTORY);
    let is_unused = |path: PathBuf| {
        OF_DRIVERS.iter().any(|name| path.ends_with(name))
            && path.read_dir().is_ok_and(|mut all| all.next().is_none())
    };
    if entries(&shared).all(is_unused) {
        return false;
    }
    // Without its mark, the directory counts as lost if the run is interrupted. Until then the run can go on.
    let file = directory.join(MARK);
    if !fs::read_to_string(&file).is_ok_and(|found| found == mark) {
        drop(fs::write(&file, mark));
    }
    let mut open = vec![directory.join(PRIVATE), shared];
    while let Some(path) = open.pop() {
        let Ok(found) = path.symlink_metadata() else { continue };
        if found.is_dir() {
            open.extend(entries(&path));
        }
        if (found.is_dir() || found.is_file())
            && File::open(&path).is_ok_and(|opened| opened.sync_all().is_err())
        {
            drop(fs::remove_file(&file));
        }
    }
    true
}

fn entries(directory: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    directory.read_dir().into_iter().flatten().flatten().map(|entry| entry.path())
}

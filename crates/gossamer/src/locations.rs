//! The directories into which this user has installed plugins, so that jobs find them wherever they are.

use std::path::{Path, PathBuf};

use gossamer_disk::Readers;

/// The most recent ones are kept.
const LOCATIONS_MAX: usize = 32;

fn file() -> Option<PathBuf> {
    let home = || Some(Path::new(&std::env::var_os("HOME")?).join(".local/state"));
    Some(
        std::env::var_os("XDG_STATE_HOME")
            .map(PathBuf::from)
            .or_else(home)?
            .join("gossamer/plugin-locations.json"),
    )
}

/// Those that still exist, the most recent first.
pub(crate) fn all() -> Vec<PathBuf> {
    let known: Option<Vec<PathBuf>> =
        file().and_then(|file| serde_json::from_slice(&std::fs::read(file).ok()?).ok());
    known.into_iter().flatten().filter(|location| location.is_dir()).collect()
}

/// An installation is complete without this, as where the home directory is read-only.
pub(crate) fn remember(location: &Path) -> Option<()> {
    let (file, location) = (file()?, location.canonicalize().ok()?);
    // Jobs run what is installed here, and must not change it for others.
    let mut paths = gossamer_node::PrivatePaths::default();
    paths.installed.insert(location.clone());
    paths.record(&location);
    let others = all().into_iter().filter(|other| *other != location);
    let known: Vec<_> = [location.clone()].into_iter().chain(others).take(LOCATIONS_MAX).collect();
    std::fs::create_dir_all(file.parent()?).ok()?;
    gossamer_disk::replace(&file, &serde_json::to_vec(&known).ok()?, Readers::Owner).ok()
}

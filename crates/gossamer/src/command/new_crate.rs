//! What the crates of new plugins and drivers have in common: the dependency on a crate of this repository.

use std::path::{Path, PathBuf};
use std::{fs, io};

const LIBRARIES: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/libraries.tar.gz"));

/// Where a new crate gets its copy of them.
const VENDOR: &str = "vendor/gossamer";

/// The crate `name` in the clone of Gossamer's repository that contains this program or the working directory, if any.
pub(super) fn find(name: &str) -> Option<PathBuf> {
    let places = [std::env::current_exe(), std::env::current_dir()];
    let places: Vec<PathBuf> = places.into_iter().flatten().collect();
    let above = places.iter().flat_map(|place| place.ancestors());
    above.map(|place| place.join("crates").join(name)).find(|path| path.join("Cargo.toml").is_file())
}

/// Returns the line in `Cargo.toml` for the crate `name`, which is at `path` or else is copied into `directory`. The new
/// crate also gets the versions that it is tested with; cargo removes those that it does not need.
pub(super) fn depend_on(name: &str, path: Option<&Path>, directory: &Path) -> io::Result<String> {
    fs::create_dir_all(directory)?;
    if path.is_none() {
        let mut archive = tar::Archive::new(flate2::read::GzDecoder::new(LIBRARIES));
        // With the archive's fixed times, cargo could take its build of another version for a fresh one.
        archive.set_preserve_mtime(false);
        archive.unpack(directory.join(VENDOR))?;
    }
    let path = path.map_or_else(|| Path::new(VENDOR).join("crates").join(name), Path::to_owned);
    let lock = directory.join(&path).join("../../Cargo.lock");
    if lock.is_file() {
        fs::copy(lock, directory.join("Cargo.lock"))?;
    }
    Ok(format!("{name} = {{ path = {path:?} }}"))
}

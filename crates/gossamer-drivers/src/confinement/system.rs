//! What a task sees although the root directory is hidden from it: the system's files, as every user has them.

use std::collections::BTreeSet;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use rustix::process::geteuid;

use super::Access;
use crate::executor::mounts;

/// Programs with their libraries and settings, and what looks up hosts, users and certificates.
const VISIBLE: [&str; 25] = [
    "/bin",
    "/etc",
    "/etc/resolv.conf",
    "/gnu",
    "/lib",
    "/lib32",
    "/lib64",
    "/libx32",
    "/nix",
    "/opt",
    "/run/NetworkManager",
    "/run/current-system",
    "/run/nscd",
    "/run/resolvconf",
    "/run/systemd/resolve",
    "/run/systemd/userdb",
    "/sbin",
    "/snap",
    "/sys",
    "/usr",
    "/var/cache/fontconfig",
    "/var/lib/ca-certificates",
    "/var/lib/dpkg",
    "/var/lib/rpm",
    "/var/lib/sss/pipes",
];

/// Programs write to devices, and to their own files in /proc.
const GIVEN: [&str; 2] = ["/dev", "/proc"];

/// Where keys and passwords lie among the system's files, and how many levels below that they are looked for.
const WITH_SECRETS: [(&str, u8); 2] = [("/etc", 3), ("/opt", 1)];

/// With namespaces, a task gets an empty directory in the place of each.
pub(super) const TEMPORARY: [&str; 3] = ["/tmp", "/var/tmp", SHARED_MEMORY];
pub(super) const SHARED_MEMORY: &str = "/dev/shm";

const READABLE_BY_OTHERS: u32 = 0o004;

pub(super) fn rules() -> impl Iterator<Item = (PathBuf, Access)> {
    let visible = VISIBLE.into_iter().map(|path| (path.into(), Access::Visible));
    visible.chain(GIVEN.into_iter().map(|path| (path.into(), Access::Given)))
}

/// What only this user can read among the system's files, and its home, wherever that is. None is in `opened`.
pub(super) fn private(opened: &BTreeSet<PathBuf>) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for (directory, depth) in WITH_SECRETS {
        add_closed(Path::new(directory), depth, &mut found);
    }
    found.retain(|path| !path.ancestors().any(|above| opened.contains(above)));
    // The home of a system user may be a directory such as /usr/sbin, which is not that user's.
    let is_own = |home: &PathBuf| {
        let is_of_system = home.parent().is_none() || VISIBLE.iter().any(|path| home == Path::new(path));
        !is_of_system
            && home.metadata().is_ok_and(|about| about.is_dir() && about.uid() == geteuid().as_raw())
    };
    found.extend(home().filter(is_own));
    found
}

/// Whether a path is wider than what a word of a manifest can mean, as `/`, `/tmp` or a home are.
pub(super) fn is_too_wide(path: &Path) -> bool {
    let is_home = path == Path::new("/root") || path.parent() == Some(Path::new("/home"));
    let mut shared = TEMPORARY.into_iter().chain(["/home", "/run"]).map(PathBuf::from).chain(home());
    is_home || mounts::is_of_kernel(path) || shared.any(|directory| directory.starts_with(path))
}

fn home() -> Option<PathBuf> {
    std::env::home_dir()?.canonicalize().ok()
}

fn add_closed(directory: &Path, depth: u8, found: &mut Vec<PathBuf>) {
    for entry in directory.read_dir().into_iter().flatten().flatten() {
        let Ok(about) = entry.metadata() else { continue };
        let path = entry.path();
        if about.mode() & READABLE_BY_OTHERS == 0 {
            found.extend(rustix::fs::access(&path, rustix::fs::Access::READ_OK).is_ok().then_some(path));
        } else if about.is_dir() && depth > 0 {
            add_closed(&path, depth - 1, found);
        }
    }
}

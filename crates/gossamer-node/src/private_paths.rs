//! The paths that the nodes of this machine keep from jobs and from each other's processes.
//!
//! Each node records its own in a list of its user, which outlasts it: a core that is down still has its keys. The list
//! has a fixed place, because nodes that know nothing of each other must find it whatever their environment is.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fs::{self, DirBuilder, File};
use std::io::{self, Read as _};
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::time::UNIX_EPOCH;

use gossamer_disk::Readers;
use gossamer_oci::Digest;
use rustix::process::geteuid;
use serde::{Deserialize, Serialize};
use tracing::warn;

/// Every user may write here, and it is kept when the machine restarts.
const LISTS: &str = "/var/tmp";
const LIST_PREFIX: &str = "gossamer-nodes-";

const RECORDS_MAX: usize = 10_000;
/// Of all records in one list.
const LIST_BYTES_MAX: u64 = 32 << 20;
/// Of the paths that root takes from one other user. Each becomes a mount, and part of a variable of limited size.
const FOREIGN_BYTES_MAX: usize = 16 << 10;

/// The settings of nodes and of bundled plugins that name something private.
const VARIABLES: [&str; 12] = [
    "CREDENTIALS_DIRECTORY",
    "GOSSAMER_APT_SIGNING_KEY",
    "GOSSAMER_DATA",
    "GOSSAMER_DRIVERS",
    "GOSSAMER_EGRESS_CERTS",
    "GOSSAMER_JOIN_FILE",
    "GOSSAMER_NETRC",
    "GOSSAMER_OSTREE_SIGNING_KEY",
    "GOSSAMER_TOKEN_FILE",
    "GOSSAMER_WORKLOAD_TOKEN_FILE",
    "GOSSAMER_YUM_NETRC",
    "GOSSAMER_YUM_SIGNING_KEY",
];

/// Where the packaged units have a directory for each node. Their /var/tmp is private, so they record nothing.
const UNITS: [&str; 5] = ["/var/lib", "/var/lib/private", "/var/log", "/var/log/private", "/run/credentials"];
const UNIT_SETTINGS: &str = "/etc/gossamer";

/// What confined processes are kept from.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct PrivatePaths {
    /// Data, keys and configuration.
    pub hidden: BTreeSet<PathBuf>,
    /// What others may read but not change, such as certificates and programs.
    pub protected: BTreeSet<PathBuf>,
    /// Directories of installed plugins, which others may read even below a hidden directory.
    pub installed: BTreeSet<PathBuf>,
}

#[derive(Serialize, Deserialize)]
struct Record {
    /// The record is dropped when this is gone.
    owner: PathBuf,
    /// The directories above the owner, the nearest first.
    #[serde(default)]
    parents: Vec<Option<FileId>>,
    paths: PrivatePaths,
}

/// The device and the inode.
type FileId = (u64, u64);

fn id_of(path: &Path) -> Option<FileId> {
    path.metadata().ok().map(|about| (about.dev(), about.ino()))
}

/// A link whose target this process cannot see is not missing.
fn is_missing(path: &Path) -> bool {
    path.symlink_metadata().is_err_and(|error| error.kind() == io::ErrorKind::NotFound)
}

impl Record {
    /// A node with other mounts does not see every owner that exists. So the owner must be missing from the very directory
    /// that it was in.
    fn is_owner_gone(&self) -> bool {
        let mut parents = self.owner.ancestors().skip(1).zip(&self.parents);
        let Some((nearest, recorded)) = parents.find(|(parent, _)| !is_missing(parent)) else { return false };
        is_missing(&self.owner) && id_of(nearest) == *recorded
    }
}

impl PrivatePaths {
    /// Returns the paths that the settings in an environment name.
    pub fn named_by(variable: impl Fn(&str) -> Option<OsString>) -> impl Iterator<Item = PathBuf> {
        VARIABLES.into_iter().filter_map(variable).filter(|path| !path.is_empty()).map(PathBuf::from)
    }

    /// What the environment of this process names, its program, and what the command line keeps for its user.
    pub fn of_process() -> Self {
        let mut paths = Self::default();
        paths.hidden.extend(Self::named_by(|name| std::env::var_os(name)));
        paths.hidden.extend(user_directory("XDG_CONFIG_HOME", ".config"));
        paths.protected.extend(plugin_directories());
        paths.protected.extend(std::env::current_exe());
        paths
    }

    /// Adds what the nodes of this machine have recorded, and the places of the packaged units, for a process that is
    /// about to start. Blocks.
    ///
    /// # Errors
    ///
    /// The list of this user cannot be read. That none can be created, as on a read-only disk, is no error: no node can
    /// have recorded anything, and [`gap`](Self::gap) says so.
    pub fn add_machine(&mut self) -> io::Result<()> {
        // Only what exists can be protected. Where this user cannot create them, the process cannot either.
        if std::env::home_dir().is_some_and(|home| home.is_dir()) {
            plugin_directories().for_each(|directory| drop(fs::create_dir_all(directory)));
        }
        self.add_units();
        match self.add_recorded(Path::new(LISTS)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            added => added,
        }
    }

    /// Returns why [`add_machine`](Self::add_machine) cannot know the paths of other nodes, if it cannot. Blocks.
    pub fn gap() -> Option<String> {
        let error = Self::default().add_recorded(Path::new(LISTS)).err()?;
        Some(format!("the paths of this machine's other nodes are unknown: {error}"))
    }

    /// Like [`record`](Self::record), before anything private is written into `directory`. It is created, for its owner
    /// alone, because only what exists can be hidden. Blocks.
    pub fn record_directory(&self, directory: &Path) {
        // Whoever goes on to write there reports why it cannot be created.
        drop(directory.parent().map(fs::create_dir_all));
        drop(DirBuilder::new().mode(0o700).create(directory));
        self.record(directory);
    }

    /// Tells the other nodes of this machine, for as long as `owner` exists. It replaces what was recorded for that
    /// directory before. A node works without this, as on a read-only disk. Blocks.
    pub fn record(&self, owner: &Path) {
        if let Err(error) = self.record_in(Path::new(LISTS), owner) {
            // The agent that confines a process has recorded its paths, and lets it only read the list.
            if !matches!(error.kind(), io::ErrorKind::ReadOnlyFilesystem | io::ErrorKind::PermissionDenied) {
                warn!(%error, "Cannot tell the other nodes of this machine which paths to hide from jobs");
            }
        }
    }

    fn record_in(&self, lists: &Path, owner: &Path) -> io::Result<()> {
        let list = own_list(lists)?;
        // A stream such as /dev/stdin is something else in each process.
        let is_file = |path: &PathBuf| {
            path.starts_with("/dev/shm") || !(path.starts_with("/dev") || path.starts_with("/proc"))
        };
        let whole = |paths: &BTreeSet<PathBuf>| {
            paths.iter().filter_map(|path| std::path::absolute(path).ok()).filter(is_file).collect()
        };
        let paths = Self {
            hidden: whole(&self.hidden),
            protected: whole(&self.protected),
            installed: whole(&self.installed),
        };
        let owner = std::path::absolute(owner)?;
        let parents = owner.ancestors().skip(1).map(id_of).collect();
        let record = Record { owner, parents, paths };
        let name = Digest::sha256(record.owner.as_os_str().as_encoded_bytes()).to_string().replace(':', "-");
        let file = list.join(name).with_extension("json");
        let json = serde_json::to_vec(&record)?;
        if !fs::read(&file).is_ok_and(|known| known == json) {
            gossamer_disk::replace(&file, &json, Readers::Owner)?;
        }
        for (file, record) in records(&list)? {
            if record.is_owner_gone() {
                drop(fs::remove_file(file)); // another node may have been faster
            }
        }
        Ok(())
    }

    fn add_recorded(&mut self, lists: &Path) -> io::Result<()> {
        // Only root can read what is private to another user.
        for list in named(lists, LIST_PREFIX).filter(|_| geteuid().is_root()) {
            let user = list.symlink_metadata().ok().filter(|about| about.is_dir()).map(|about| about.uid());
            // One list for each user, who could otherwise multiply what is read.
            if let Some(user) = user.filter(|user| *user != 0 && list == list_of(lists, *user)) {
                self.add_foreign(list, user);
            }
        }
        let list = own_list(lists)?;
        for (_, Record { paths, .. }) in records(&list)? {
            self.hidden.extend(paths.hidden);
            self.protected.extend(paths.protected);
            self.installed.extend(paths.installed);
        }
        self.protected.insert(list);
        Ok(())
    }

    /// Nothing in the list of another user is an error, or that user could stop root's processes.
    fn add_foreign(&mut self, list: PathBuf, user: u32) {
        // A user must not take from root's processes what is not that user's, such as /usr.
        let theirs = |path: PathBuf| {
            path.canonicalize().ok().filter(|real| real.metadata().is_ok_and(|about| about.uid() == user))
        };
        let mut bytes = 0;
        let mut take = |from: BTreeSet<PathBuf>, into: &mut BTreeSet<PathBuf>| {
            for path in from.into_iter().filter_map(theirs) {
                if !into.contains(&path) && bytes + path.as_os_str().len() <= FOREIGN_BYTES_MAX {
                    bytes += path.as_os_str().len();
                    into.insert(path);
                }
            }
        };
        for (_, Record { paths, .. }) in records(&list).into_iter().flatten() {
            take(paths.hidden, &mut self.hidden);
            take(paths.protected, &mut self.protected);
            take(paths.installed, &mut self.protected);
        }
        self.protected.insert(list);
    }

    fn add_units(&mut self) {
        self.hidden.extend(UNITS.into_iter().flat_map(|directory| named(Path::new(directory), "gossamer")));
        self.hidden.insert(UNIT_SETTINGS.into());
        // One by one as well, because the jobs plugin of an agent may read the directory of its manifest.
        let is_private = |file: &PathBuf| {
            let end = file.extension().or(file.file_name()).unwrap_or_default();
            ["toml", "token", "env", "key", "asc", "accounts", "netrc"].iter().any(|known| end == *known)
        };
        self.hidden.extend(named(Path::new(UNIT_SETTINGS), "").filter(is_private));
    }
}

/// This program's directory below one of the XDG base directories.
fn user_directory(variable: &str, default: &str) -> Option<PathBuf> {
    let set = std::env::var_os(variable).map(PathBuf::from).filter(|path| path.is_absolute());
    Some(set.or_else(|| Some(std::env::home_dir()?.join(default)))?.join("gossamer"))
}

/// Where this user's plugins are installed by default, and where the other locations are listed.
fn plugin_directories() -> impl Iterator<Item = PathBuf> {
    let installed = std::env::home_dir().map(|home| home.join(".optimus/plugins"));
    installed.into_iter().chain(user_directory("XDG_STATE_HOME", ".local/state"))
}

fn list_of(lists: &Path, user: u32) -> PathBuf {
    lists.join(format!("{LIST_PREFIX}{user}"))
}

/// The entries of `directory` whose names begin with `prefix`.
fn named(directory: &Path, prefix: &'static str) -> impl Iterator<Item = PathBuf> + use<> {
    let entries = directory.read_dir().into_iter().flatten().flatten();
    entries
        .filter(move |entry| entry.file_name().to_string_lossy().starts_with(prefix))
        .map(|entry| entry.path())
}

/// Creates the list of this user if it is missing, and refuses one that somebody else has put there. Root moves that aside.
fn own_list(lists: &Path) -> io::Result<PathBuf> {
    /// systemd-tmpfiles removes old files from /var/tmp, but not from a directory that is locked. (tmpfiles.d(5))
    static IN_USE: OnceLock<Option<File>> = OnceLock::new();
    let user = geteuid().as_raw();
    let list = list_of(lists, user);
    let named = |error: io::Error| io::Error::new(error.kind(), format!("{}: {error}", list.display()));
    if user == 0 && list.symlink_metadata().is_ok_and(|about| about.uid() != 0) {
        let now = UNIX_EPOCH.elapsed().unwrap_or_default().as_nanos();
        drop(fs::rename(&list, lists.join(format!("foreign-{LIST_PREFIX}{now}")))); // if it stays, it is refused below
    }
    if list.symlink_metadata().is_err() {
        let created = DirBuilder::new().recursive(true).mode(0o700).create(&list);
        created.map_err(|error| named(io::Error::new(io::ErrorKind::NotFound, error)))?;
    }
    let about = list.symlink_metadata().map_err(named)?;
    if !about.is_dir() || about.uid() != user || about.mode() & 0o022 != 0 {
        let reason =
            "have root remove it and restart this user's nodes, for it is not a directory of this user alone";
        return Err(named(io::Error::other(reason)));
    }
    IN_USE.get_or_init(|| File::open(&list).ok().filter(|directory| directory.try_lock_shared().is_ok()));
    Ok(list)
}

fn records(list: &Path) -> io::Result<Vec<(PathBuf, Record)>> {
    let mut records = Vec::new();
    let mut bytes_left = LIST_BYTES_MAX;
    let too_large = || {
        let advice = "delete those of nodes that are gone";
        io::Error::other(format!("{} has too many or too large records; {advice}", list.display()))
    };
    for (number, entry) in list.read_dir()?.enumerate() {
        if number == RECORDS_MAX {
            return Err(too_large());
        }
        let file = entry?.path();
        if file.extension().is_none_or(|end| end != "json") {
            continue;
        }
        // Without the flag, opening a named pipe would never end.
        let opened = File::options().read(true).custom_flags(libc::O_NONBLOCK | libc::O_NOFOLLOW).open(&file);
        let mut json = Vec::new();
        let damaged = |error: io::Error| {
            let advice = "delete it and restart the nodes of this machine, which record their paths again";
            io::Error::other(format!("{} is damaged ({error}); {advice}", file.display()))
        };
        match opened.and_then(|opened| opened.take(bytes_left + 1).read_to_end(&mut json)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
            read => read.map_err(damaged)?,
        };
        bytes_left = bytes_left.checked_sub(json.len() as u64).ok_or_else(too_large)?;
        records.push((file.clone(), serde_json::from_slice(&json).map_err(|error| damaged(error.into()))?));
    }
    Ok(records)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hiding(paths: &[&Path]) -> PrivatePaths {
        PrivatePaths { hidden: paths.iter().map(PathBuf::from).collect(), ..PrivatePaths::default() }
    }

    fn recorded(lists: &Path) -> io::Result<BTreeSet<PathBuf>> {
        let mut all = PrivatePaths::default();
        all.add_recorded(lists).map(|()| all.hidden)
    }

    #[test]
    fn a_record_is_replaced_by_its_owner_and_lasts_as_long_as_that() {
        let top = tempfile::tempdir().unwrap();
        let [lists, core, agent, key] = ["lists", "core", "agent", "key"].map(|name| top.path().join(name));
        for directory in [&core, &agent] {
            fs::create_dir(directory).unwrap();
        }
        hiding(&[&core, &key]).record_in(&lists, &core).unwrap();
        hiding(&[&agent, Path::new("/dev/stdin")]).record_in(&lists, &agent).unwrap();
        assert_eq!(recorded(&lists).unwrap(), hiding(&[&core, &key, &agent]).hidden);
        hiding(&[&core]).record_in(&lists, &core).unwrap();
        assert_eq!(recorded(&lists).unwrap(), hiding(&[&core, &agent]).hidden);
        fs::remove_dir(&agent).unwrap();
        hiding(&[&core]).record_in(&lists, &core).unwrap();
        assert_eq!(recorded(&lists).unwrap(), hiding(&[&core]).hidden);
    }

    #[test]
    fn a_record_stays_if_another_directory_hides_its_owner() {
        let top = tempfile::tempdir().unwrap();
        let [lists, volume, covered] = ["lists", "volume", "covered"].map(|name| top.path().join(name));
        let core = volume.join("gossamer/core");
        fs::create_dir_all(&core).unwrap();
        let link = top.path().join("link");
        std::os::unix::fs::symlink(volume.join("gossamer"), &link).unwrap();
        let owners = [core, link.join("core"), link.clone()];
        for owner in &owners {
            hiding(&[owner]).record_in(&lists, owner).unwrap();
        }
        // This is what a node sees that lacks the volume's mount.
        fs::rename(&volume, &covered).unwrap();
        fs::create_dir(&volume).unwrap();
        hiding(&[]).record_in(&lists, top.path()).unwrap();
        assert_eq!(recorded(&lists).unwrap(), owners.into());

        fs::rename(&covered, &volume).unwrap();
        fs::remove_file(link).unwrap();
        fs::remove_dir_all(volume.join("gossamer")).unwrap();
        hiding(&[]).record_in(&lists, top.path()).unwrap();
        assert!(recorded(&lists).unwrap().is_empty());
    }

    #[test]
    fn a_list_that_others_could_have_written_is_refused() {
        let top = tempfile::tempdir().unwrap();
        let list = own_list(top.path()).unwrap();
        fs::set_permissions(&list, std::os::unix::fs::PermissionsExt::from_mode(0o777)).unwrap();
        assert!(recorded(top.path()).unwrap_err().to_string().ends_with("of this user alone"));
        if geteuid().is_root() {
            std::os::unix::fs::chown(&list, Some(65534), None).unwrap();
            assert!(recorded(top.path()).unwrap().is_empty(), "another user cannot stop root");
        }
    }

    #[test]
    fn a_list_that_cannot_be_read_says_what_to_do() {
        let top = tempfile::tempdir().unwrap();
        let record = File::create(own_list(top.path()).unwrap().join("it.json")).unwrap();
        assert!(recorded(top.path()).unwrap_err().to_string().contains("delete it and restart"));
        record.set_len(LIST_BYTES_MAX + 1).unwrap();
        assert!(recorded(top.path()).unwrap_err().to_string().contains("too large records; delete"));
    }
}

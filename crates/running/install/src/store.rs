//! The directory of installed plugins. Whatever kills a process, each plugin is there completely or not at all.
//!
//! ```text
//! bq/current -> 1.4.0-0123456789ab     what runs
//! bq/1.4.0-0123456789ab/               the files of one release, never changed
//! .gossamer/artifacts/<sha256>         downloads that are complete and verified
//! .gossamer/partial/                   downloads that may continue
//! .gossamer/staging/                   what is being unpacked
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{self, Read as _};
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use gossamer_disk::{Format, Readers};
use gossamer_oci::{Algorithm, Digest, Hasher, PluginName};
use rustix::fs::{CWD, RenameFlags, renameat_with, syncfs};
use tempfile::TempDir;

use crate::{Error, Lock, Release};

const FORMAT: Format = Format::new("the directory of installed plugins", 1);

/// The link to the release that runs.
const CURRENT: &str = "current";

/// Everything that is not a plugin.
const PRIVATE: &str = ".gossamer";

/// How much of a file is read at once.
const BUFFER_BYTES: usize = 256 << 10;

/// A directory of installed plugins.
#[derive(Clone, Debug)]
pub struct Store {
    root: PathBuf,
}

/// What a store contains.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Disk {
    pub plugins: BTreeMap<PluginName, DiskPlugin>,
    /// The complete downloads.
    pub artifacts: BTreeSet<Digest>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DiskPlugin {
    pub current: Option<Release>,
    pub releases: BTreeSet<Release>,
    /// Releases from which a process runs.
    pub in_use: BTreeSet<Release>,
}

/// The right to change a store, which one process has at a time. The kernel takes it back when the process dies.
#[derive(Debug)]
pub(crate) struct Held {
    _lock: File,
}

// === impl Store ===

impl Store {
    pub fn at(root: &Path) -> Result<Self, Error> {
        FORMAT.check_directory(&root.join(PRIVATE)).map_err(Error::files("use", root))?;
        Ok(Self { root: std::path::absolute(root).map_err(Error::files("find", root))? })
    }

    pub fn root(&self) -> &Path {
        &self.root
    }

    /// The lock of a store that was synchronised with a core.
    pub fn lock_file(&self) -> PathBuf {
        self.root.join("plugins.lock")
    }

    fn private(&self, name: &str) -> PathBuf {
        self.root.join(PRIVATE).join(name)
    }

    pub(crate) fn artifact(&self, digest: &Digest) -> PathBuf {
        self.private("artifacts").join(digest.hex())
    }

    pub(crate) fn partial(&self, name: &str) -> PathBuf {
        self.private("partial").join(name)
    }

    /// A new empty directory in the same filesystem.
    pub(crate) fn stage(&self) -> Result<TempDir, Error> {
        let staging = self.private("staging");
        tempfile::tempdir_in(&staging).map_err(Error::files("write to", &staging))
    }

    /// Waits until no other process changes the store, and removes what a killed one left. Calls `wait` before it waits.
    pub(crate) fn hold(&self, wait: impl FnOnce()) -> Result<Held, Error> {
        for name in ["artifacts", "partial", "staging"] {
            let directory = self.private(name);
            fs::create_dir_all(&directory).map_err(Error::files("create", &directory))?;
        }
        let path = self.private("lock");
        let file = File::options().create(true).truncate(false).write(true).open(&path);
        let file = file.map_err(Error::files("open", &path))?;
        if file.try_lock().is_err() {
            wait();
            file.lock().map_err(Error::files("lock", &path))?;
        }
        FORMAT.open_directory(&self.root.join(PRIVATE)).map_err(Error::files("use", &self.root))?;
        let staging = self.private("staging");
        for left in fs::read_dir(&staging).map_err(Error::files("read", &staging))?.flatten() {
            fs::remove_dir_all(left.path()).map_err(Error::files("remove", &left.path()))?;
        }
        Ok(Held { _lock: file })
    }

    /// Looks at the directory. One that does not exist is empty.
    pub fn disk(&self) -> Result<Disk, Error> {
        let mut disk = Disk::default();
        for name in names(&self.private("artifacts"))? {
            disk.artifacts.extend(format!("sha256:{name}").parse::<Digest>());
        }
        let in_use = self.in_use();
        for name in names(&self.root)? {
            let Ok(plugin) = name.parse::<PluginName>() else { continue };
            let home = self.root.join(&name);
            let releases: BTreeSet<_> =
                names(&home)?.iter().filter_map(|name| Release::in_directory(name)).collect();
            let current = fs::read_link(home.join(CURRENT)).ok();
            let current = current.and_then(|target| Release::in_directory(target.to_str()?));
            let current = current.filter(|release| releases.contains(release));
            if releases.is_empty() {
                continue; // a directory of something else
            }
            let runs =
                |release: &&Release| in_use.iter().any(|path| path.starts_with(home.join(release.as_str())));
            let in_use = releases.iter().filter(runs).cloned().collect();
            disk.plugins.insert(plugin, DiskPlugin { current, releases, in_use });
        }
        Ok(disk)
    }

    /// The programs and working directories of running processes, as far as this user may see them.
    fn in_use(&self) -> Vec<PathBuf> {
        let root = self.root.canonicalize().unwrap_or_else(|_| self.root.clone());
        let processes = fs::read_dir("/proc").into_iter().flatten().flatten();
        let links = processes.flat_map(|process| ["exe", "cwd"].map(|name| process.path().join(name)));
        let paths = links.filter_map(|link| fs::read_link(link).ok());
        paths.filter_map(|path| Some(self.root.join(path.strip_prefix(&root).ok()?))).collect()
    }

    /// Keeps a complete download under its digest.
    pub(crate) fn keep(&self, partial: &Path, digest: &Digest) -> Result<PathBuf, Error> {
        let path = self.artifact(digest);
        let synced = File::open(partial).and_then(|file| file.sync_all());
        synced.and_then(|()| fs::rename(partial, &path)).map_err(Error::files("write", &path))?;
        sync(&self.private("artifacts"))?;
        Ok(path)
    }

    /// Moves the files in `tree` to their place, in exchange for damaged ones, and makes them the current release.
    pub(crate) fn install(&self, plugin: &PluginName, release: &Release, tree: &Path) -> Result<(), Error> {
        let home = self.root.join(plugin.as_str());
        fs::create_dir_all(&home).map_err(Error::files("create", &home))?;
        // One call for all files, because each fsync of its own waits for the disk.
        let synced = File::open(tree).and_then(|tree| Ok(syncfs(&tree)?));
        synced.map_err(Error::files("sync", tree))?;
        let place = home.join(release.as_str());
        let moved = if place.exists() {
            renameat_with(CWD, tree, CWD, &place, RenameFlags::EXCHANGE).map_err(io::Error::from)
        } else {
            fs::rename(tree, &place)
        };
        moved.map_err(Error::files("write", &place))?;
        sync(&home)?;
        self.switch(plugin, release)
    }

    /// Makes a release the current one. At every moment, `current` leads to a complete one.
    pub(crate) fn switch(&self, plugin: &PluginName, release: &Release) -> Result<(), Error> {
        let home = self.root.join(plugin.as_str());
        let stage = self.stage()?;
        let (link, current) = (stage.path().join(CURRENT), home.join(CURRENT));
        let linked = symlink(release.as_str(), &link).and_then(|()| fs::rename(&link, &current));
        linked.map_err(Error::files("write", &current))?;
        sync(&home)
    }

    /// Removes a release, and the plugin with its last one.
    pub(crate) fn remove(&self, plugin: &PluginName, release: &Release) -> Result<(), Error> {
        let home = self.root.join(plugin.as_str());
        let current = home.join(CURRENT);
        if fs::read_link(&current).is_ok_and(|target| target == Path::new(release.as_str())) {
            fs::remove_file(&current).map_err(Error::files("remove", &current))?;
        }
        // Moved first, so that a release is never there in part.
        let stage = self.stage()?;
        let place = home.join(release.as_str());
        fs::rename(&place, stage.path().join("removed")).map_err(Error::files("remove", &place))?;
        let is_last = names(&home)?.is_empty();
        if is_last {
            fs::remove_dir(&home).map_err(Error::files("remove", &home))?;
        }
        Ok(())
    }

    pub(crate) fn discard(&self, digest: &Digest) -> Result<(), Error> {
        let path = self.artifact(digest);
        fs::remove_file(&path).map_err(Error::files("remove", &path))
    }

    /// Removes downloads that never became complete, and the directories in which git or go was killed.
    pub(crate) fn discard_partial(&self) -> Result<(), Error> {
        let partial = self.private("partial");
        for name in names(&partial)? {
            let path = partial.join(name);
            let removed = if path.is_dir() { fs::remove_dir_all(&path) } else { fs::remove_file(&path) };
            removed.map_err(Error::files("remove", &path))?;
        }
        Ok(())
    }
}

/// The names in a directory; none if it does not exist.
fn names(directory: &Path) -> Result<Vec<String>, Error> {
    let entries = match fs::read_dir(directory) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries.map_err(Error::files("read", directory))?,
    };
    Ok(entries.flatten().filter_map(|entry| entry.file_name().into_string().ok()).collect())
}

fn sync(directory: &Path) -> Result<(), Error> {
    gossamer_disk::sync_directory(directory).map_err(Error::files("sync", directory))
}

/// The digest of a file, and its size.
pub(crate) fn hash(path: &Path) -> io::Result<(Digest, u64)> {
    let mut file = File::open(path)?;
    let mut hasher = Hasher::new(Algorithm::Sha256);
    let mut buffer = vec![0; BUFFER_BYTES];
    let mut size = 0;
    loop {
        let count = file.read(&mut buffer)?;
        let Some(piece) = buffer.get(..count).filter(|piece| !piece.is_empty()) else { break };
        hasher.update(piece);
        size += piece.len() as u64;
    }
    Ok((hasher.finish(), size))
}

// === the lock's file ===

impl Lock {
    /// Reads a lock. One that does not exist is empty.
    pub fn read(path: &Path) -> Result<Self, Error> {
        match fs::read(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Self::default()),
            text => {
                let text = text.map_err(Error::files("read", path))?;
                Self::parse(&text).map_err(|reason| Error::Lock { path: path.to_owned(), reason })
            }
        }
    }

    /// Replaces the file at once, unless it has this text already.
    pub fn write(&self, path: &Path) -> Result<(), Error> {
        let text = self.to_text();
        if fs::read_to_string(path).is_ok_and(|present| present == text) {
            return Ok(());
        }
        gossamer_disk::replace(path, text.as_bytes(), Readers::ByUmask).map_err(Error::files("write", path))
    }
}

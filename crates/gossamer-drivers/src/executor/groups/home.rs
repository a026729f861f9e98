//! The group that holds all tasks of one agent, where no service manager has given the agent a group of its own.

use std::fs::{self, File};
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};

use sha2::{Digest as _, Sha256};

use super::Parent;

/// A home's name goes on with a hash of the agent's data directory, so that the agent's next run finds it again.
const PREFIX: &str = "gossamer.agent-";

/// How deep groups are followed. Tasks that start tasks nest two or three levels.
const DEPTH_MAX: usize = 8;

/// An agent's claim on its home. The group is removed with the claim, unless tasks remain in it.
#[derive(Debug)]
pub(super) struct Home {
    parent: Parent,
    path: PathBuf,
    /// A shared lock on the group tells other agents that this one runs, even while it has no task.
    lock: File,
}

impl Home {
    /// Creates the agent's home below `parent`, and removes those that killed agents have left empty there.
    pub(super) fn enter(parent: &Parent, data: &Path) -> Option<Self> {
        let (Parent::V1(above) | Parent::V2(above)) = parent;
        // In version 2, only the root group lacks this file. Any other parent was delegated to this agent alone.
        let is_own = above.join("cgroup.type").exists();
        if is_own || above.ancestors().any(is_home) {
            return None;
        }
        let path = above.join(name(data));
        // An agent that starts at the same moment may remove the group before it is locked.
        let lock = claim(&path).or_else(|| claim(&path))?;
        let home = Self { parent: parent.clone(), path, lock };
        if matches!(parent, Parent::V2(_)) {
            fs::write(home.path.join("cgroup.subtree_control"), "+cpu +memory").ok()?;
        }
        for other in below(above).filter(|other| is_home(other) && *other != home.path) {
            if let Ok(lock) = File::open(&other) {
                remove_if_unused(&other, &lock);
            }
        }
        Some(home)
    }

    pub(super) fn as_parent(&self) -> Parent {
        match self.parent {
            Parent::V1(_) => Parent::V1(self.path.clone()),
            Parent::V2(_) => Parent::V2(self.path.clone()),
        }
    }
}

impl Drop for Home {
    fn drop(&mut self) {
        remove_if_unused(&self.path, &self.lock);
    }
}

pub(super) fn is_home(group: &Path) -> bool {
    group.file_name().is_some_and(|name| name.as_bytes().starts_with(PREFIX.as_bytes()))
}

/// Counts the processes in `group` and below it, but not beyond `most`.
pub(super) fn count_processes(group: &Path, most: usize) -> usize {
    let mut count = 0;
    for group in tree(group, DEPTH_MAX) {
        count += fs::read_to_string(group.join("cgroup.procs")).unwrap_or_default().lines().count();
        if count >= most {
            return most;
        }
    }
    count
}

fn name(data: &Path) -> String {
    // The directory may not exist yet, so links in its path cannot be followed.
    let data = std::path::absolute(data).unwrap_or_else(|_| data.to_owned());
    let hash = hex::encode(Sha256::digest(data.as_os_str().as_bytes()));
    format!("{PREFIX}{hash:.12}")
}

fn claim(path: &Path) -> Option<File> {
    fs::create_dir_all(path).ok()?;
    let lock = File::open(path).ok()?;
    lock.try_lock_shared().ok()?;
    path.exists().then_some(lock)
}

/// A process that has outlived its agent may be about to start a task, so no group of its home is removed.
fn remove_if_unused(home: &Path, lock: &File) {
    if lock.try_lock().is_ok() && count_processes(home, 1) == 0 {
        for group in tree(home, DEPTH_MAX).collect::<Vec<_>>().iter().rev() {
            // The kernel refuses if a process has entered meanwhile.
            let _ = fs::remove_dir(group);
        }
    }
}

/// The group and those below it, parents first.
fn tree(group: &Path, depth: usize) -> Box<dyn Iterator<Item = PathBuf>> {
    let children = below(group).take_while(move |_| depth > 0);
    let descendants = children.flat_map(move |child| tree(&child, depth - 1));
    Box::new(std::iter::once(group.to_owned()).chain(descendants))
}

fn below(group: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    let entries = fs::read_dir(group).into_iter().flatten().flatten();
    entries.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir())).map(|entry| entry.path())
}

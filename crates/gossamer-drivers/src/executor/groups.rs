//! Control groups: where they can be created, and what to write to them to limit a task. (cgroups(7))

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use rustix::fs::{Access, XattrFlags, access, getxattr, setxattr};
use serde::{Deserialize, Serialize};

use crate::manifest::{Memory, Vcpu};

mod home;
mod share;
#[cfg(test)]
mod tests;

use home::Home;

/// A group that is created for one task and removed with it, or the one that tasks without limits share.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Group {
    pub(crate) path: PathBuf,
    settings: Vec<Setting>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Setting {
    file: String,
    value: String,
    /// Whether the file may be missing: not every kernel counts swapped memory.
    may_lack: bool,
}

/// Where a controller's groups for tasks are created.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Parent {
    V1(PathBuf),
    V2(PathBuf),
}

/// Which resources can be limited on this machine, or why not.
#[derive(Clone, Debug)]
pub(crate) struct Parents {
    pub(crate) cpu: Result<Parent, String>,
    pub(crate) memory: Result<Parent, String>,
    /// Keeps the agent's group while a driver may start tasks in it.
    _home: Option<Arc<Home>>,
}

/// The version 2 group into which the driver moves its own process, because a group that enables controllers for others
/// must not contain processes. systemd's `DelegateSubgroup=` may have put it there already.
const LEAF: &str = "gossamer-agent";

/// The weight of [`LEAF`] among the groups of tasks, which have a few hundred at most: the highest there is. A supervisor needs little
/// processor time, but needs it at once.
const LEAF_WEIGHT: &str = "10000";

/// The group that tasks without limits share. No task's own group has a dot in this place.
const SHARED: &str = "gossamer.tasks";

/// The files with the limits of a version 2 group. Each value is also in an extended attribute of the group, where it
/// remains while the controllers are off.
const LIMITS: [&str; 3] = ["cpu.max", "memory.max", "memory.swap.max"];

/// The period over which processor time is divided, in microseconds. (The kernel's own default)
const PERIOD: u64 = 100_000;
/// The smallest quota that the kernel accepts.
const QUOTA_MIN: u64 = 1_000;

// === impl Parents ===

impl Parents {
    /// Finds the groups of this process, and enables missing controllers.
    pub(crate) fn find() -> Self {
        let read = |file: &str| fs::read_to_string(file).unwrap_or_default();
        let own = OwnGroups::parse(&read("/proc/self/mountinfo"), &read("/proc/self/cgroup"));
        let unified = own.unified.ok_or("control groups are not mounted".to_owned()).and_then(delegated);
        let either = |v1: Option<PathBuf>| match v1.map(base) {
            Some(path) => writable(&path).map(|()| Parent::V1(path)),
            None => unified.clone().map(Parent::V2),
        };
        Self { cpu: either(own.cpu), memory: either(own.memory), _home: None }
    }

    /// Like [`find`](Self::find), for the agent with this data directory. Where other agents and services may share the
    /// parent, its tasks get a group of their own in between. If that cannot be made, they run without it.
    pub(crate) fn of_agent(data: &Path) -> Self {
        let found = Self::find();
        let Ok(parent) = &found.cpu else { return found };
        let Some(home) = Home::enter(parent, data) else { return found };
        let cpu = Ok(home.as_parent());
        // Controllers of one hierarchy must agree on the group of a task.
        let memory = if found.memory == found.cpu { cpu.clone() } else { found.memory };
        Self { cpu, memory, _home: Some(Arc::new(home)) }
    }
}

// === impl Parent ===

impl Parent {
    pub(crate) fn version(&self) -> &'static str {
        match self {
            Self::V1(_) => "cgroup v1",
            Self::V2(_) => "cgroup v2",
        }
    }

    /// The group for tasks that have none of their own here, if it can be entered. It has only a weight, which
    /// matters where processors are scarce.
    pub(crate) fn shared(&self) -> Option<Group> {
        let (Self::V1(parent) | Self::V2(parent)) = self;
        let group = Group { path: parent.join(SHARED), settings: Vec::new() };
        group.make().and_then(|()| group.door()).is_ok().then_some(group)
    }

    pub(crate) fn limit_memory(&self, name: &str, memory: Memory) -> Group {
        let bytes = memory.bytes().to_string();
        let setting = |file: &str, value: &str, may_lack| Setting {
            file: file.to_owned(),
            value: value.to_owned(),
            may_lack,
        };
        match self {
            Self::V1(parent) => Group {
                path: parent.join(name),
                settings: vec![
                    setting("memory.limit_in_bytes", &bytes, false),
                    setting("memory.memsw.limit_in_bytes", &bytes, true),
                ],
            },
            Self::V2(parent) => Group {
                path: parent.join(name),
                settings: vec![setting("memory.max", &bytes, false), setting("memory.swap.max", "0", true)],
            },
        }
    }

    pub(crate) fn limit_vcpu(&self, name: &str, vcpu: Vcpu) -> Group {
        let quota = (u64::from(vcpu.millis()) * PERIOD / 1000).max(QUOTA_MIN);
        let setting = |file: &str, value: String| Setting { file: file.to_owned(), value, may_lack: false };
        match self {
            Self::V1(parent) => Group {
                path: parent.join(name),
                settings: vec![
                    setting("cpu.cfs_period_us", PERIOD.to_string()),
                    setting("cpu.cfs_quota_us", quota.to_string()),
                ],
            },
            Self::V2(parent) => Group {
                path: parent.join(name),
                settings: vec![setting("cpu.max", format!("{quota} {PERIOD}"))],
            },
        }
    }
}

// === impl Group ===

impl Group {
    /// Whether other tasks are in the group, too. It then says nothing about one of them, and no task removes it:
    /// another may be about to enter.
    pub(crate) fn is_shared(&self) -> bool {
        self.path.ends_with(SHARED)
    }

    /// Creates the group, unless it exists.
    pub(crate) fn make(&self) -> io::Result<()> {
        // systemd removes empty groups that it has not delegated, which the agent's may be.
        fs::create_dir_all(&self.path)?;
        for Setting { file, value, may_lack } in &self.settings {
            match fs::write(self.path.join(file), value) {
                Err(error) if !(*may_lack && error.kind() == io::ErrorKind::NotFound) => return Err(error),
                _ => {}
            }
            // Only version 2 has these attributes, and only it needs them.
            let _ = setxattr(&self.path, attribute(file), value.as_bytes(), XattrFlags::empty());
        }
        Ok(())
    }

    /// Returns a file that moves a process into the group when it writes `0` to it.
    pub(crate) fn door(&self) -> io::Result<fs::File> {
        fs::File::options().write(true).open(self.path.join("cgroup.procs"))
    }

    /// Returns whether the kernel killed a process of the group because memory ran out.
    pub(crate) fn has_starved(&self) -> bool {
        !self.is_shared()
            && ["memory.events", "memory.oom_control"].iter().any(|file| {
                let text = fs::read_to_string(self.path.join(file)).unwrap_or_default();
                text.lines()
                    .filter_map(|line| line.strip_prefix("oom_kill "))
                    .any(|count| count.trim() != "0")
            })
    }

    /// Does nothing while processes are in the group: the last to leave removes it.
    pub(crate) fn remove(&self) {
        if !self.is_shared() {
            let _ = fs::remove_dir(&self.path);
        }
    }
}

/// The groups of this process, as directories.
#[derive(Debug, Default, PartialEq, Eq)]
struct OwnGroups {
    unified: Option<PathBuf>,
    cpu: Option<PathBuf>,
    memory: Option<PathBuf>,
}

// === impl OwnGroups ===

impl OwnGroups {
    /// From `/proc/self/mountinfo` (proc_pid_mountinfo(5)) and `/proc/self/cgroup` (cgroups(7)).
    fn parse(mounts: &str, groups: &str) -> Self {
        let directory = |controller: Option<&str>| {
            let (root, point) = mounts.lines().find_map(|line| hierarchy(line, controller))?;
            let group = groups.lines().find_map(|line| {
                let (_, rest) = line.split_once(':')?;
                let (controllers, path) = rest.split_once(':')?;
                let same = match controller {
                    Some(controller) => controllers.split(',').any(|known| known == controller),
                    None => controllers.is_empty(),
                };
                same.then_some(path)
            })?;
            // In a container, the mounted hierarchy may start below the named group.
            let below = Path::new(group).strip_prefix(root).unwrap_or(Path::new(""));
            Some(Path::new(point).join(below))
        };
        Self { unified: directory(None), cpu: directory(Some("cpu")), memory: directory(Some("memory")) }
    }
}

/// Returns root and mount point if `line` mounts the version 1 hierarchy of `controller`, or the version 2 one.
fn hierarchy<'a>(line: &'a str, controller: Option<&str>) -> Option<(&'a str, &'a str)> {
    let (mount, filesystem) = line.split_once(" - ")?;
    let mut filesystem = filesystem.split(' ');
    let (kind, options) = (filesystem.next()?, filesystem.nth(1)?);
    let same = match controller {
        Some(controller) => kind == "cgroup" && options.split(',').any(|option| option == controller),
        None => kind == "cgroup2",
    };
    let mut mount = mount.split(' ').skip(3);
    same.then_some((mount.next()?, mount.next()?))
}

fn writable(path: &Path) -> Result<(), String> {
    access(path, Access::WRITE_OK).map_err(|error| format!("{}: {error}", path.display()))
}

/// The group of this process, or its parent if we or our supervisor have moved the process below that.
fn base(mut own: PathBuf) -> PathBuf {
    if own.ends_with(LEAF) || own.ends_with(SHARED) {
        own.pop();
    }
    own
}

/// Returns the version 2 group below which groups with limits can be created.
fn delegated(own: PathBuf) -> Result<PathBuf, String> {
    let parent = base(own);
    let said = |error: io::Error| format!("{}: {error}", parent.display());
    let words = |file: &str| fs::read_to_string(parent.join(file)).map_err(said);
    let both =
        |text: &str| ["cpu", "memory"].iter().all(|word| text.split_whitespace().any(|has| has == *word));
    if !both(&words("cgroup.controllers")?) {
        return Err(format!("{} does not allow limits for processors and memory", parent.display()));
    }
    writable(&parent)?;
    if both(&words("cgroup.subtree_control")?) {
        return Ok(parent);
    }
    let enable = || fs::write(parent.join("cgroup.subtree_control"), "+cpu +memory");
    if enable().is_err() {
        // The kernel refuses while the group contains processes. If ours is the only one, move it below.
        let alone = words("cgroup.procs")?.lines().all(|pid| pid == std::process::id().to_string());
        if !alone {
            return Err(format!("{} also contains other processes", parent.display()));
        }
        let leaf = Group { path: parent.join(LEAF), settings: Vec::new() };
        leaf.make().and_then(|()| fs::write(leaf.path.join("cgroup.procs"), "0")).map_err(said)?;
        enable().map_err(said)?;
    }
    // There is no leaf if the controllers could be enabled without one.
    drop(fs::write(parent.join(LEAF).join("cpu.weight"), LEAF_WEIGHT));
    restore_limits(&parent);
    Ok(parent)
}

/// Limits the tasks that an earlier process has left below `parent`. systemd can only start the service beside them
/// while the controllers are off, and then no limit applies (`config/gossamer-agent.service`).
fn restore_limits(parent: &Path) {
    for group in fs::read_dir(parent).into_iter().flatten().flatten().map(|entry| entry.path()) {
        for file in LIMITS {
            let mut value = [0; 64];
            // Other groups have no such attribute, and a task that ends has no group.
            if let Ok(length) = getxattr(&group, attribute(file), &mut value) {
                drop(fs::write(group.join(file), value.get(..length).unwrap_or_default()));
            }
        }
    }
}

fn attribute(file: &str) -> String {
    format!("user.gossamer.{file}")
}

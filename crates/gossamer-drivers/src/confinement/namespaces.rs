//! Carries out a plan with mounts in a namespace of this process. (mount_namespaces(7))

use std::collections::BTreeMap;
use std::fs::{self, File, Permissions};
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::{Path, PathBuf};

use rustix::fs::{CWD, statvfs};
use rustix::mount::{
    MountFlags, MoveMountFlags, OpenTreeFlags, UnmountFlags, mount_bind, mount_bind_recursive, mount_remount,
    move_mount, open_tree, unmount,
};
use rustix::thread::{
    CapabilitySet, capabilities, remove_capability_from_bounding_set, set_capabilities, set_no_new_privs,
};

use super::plan::{Plan, View};
use super::{at, survey, unless_gone};
use crate::executor::{files, mounts};

/// The source of our mounts, as mountinfo shows it.
const SOURCE: &str = "gossamer-hidden";

/// A directory that every machine has and nobody can remove. The pins are mounted below it, and then covered again.
const STAGE: &str = "/proc/sys";

/// statvfs(2) reports these with the same bits.
const RESTRICTIONS: MountFlags = MountFlags::NOSUID.union(MountFlags::NODEV).union(MountFlags::NOEXEC);

const SEALED: MountFlags = MountFlags::BIND.union(MountFlags::RDONLY).union(RESTRICTIONS);

/// What root keeps without a user namespace: its rights over files and users, and low ports.
const HARMLESS: CapabilitySet = CapabilitySet::CHOWN
    .union(CapabilitySet::DAC_OVERRIDE)
    .union(CapabilitySet::FOWNER)
    .union(CapabilitySet::FSETID)
    .union(CapabilitySet::KILL)
    .union(CapabilitySet::SETGID)
    .union(CapabilitySet::SETUID)
    .union(CapabilitySet::SETFCAP)
    .union(CapabilitySet::NET_BIND_SERVICE)
    .union(CapabilitySet::SYS_CHROOT)
    .union(CapabilitySet::AUDIT_WRITE);

/// Enters a new mount namespace with the view of `plan`. Until it is locked, root can undo that.
pub(super) fn mount(plan: &Plan) -> io::Result<()> {
    files::enter_mount_namespace()?;
    pin(plan)?;
    // What stays visible is taken before anything above it is covered.
    let mut trees = BTreeMap::new();
    for (path, _) in plan.changes.iter().filter(|(_, view)| **view != View::Hidden) {
        trees.extend(unless_gone(copy(path, OpenTreeFlags::AT_RECURSIVE))?.map(|tree| (path, tree)));
    }
    let mut covers = Vec::new();
    // Showing and hiding the others takes files of /proc and /dev.
    let mut changes = Vec::from_iter(&plan.changes);
    changes.sort_by_key(|(path, _)| {
        (path.parent().is_some(), !path.starts_with("/proc"), !path.starts_with("/dev"))
    });
    for (path, view) in changes {
        let changed = match trees.remove(path) {
            Some(tree) => show(plan, path, tree, *view),
            None if *view == View::Hidden => hide(plan, path).map(|cover| covers.extend(cover)),
            None => Ok(()),
        };
        unless_gone(changed.map_err(at(path)))?;
    }
    for (link, target) in &plan.links {
        if let Some(parent) = link.parent().filter(|parent| plan.view(parent) == View::Hidden) {
            create_passable(parent).and_then(|()| symlink(target, link)).map_err(at(link))?;
        }
    }
    // Only now, because the mount points of what is visible below a cover had to be created in it.
    for cover in covers {
        unless_gone(mount_remount(cover, SEALED, "").map_err(at(cover)))?;
    }
    Ok(())
}

/// Covers a directory with an empty one, and a file with a device that cannot be opened. Returns what is to be sealed.
fn hide<'a>(plan: &Plan, path: &'a Path) -> io::Result<Option<&'a Path>> {
    let Some(parent) = path.parent() else { return replace_root().map(|()| Some(path)) };
    if plan.view(parent) == View::Hidden {
        create_passable(path)?;
    }
    if plan.temporary.contains(path) {
        rustix::mount::mount(SOURCE, path, "tmpfs", MountFlags::NOSUID | MountFlags::NODEV, c"mode=1777")?;
        return Ok(None);
    }
    if path.metadata()?.is_dir() {
        rustix::mount::mount(SOURCE, path, "tmpfs", MountFlags::empty(), c"mode=755")?;
        return Ok(Some(path));
    }
    mount_bind("/dev/null", path)?;
    mount_remount(path, SEALED, "")?;
    Ok(None)
}

/// A cover would not do: paths begin at the old root, whatever is mounted on it. (pivot_root(2))
fn replace_root() -> io::Result<()> {
    rustix::mount::mount(SOURCE, STAGE, "tmpfs", MountFlags::empty(), c"mode=755")?;
    std::env::set_current_dir(STAGE)?;
    rustix::process::pivot_root(".", ".")?;
    unmount(".", UnmountFlags::DETACH)?;
    std::env::set_current_dir("/")
}

fn show(plan: &Plan, path: &Path, tree: OwnedFd, view: View) -> io::Result<()> {
    let tree = File::from(tree);
    let is_directory = tree.metadata()?.is_dir();
    if let Some(parent) = path.parent().filter(|parent| plan.view(parent) == View::Hidden) {
        create_passable(parent)?;
        if is_directory { create_passable(path) } else { File::create(path).map(drop) }?;
    }
    attach(&tree.into(), path)?;
    match view {
        View::ReadOnly if is_directory => mounts::write_protect(path, |_| false),
        // A file has no mounts below it, which spares reading their list. A remount must repeat these flags.
        View::ReadOnly => {
            let flags = u32::try_from(statvfs(path)?.f_flag.bits() & u64::from(RESTRICTIONS.bits()));
            let flags = flags.map_or(RESTRICTIONS, MountFlags::from_bits_retain);
            Ok(mount_remount(path, flags | MountFlags::BIND | MountFlags::RDONLY, "")?)
        }
        View::Hidden | View::Unchanged => Ok(()),
    }
}

/// Whatever the umask is, since the task may run as another user.
fn create_passable(directory: &Path) -> io::Result<()> {
    let missing: Vec<_> = directory.ancestors().take_while(|above| !above.exists()).collect();
    for directory in missing.into_iter().rev() {
        fs::create_dir(directory)?;
        fs::set_permissions(directory, Permissions::from_mode(0o755))?;
    }
    Ok(())
}

/// Keeps the pins of `plan` from being renamed or removed. The kernel refuses that for whatever is a mount point anywhere
/// in the namespace. So they are mounted on in copies of their directories, out of sight: a mount in their own place
/// would keep the task from moving files into and out of them.
fn pin(plan: &Plan) -> io::Result<()> {
    let stage = Path::new(STAGE);
    let is_nested = mounts::all()?.iter().any(|mount| mount.source == SOURCE);
    let covered = copy(stage, OpenTreeFlags::AT_RECURSIVE)?;
    rustix::mount::mount(SOURCE, stage, "tmpfs", MountFlags::empty(), None).map_err(at(stage))?;
    fs::create_dir(stage.join("directory"))?;
    File::create(stage.join("file"))?;
    let mut by_parent: BTreeMap<&Path, Vec<PathBuf>> = BTreeMap::new();
    for pin in &plan.pins {
        by_parent.entry(pin.parent().unwrap_or(pin)).or_default().push(pin.clone());
    }
    for (number, (parent, mut pins)) in by_parent.into_iter().enumerate() {
        let is_root = parent == Path::new("/");
        // In a user namespace, a directory with mounts below it can be copied only together with them.
        let tree = match copy(parent, OpenTreeFlags::empty()) {
            Ok(tree) if is_root => {
                // Tasks of this task cannot do the same, so all entries are pinned for them.
                pins = parent.read_dir()?.flatten().map(|entry| entry.path()).collect();
                Some(tree)
            }
            Ok(tree) => Some(tree),
            // A second /proc and /sys would let the task mount writable ones.
            Err(_) if is_root => {
                for pin in pins.iter().filter(|pin| !is_nested && !mounts::is_of_kernel(pin)) {
                    mount_bind_recursive(pin, pin).map_err(at(pin))?;
                }
                None
            }
            Err(_) => unless_gone(copy(parent, OpenTreeFlags::AT_RECURSIVE))?,
        };
        let Some(tree) = tree else { continue };
        let place = stage.join(number.to_string());
        fs::create_dir(&place)?;
        unless_gone(attach(&tree, &place).map_err(at(parent)))?;
        for pin in pins {
            let point = place.join(pin.file_name().unwrap_or_default());
            let is_directory = point.symlink_metadata().is_ok_and(|about| about.is_dir());
            let cover =
                copy(&stage.join(if is_directory { "directory" } else { "file" }), OpenTreeFlags::empty())?;
            unless_gone(attach(&cover, &point).map_err(at(&pin)))?;
        }
    }
    attach(&covered, stage).map_err(at(stage))
}

/// Returns a bind mount of `path` that is not attached anywhere yet.
fn copy(path: &Path, flags: OpenTreeFlags) -> io::Result<OwnedFd> {
    let always =
        OpenTreeFlags::OPEN_TREE_CLONE | OpenTreeFlags::OPEN_TREE_CLOEXEC | OpenTreeFlags::AT_EMPTY_PATH;
    open_tree(survey::open(path)?, "", always | flags).map_err(at(path))
}

/// If `path` is a link, the link itself is covered.
fn attach(tree: &OwnedFd, path: &Path) -> io::Result<()> {
    Ok(move_mount(tree, "", CWD, path, MoveMountFlags::MOVE_MOUNT_F_EMPTY_PATH)?)
}

/// Gives up, for good, every capability with which root could change mounts, or reach other processes and devices.
pub(super) fn drop_capabilities() -> io::Result<()> {
    // With this no program regains a capability, even where the bounding set may not be changed.
    set_no_new_privs(true)?;
    let mut sets = capabilities(None)?;
    if sets.effective.contains(CapabilitySet::SETPCAP) {
        sets.permitted
            .difference(HARMLESS)
            .iter_names()
            .try_for_each(|(_, one)| remove_capability_from_bounding_set(one))?;
    }
    sets.effective &= HARMLESS;
    sets.permitted &= HARMLESS;
    sets.inheritable &= HARMLESS;
    Ok(set_capabilities(None, sets)?)
}

//! Finds what the paths of a confinement are on this machine now, and the other ways to the same data.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::fs;
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::fs::{FileTypeExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};

use rustix::fs::{CWD, Mode, OFlags, ResolveFlags, openat2};
use rustix::io::Errno;
use rustix::process::geteuid;

use super::plan::Plan;
use super::{Access, Confinement, at, system, unless_gone};
use crate::executor::mounts::{self, Mount};

/// As in the kernel. (path_resolution(7))
const LINKS_MAX: usize = 40;

/// Where root configures the kernel with no capability, and so could have it start an unconfined program.
const KERNEL_SETTINGS: [&str; 3] = ["/proc/sys", "/proc/sysrq-trigger", "/sys"];

/// How the names of character devices begin that pass commands to disks.
const DISK_CONTROLLERS: [&str; 3] = ["nvme", "ng", "sg"];

/// How far below /dev devices are looked for.
const DEVICE_DEPTH_MAX: u8 = 2;

/// The default of /proc/sys/kernel/overflowuid.
const NOBODY: u32 = 65534;

/// A path without links, and the directory entries that have led to it.
struct Resolved {
    real: PathBuf,
    passed: Vec<PathBuf>,
    /// The links among the passed paths, with their targets.
    links: Vec<(PathBuf, PathBuf)>,
    /// Whether `real` is only a directory on the way, which keeps this user out.
    is_closed: bool,
}

/// The rules for paths without links, as far as they have been found.
#[derive(Default)]
struct Survey {
    mounts: Vec<Mount>,
    /// What is hidden by its own name.
    private: BTreeSet<PathBuf>,
    /// Where a task could have put a link. None if that is everywhere, because the root directory is not hidden.
    writable: Option<BTreeSet<PathBuf>>,
    rules: BTreeSet<(PathBuf, Access)>,
    passed: BTreeSet<PathBuf>,
    links: BTreeMap<PathBuf, PathBuf>,
}

/// Must run before a user namespace is entered, in which the owners of files cannot be told apart.
pub(super) fn of(confinement: &Confinement, has_namespaces: bool) -> io::Result<Plan> {
    let hides_root = confinement.hides_root();
    let managers = service_managers().into_iter().map(|socket| (socket, Access::Hidden));
    let is_below_root =
        |(path, access): &&(PathBuf, Access)| path.parent().is_some() || *access != Access::Hidden;
    let named: Vec<_> = confinement.0.iter().filter(is_below_root).cloned().chain(managers).collect();
    let real = |accesses: &[Access]| {
        let paths = named.iter().filter(|(_, access)| accesses.contains(access));
        paths.filter_map(|(path, _)| path.canonicalize().ok()).collect()
    };
    let mut survey = Survey {
        mounts: mounts::all()?,
        private: real(&[Access::Hidden]),
        writable: hides_root.then(|| real(&[Access::Given, Access::Own])),
        ..Survey::default()
    };
    for (path, access) in &named {
        let is_void = *access == Access::Visible
            && (!hides_root || path.canonicalize().map_or(true, |real| system::is_too_wide(&real)));
        if !is_void {
            survey.add(confinement, path, *access).map_err(at(path))?;
        }
    }
    if hides_root {
        survey.hide_root(confinement, has_namespaces)?;
    }
    let Survey { mut rules, mut passed, links, .. } = survey;
    let settings = KERNEL_SETTINGS.into_iter().map(PathBuf::from).filter(|path| path.exists());
    rules.extend(settings.map(|path| (path, Access::Protected)));
    rules.extend(disks(Path::new("/dev"), DEVICE_DEPTH_MAX).into_iter().map(|disk| (disk, Access::Hidden)));
    passed.retain(|entry| entry.parent().is_some_and(can_be_changed));
    let mut plan = Plan { links, ..Plan::new(&rules, passed) };
    if hides_root {
        for directory in system::TEMPORARY {
            plan.replace_by_empty(Path::new(directory));
        }
    }
    Ok(plan)
}

impl Survey {
    fn add(&mut self, confinement: &Confinement, path: &Path, mut access: Access) -> io::Result<()> {
        let Some(Resolved { real, passed, links, is_closed }) = resolve(path)? else { return Ok(()) };
        // The task cannot pass there anyway, but the daemon that runs a container could.
        if is_closed && access != Access::Hidden {
            return Ok(());
        }
        let is_private = real.ancestors().any(|above| self.private.contains(above));
        let is_followed = links.is_empty()
            || are_links_of_hidden(confinement, path, links.len())
            || (!is_private && self.are_beyond_reach(&links));
        match access {
            Access::Visible if is_private => return Ok(()),
            Access::Own if !links.is_empty() => {
                return Err(io::Error::other("it has been replaced by a link"));
            }
            Access::Readable if !is_followed => access = Access::Protected,
            Access::Visible | Access::Given if !is_followed => return Ok(()),
            Access::Visible | Access::Readable | Access::Given => self.links.extend(links),
            Access::Protected | Access::Hidden | Access::Own => {}
        }
        // A setting may name /dev/null, which everybody needs.
        if access < Access::Given && real.parent() == Some(Path::new("/dev")) && !real.is_dir() {
            return Ok(());
        }
        if real.parent().is_none() && access < Access::Given {
            return Err(io::Error::other("a task cannot be kept from the root directory"));
        }
        // What is covered for this process already has /dev/null as its alias.
        let is_covered = real.metadata().is_ok_and(|about| about.file_type().is_char_device());
        if access == Access::Hidden && !is_covered {
            for alias in aliases(&real, &self.mounts) {
                self.passed.extend(alias.ancestors().map(Path::to_owned));
                self.rules.insert((alias, access));
            }
        }
        self.passed.extend(passed);
        self.rules.insert((real, access));
        Ok(())
    }

    /// Whether the task cannot have made any of these links.
    fn are_beyond_reach(&self, links: &[(PathBuf, PathBuf)]) -> bool {
        let mut above = links.iter().flat_map(|(link, _)| link.ancestors());
        self.writable.as_ref().is_some_and(|writable| !above.any(|directory| writable.contains(directory)))
    }

    fn hide_root(&mut self, confinement: &Confinement, has_namespaces: bool) -> io::Result<()> {
        let opens = |access: &Access| ![Access::Protected, Access::Hidden].contains(access);
        let opened = self.rules.iter().filter(|(_, access)| opens(access)).map(|(path, _)| path.clone());
        let mut hidden = system::private(&opened.collect());
        // Landlock cannot replace it, and many programs do not run without it.
        hidden.extend(
            Some(PathBuf::from(system::SHARED_MEMORY)).filter(|path| has_namespaces && path.is_dir()),
        );
        hidden.push("/".into());
        self.rules.extend(hidden.into_iter().map(|path| (path, Access::Hidden)));
        system::rules().try_for_each(|(path, access)| self.add(confinement, &path, access).map_err(at(&path)))
    }
}

/// Whether all links in `path` are in a hidden path that it begins with. Only then is it an exception to that. Any other
/// link may be a task's, put where an exception did not exist yet to lead it to something else that is hidden.
fn are_links_of_hidden(confinement: &Confinement, path: &Path, links: usize) -> bool {
    let mut hidden =
        path.ancestors().filter(|above| confinement.0.contains(&((*above).to_owned(), Access::Hidden)));
    hidden.any(|above| resolve(above).ok().flatten().is_some_and(|resolved| resolved.links.len() == links))
}

/// Opens a path of a plan. It fails if somebody has put a link there since.
pub(super) fn open(path: &Path) -> io::Result<OwnedFd> {
    openat2(CWD, path, OFlags::PATH | OFlags::CLOEXEC, Mode::empty(), ResolveFlags::NO_SYMLINKS)
        .map_err(at(path))
}

/// The sockets on which systemd would start an unconfined program for this user.
fn service_managers() -> Vec<PathBuf> {
    let session = PathBuf::from(format!("/run/user/{}", geteuid().as_raw()));
    let mut sockets = vec![session.join("bus"), session.join("systemd/private")];
    if geteuid().is_root() {
        sockets.extend(["/run/systemd/private", "/run/dbus/system_bus_socket"].map(PathBuf::from));
    }
    sockets
}

/// `None` if the path leads nowhere.
fn resolve(path: &Path) -> io::Result<Option<Resolved>> {
    let reversed = |path: &Path| path.iter().rev().map(OsString::from).collect::<Vec<_>>();
    let mut rest = reversed(path);
    let mut real = PathBuf::from("/");
    let mut passed = Vec::new();
    let mut links = Vec::new();
    while let Some(name) = rest.pop() {
        if name == ".." {
            real.pop();
            continue;
        }
        let next: PathBuf = real.join(name).components().collect();
        let about = match unless_gone(next.symlink_metadata()) {
            // A task could open a directory of its own user again, after an earlier one has closed it.
            Err(error) if error.kind() == io::ErrorKind::PermissionDenied && !is_ours(&real) => {
                return Ok(Some(Resolved { real, passed, links, is_closed: true }));
            }
            about => about?,
        };
        let Some(about) = about else { return Ok(None) };
        passed.push(next.clone());
        if !about.is_symlink() {
            real = next;
            continue;
        }
        if links.len() >= LINKS_MAX {
            return Ok(None);
        }
        let Some(target) = unless_gone(next.read_link())? else { return Ok(None) };
        rest.extend(reversed(&target));
        links.push((next, target));
    }
    Ok(Some(Resolved { real, passed, links, is_closed: false }))
}

/// Whether this user owns `path`, and so can change its mode.
fn is_ours(path: &Path) -> bool {
    let Ok(about) = path.metadata() else { return false };
    // In a user namespace, the files of all unmapped users seem to be those of `nobody`. Only the real owner may set
    // the mode, even to what it is.
    about.uid() == geteuid().as_raw()
        && (about.uid() != NOBODY || fs::set_permissions(path, about.permissions()).is_ok())
}

/// Whether a task could rename the entries of `directory`.
pub(super) fn can_be_changed(directory: &Path) -> bool {
    if mounts::is_of_kernel(directory) && !directory.starts_with("/dev/shm") {
        return false;
    }
    match rustix::fs::access(directory, rustix::fs::Access::WRITE_OK) {
        Ok(()) => true,
        Err(Errno::ACCESS) => is_ours(directory),
        Err(_) => false,
    }
}

/// The other paths at which mounts show `path`, or a part of it.
fn aliases(path: &Path, mounts: &[Mount]) -> Vec<PathBuf> {
    let id = mounts::id_at(path).ok();
    let Some(own) = mounts.iter().find(|mount| Some(mount.id) == id) else { return Vec::new() };
    let Ok(below) = path.strip_prefix(&own.point) else { return Vec::new() };
    let inside = own.root.join(below);
    let alias = |mount: &Mount| {
        let alias: PathBuf = match inside.strip_prefix(&mount.root) {
            Ok(rest) => mount.point.join(rest).components().collect(),
            Err(_) => mount.root.starts_with(&inside).then(|| mount.point.clone())?,
        };
        (!alias.starts_with(path) && mounts::id_at(&alias).is_ok_and(|id| id == mount.id)).then_some(alias)
    };
    mounts.iter().filter(|mount| mount.device == own.device).filter_map(alias).collect()
}

/// The devices below `directory` through which this user could read any file.
fn disks(directory: &Path, depth: u8) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in directory.read_dir().into_iter().flatten().flatten() {
        let path = entry.path();
        // The type in the entry is that of the device even if it is covered, as it is for a confined host.
        let Ok(kind) = entry.file_type() else { continue };
        if kind.is_dir() && depth > 0 && path != Path::new("/dev/shm") {
            found.extend(disks(&path, depth - 1));
        } else if is_disk(&path, kind) && rustix::fs::access(&path, rustix::fs::Access::READ_OK).is_ok() {
            found.push(path);
        }
    }
    found
}

pub(super) fn is_disk(path: &Path, kind: fs::FileType) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let is_numbered = |rest: &str| rest.starts_with(|first: char| first.is_ascii_digit());
    let is_controller = path.starts_with("/dev/bsg")
        || DISK_CONTROLLERS.iter().any(|prefix| name.strip_prefix(prefix).is_some_and(is_numbered));
    kind.is_block_device() || (kind.is_char_device() && is_controller)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;
    use crate::confinement::plan::View;

    #[test]
    fn a_path_is_resolved_as_the_kernel_does_and_every_link_on_the_way_is_known() {
        let directory = tempfile::tempdir().unwrap();
        let top = directory.path().canonicalize().unwrap();
        fs::create_dir_all(top.join("a/b")).unwrap();
        symlink("./a/b", top.join("relative")).unwrap();
        symlink(top.join("relative"), top.join("absolute")).unwrap();
        symlink("loop", top.join("loop")).unwrap();
        for path in ["a/b/", "relative/..", "absolute/../b/.", "loop", "absent/..", "relative/absent"] {
            let path = top.join(path);
            assert_eq!(resolve(&path).unwrap().map(|found| found.real), path.canonicalize().ok(), "{path:?}");
        }
        let passed = resolve(&top.join("absolute")).unwrap().unwrap().passed;
        assert!(["absolute", "relative", "a", "a/b"].iter().all(|entry| passed.contains(&top.join(entry))));
    }

    #[test]
    fn an_exception_follows_no_link_but_those_of_the_path_that_it_is_an_exception_to() {
        let directory = tempfile::tempdir().unwrap();
        let top = directory.path().canonicalize().unwrap();
        for name in ["data/plugins", "data/keys"] {
            fs::create_dir_all(top.join(name)).unwrap();
        }
        symlink("data", top.join("linked")).unwrap();
        symlink("data/keys", top.join("planted")).unwrap();
        for access in [Access::Readable, Access::Given] {
            let mut confinement = Confinement::default();
            confinement.add(Access::Hidden, [top.join("linked")]);
            confinement.add(access, [top.join("linked/plugins"), top.join("planted")]);
            let plan = of(&confinement, true).unwrap();
            assert_ne!(plan.view(&top.join("data/plugins")), View::Hidden);
            assert_eq!(plan.view(&top.join("data/keys")), View::Hidden);
        }
    }

    #[test]
    fn below_a_hidden_root_a_task_sees_the_system_and_what_it_was_given_and_cannot_link_to_more() {
        let directory = tempfile::tempdir().unwrap();
        let top = directory.path().canonicalize().unwrap();
        for name in ["work", "tool", "keys", "data/core", "other"] {
            fs::create_dir_all(top.join(name)).unwrap();
        }
        symlink("tool", top.join("current")).unwrap();
        symlink("../keys", top.join("work/planted")).unwrap();
        let mut confinement = Confinement::of_system();
        confinement.add(Access::Given, [top.join("work")]);
        confinement.add(Access::Hidden, [top.join("data")]);
        let named = ["current", "work/planted", "data/core", "work"].map(|name| top.join(name));
        confinement.add(Access::Visible, named.into_iter().chain(["/".into(), "/tmp".into()]));
        let plan = of(&confinement, true).unwrap();
        for name in ["keys", "data/core", "other"] {
            assert_eq!(plan.view(&top.join(name)), View::Hidden, "{name}");
        }
        assert_eq!(plan.view(&top.join("work")), View::Unchanged);
        assert_eq!([plan.view(&top.join("tool")), plan.view(Path::new("/usr/bin"))], [View::ReadOnly; 2]);
        assert_eq!(plan.links[&top.join("current")], Path::new("tool"));
        confinement.add(Access::Given, ["/"]);
        let plan = of(&confinement, true).unwrap();
        assert_eq!(
            [plan.view(&top.join("other")), plan.view(&top.join("data"))],
            [View::Unchanged, View::Hidden]
        );
    }

    #[test]
    fn a_link_in_the_place_of_an_own_directory_is_refused() {
        let directory = tempfile::tempdir().unwrap();
        let top = directory.path().canonicalize().unwrap();
        symlink(&top, top.join("own")).unwrap();
        let mut confinement = Confinement::default();
        confinement.add(Access::Own, [top.join("own")]);
        assert!(
            of(&confinement, true).unwrap_err().to_string().ends_with("own: it has been replaced by a link")
        );
    }
}

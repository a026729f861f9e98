//! Gives an executor, and with it its task, its own view of the machine's files. (mount_namespaces(7))

use std::fs::{self, Permissions};
use std::io::{self, Read as _, Write as _};
use std::os::fd::AsFd;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use rustix::mount::{MountPropagationFlags, mount_bind, mount_bind_recursive, mount_change};
use rustix::process::{Pid, PidfdFlags, WaitOptions, getegid, geteuid, pidfd_open, waitpid};
use rustix::thread::{
    CapabilitySet, ThreadNameSpaceType, UnshareFlags, capabilities, move_into_thread_name_spaces,
    unshare_unsafe,
};

use super::mounts;
use super::record::Files;

/// Directories that every user can write to, with files that others left there.
const TEMPORARY: &[&str] = &["/tmp", "/var/tmp"];

/// Changes the view of this process, which must have a single thread.
pub(crate) fn enter(files: &Files) -> io::Result<()> {
    match files {
        Files::All => Ok(()),
        Files::As(pid) => join(*pid),
        Files::Confined { writable, read_only, private_tmp } => {
            enter_mount_namespace()?;
            // What is mounted outside later would not be read-only.
            mount_change("/", MountPropagationFlags::PRIVATE | MountPropagationFlags::REC)?;
            // Its own mount stays writable when the surrounding one becomes read-only.
            writable.iter().try_for_each(|own| mount_bind_recursive(own, own))?;
            read_only.iter().try_for_each(|path| write_protect(path, writable))?;
            private_tmp.as_deref().map_or(Ok(()), replace_temporary)
        }
    }
}

/// Creates a directory in which every user may write, as in /tmp.
pub(crate) fn create_temporary(own: &Path) -> io::Result<()> {
    // An earlier attempt of the task could have left one, to have the mode of another directory changed.
    if own.is_symlink() {
        fs::remove_file(own)?;
    }
    fs::create_dir_all(own)?;
    fs::set_permissions(own, Permissions::from_mode(0o1777))
}

fn replace_temporary(own: &Path) -> io::Result<()> {
    create_temporary(own)?;
    let there = TEMPORARY.iter().filter(|shared| Path::new(shared).is_dir());
    Ok(there.into_iter().try_for_each(|shared| mount_bind(own, *shared))?)
}

/// Returns whether a private `/tmp` would hide `directory`.
pub(crate) fn is_temporary(directory: &Path) -> bool {
    TEMPORARY.iter().any(|shared| directory.starts_with(shared))
}

fn join(pid: i32) -> io::Result<()> {
    let process = pidfd_open(Pid::from_raw(pid).ok_or(io::ErrorKind::NotFound)?, PidfdFlags::empty())?;
    let namespace = |pid: &str| fs::read_link(format!("/proc/{pid}/ns/user"));
    // The kernel refuses to enter a namespace that the process is already in.
    let mut spaces = ThreadNameSpaceType::MOUNT;
    if namespace(&pid.to_string())? != namespace("self")? {
        spaces |= ThreadNameSpaceType::USER;
    }
    Ok(move_into_thread_name_spaces(process.as_fd(), spaces)?)
}

/// Enters a mount namespace of its own. It still gets what is mounted outside, but nothing goes the other way.
pub(crate) fn enter_mount_namespace() -> io::Result<()> {
    match unshare(UnshareFlags::NEWNS) {
        // Other users than root can do this in a user namespace, if the machine allows that.
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => enter_user_namespace()?,
        unshared => unshared?,
    }
    Ok(mount_change("/", MountPropagationFlags::DOWNSTREAM | MountPropagationFlags::REC)?)
}

/// Enters a user namespace in which users keep their ids, and a mount namespace of it. The kernel locks the mounts that
/// this inherits, and capabilities no longer count outside. (user_namespaces(7))
pub(crate) fn enter_user_namespace() -> io::Result<()> {
    let uid = geteuid();
    let gid = getegid().as_raw();
    if uid.is_root() && capabilities(None)?.effective.contains(CapabilitySet::SETUID | CapabilitySet::SETGID)
    {
        return enter_with_all_users();
    }
    unshare(UnshareFlags::NEWUSER | UnshareFlags::NEWNS)?;
    fs::write("/proc/self/setgroups", "deny")?;
    fs::write("/proc/self/uid_map", format!("{0} {0} 1", uid.as_raw()))?;
    fs::write("/proc/self/gid_map", format!("{gid} {gid} 1"))
}

/// Only a process that stays outside may map more than one user, so a child does that.
#[expect(unsafe_code, reason = "the standard library cannot fork without executing a program")]
fn enter_with_all_users() -> io::Result<()> {
    let own = fs::canonicalize("/proc/self")?;
    let (mut entered, mut tell) = io::pipe()?;
    // SAFETY: this process has a single thread, so the child may do anything.
    let child = unsafe { libc::fork() };
    if child == 0 {
        drop(tell);
        let map = |name: &str| {
            let ranges = fs::read_to_string(Path::new("/proc/self").join(name))?;
            fs::write(own.join(name), ranges.lines().filter_map(onto_itself).collect::<String>())
        };
        let mapped = entered.read_exact(&mut [0]).and_then(|()| map("uid_map")).and_then(|()| map("gid_map"));
        // SAFETY: this ends the child without running anything that belongs to its parent.
        unsafe { libc::_exit(mapped.map_or_else(|error| error.raw_os_error().unwrap_or(libc::EIO), |()| 0)) }
    }
    let child = Pid::from_raw(child.max(0)).ok_or_else(io::Error::last_os_error)?;
    let unshared = unshare(UnshareFlags::NEWUSER | UnshareFlags::NEWNS).and_then(|()| tell.write_all(&[0]));
    drop(tell);
    let ended = waitpid(Some(child), WaitOptions::empty())?;
    unshared?;
    match ended.and_then(|(_, status)| status.exit_status()) {
        Some(0) => Ok(()),
        code => Err(io::Error::from_raw_os_error(code.unwrap_or(libc::EIO))),
    }
}

/// Turns a line of this namespace's map into one that gives a new namespace the same ids.
fn onto_itself(range: &str) -> Option<String> {
    let mut numbers = range.split_whitespace();
    let first = numbers.next()?;
    Some(format!("{first} {first} {}\n", numbers.nth(1)?))
}

#[expect(unsafe_code, reason = "rustix requires its callers to take care of other threads")]
fn unshare(flags: UnshareFlags) -> io::Result<()> {
    // SAFETY: this process has a single thread, and file descriptors stay shared.
    Ok(unsafe { unshare_unsafe(flags) }?)
}

/// Makes `path` and all mounts below it read-only, except for mounts below one of `writable`. A read-only `/` leaves the
/// kernel's own file systems unchanged.
fn write_protect(path: &Path, writable: &[PathBuf]) -> io::Result<()> {
    // The kernel lists mount points without links.
    let path = path.canonicalize()?;
    let writable = writable.iter().map(fs::canonicalize).collect::<io::Result<Vec<_>>>()?;
    let is_root = path == Path::new("/");
    if !is_root {
        mount_bind_recursive(&path, &path)?;
    }
    mounts::write_protect(&path, |point| {
        writable.iter().any(|own| point.starts_with(own)) || (is_root && mounts::is_of_kernel(point))
    })
}

//! The mounts that this process sees. (proc_pid_mountinfo(5))

use std::fs;
use std::io;
use std::os::fd::AsRawFd as _;
use std::path::{Path, PathBuf};

use rustix::fs::{Mode, OFlags};
use rustix::mount::{MountFlags, mount_remount};

/// The kernel's own file systems.
const KERNEL: [&str; 3] = ["/dev", "/proc", "/sys"];

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Mount {
    pub(crate) id: u64,
    /// The same for all mounts of one file system.
    pub(crate) device: String,
    /// The part of the file system that is mounted.
    pub(crate) root: PathBuf,
    pub(crate) point: PathBuf,
    pub(crate) source: String,
    /// Those that a remount must repeat. It keeps the ones for access times by itself.
    flags: MountFlags,
}

/// Also those that no path leads to.
pub(crate) fn all() -> io::Result<Vec<Mount>> {
    Ok(String::from_utf8_lossy(&fs::read("/proc/self/mountinfo")?).lines().filter_map(parse).collect())
}

/// Returns the id of the mount that `path` is in.
pub(crate) fn id_at(path: &Path) -> io::Result<u64> {
    let opened = rustix::fs::open(path, OFlags::PATH | OFlags::NOFOLLOW | OFlags::CLOEXEC, Mode::empty())?;
    let about = fs::read_to_string(format!("/proc/self/fdinfo/{}", opened.as_raw_fd()))?;
    let id = about.lines().find_map(|line| line.strip_prefix("mnt_id:")?.trim().parse().ok());
    id.ok_or_else(|| io::Error::other("the kernel does not tell the mount of a file"))
}

pub(crate) fn is_of_kernel(path: &Path) -> bool {
    KERNEL.iter().any(|kernel| path.starts_with(kernel))
}

/// Makes the mounts at and below `path`, which has no links, read-only.
pub(crate) fn write_protect(path: &Path, is_spared: impl Fn(&Path) -> bool) -> io::Result<()> {
    for Mount { id, point, flags, .. } in all()? {
        if !point.starts_with(path) || is_spared(&point) {
            continue;
        }
        // A mount that another one hides, or whose mount point is gone or closed to us, is out of the task's reach, too.
        let is_reached = match id_at(&point) {
            Err(error) if error.raw_os_error().is_some() && point != path => false,
            found => found? == id,
        };
        if is_reached {
            mount_remount(&point, flags | MountFlags::BIND | MountFlags::RDONLY, "")?;
        }
    }
    Ok(())
}

fn parse(line: &str) -> Option<Mount> {
    let (mount, file_system) = line.split_once(" - ")?;
    let mut fields = mount.split(' ');
    let flag = |option| match option {
        "nosuid" => MountFlags::NOSUID,
        "nodev" => MountFlags::NODEV,
        "noexec" => MountFlags::NOEXEC,
        "nosymfollow" => MountFlags::NOSYMFOLLOW,
        _ => MountFlags::empty(),
    };
    Some(Mount {
        id: fields.next()?.parse().ok()?,
        device: fields.nth(1)?.to_owned(),
        root: unescaped(fields.next()?).into(),
        point: unescaped(fields.next()?).into(),
        flags: fields.next()?.split(',').map(flag).collect(),
        source: unescaped(file_system.split(' ').nth(1)?),
    })
}

/// The kernel writes white space and backslashes as three octal digits.
fn unescaped(text: &str) -> String {
    // Few texts have one, and a task's start reads thousands.
    if !text.contains('\\') {
        return text.to_owned();
    }
    [("\\040", " "), ("\\011", "\t"), ("\\012", "\n"), ("\\134", "\\")]
        .iter()
        .fold(text.to_owned(), |text, (code, letter)| text.replace(code, letter))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_is_read_with_its_escapes_and_optional_fields() {
        let mount =
            parse(r"36 35 98:0 /a\134040 /my\040-\040disk rw,nodev,noatime master:1 - ext3 /dev/root rw");
        let expected = Mount {
            id: 36,
            device: "98:0".to_owned(),
            root: r"/a\040".into(),
            point: "/my - disk".into(),
            source: "/dev/root".to_owned(),
            flags: MountFlags::NODEV,
        };
        assert_eq!(mount, Some(expected));
    }
}

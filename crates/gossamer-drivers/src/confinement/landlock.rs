//! Restricts this process with Landlock: its signals always, and its files where there are no namespaces. (landlock(7))
//!
//! A process in a Landlock domain can also neither trace one outside, nor open that one's files in /proc.

use std::collections::BTreeSet;
use std::io;
use std::os::fd::{AsFd, AsRawFd as _, FromRawFd as _, OwnedFd};
use std::path::{Path, PathBuf};

use rustix::fs::{FileType, fstat};

use super::plan::{Plan, View};
use super::{at, survey};
use crate::error::checked;

/// The first versions of the interface that control truncation, signals, and connections to sockets with a path.
const TRUNCATION: i64 = 3;
pub(super) const SIGNALS: i64 = 6;
pub(super) const SOCKETS: i64 = 9;

// The values of linux/landlock.h.
const ASK_VERSION: u32 = 1;
const RULE_PATH_BENEATH: u32 = 1;
const SCOPE_SIGNAL: u64 = 1 << 1;
const EXECUTE: u64 = 1;
const WRITE_FILE: u64 = 1 << 1;
const READ_FILE: u64 = 1 << 2;
const READ_DIR: u64 = 1 << 3;
const TRUNCATE: u64 = 1 << 14;
const RESOLVE_UNIX: u64 = 1 << 16;

/// The rights up to truncation, with those to create, remove and move.
const OF_VERSION_3: u64 = (TRUNCATE << 1) - 1;

/// The rights that a rule for anything but a directory may have.
const OF_FILES: u64 = EXECUTE | WRITE_FILE | READ_FILE | TRUNCATE | RESOLVE_UNIX;

#[repr(C)]
struct RulesetAttributes {
    handled_access_fs: u64,
    handled_access_net: u64,
    scoped: u64,
}

#[repr(C, packed)]
struct PathBeneath {
    allowed_access: u64,
    parent_fd: i32,
}

struct Ruleset {
    descriptor: OwnedFd,
    /// The rights that are denied unless a rule allows them.
    handled: u64,
}

/// Returns the version of the kernel's interface, or 0 if there is none.
#[expect(unsafe_code, reason = "neither rustix nor libc wraps the calls of Landlock")]
pub(super) fn version() -> i64 {
    // SAFETY: with this flag the kernel reads no memory.
    let version = unsafe {
        libc::syscall(libc::SYS_landlock_create_ruleset, std::ptr::null::<u8>(), 0_usize, ASK_VERSION)
    };
    checked(version).map_or(0, i64::from)
}

/// Keeps this process and its children from signalling others, if the kernel can.
pub(super) fn scope_signals() -> io::Result<()> {
    if version() < SIGNALS { Ok(()) } else { Ruleset::new(0)?.enforce() }
}

/// Allows what `plan` leaves visible, and nothing else.
pub(super) fn restrict(plan: &Plan) -> io::Result<()> {
    if version() < TRUNCATION {
        return Err(io::Error::other("the kernel has none, or one from before Linux 6.2"));
    }
    let ruleset = Ruleset::new(OF_VERSION_3 | if version() < SOCKETS { 0 } else { RESOLVE_UNIX })?;
    ruleset.allow_tree(plan, Path::new("/"))?;
    // Scripts open their output again, as /dev/stdout. Pipes need no rule, and the kernel takes none for them.
    drop(ruleset.allow(io::stdout(), WRITE_FILE | TRUNCATE));
    drop(ruleset.allow(io::stderr(), WRITE_FILE | TRUNCATE));
    ruleset.enforce()
}

impl Ruleset {
    #[expect(unsafe_code, reason = "neither rustix nor libc wraps the calls of Landlock")]
    fn new(handled: u64) -> io::Result<Self> {
        let scoped = if version() < SIGNALS { 0 } else { SCOPE_SIGNAL };
        let attributes = RulesetAttributes { handled_access_fs: handled, handled_access_net: 0, scoped };
        let size = size_of::<RulesetAttributes>();
        // SAFETY: the kernel reads `size` bytes of the attributes, and returns a descriptor that nothing else owns.
        let descriptor = unsafe {
            let created =
                libc::syscall(libc::SYS_landlock_create_ruleset, &raw const attributes, size, 0_u32);
            OwnedFd::from_raw_fd(checked(created)?)
        };
        Ok(Self { descriptor, handled })
    }

    /// A right holds for all below a directory. So one with something restricted below it gets only what all of that
    /// may have, and the rest is given to each of its entries.
    fn allow_tree(&self, plan: &Plan, path: &Path) -> io::Result<()> {
        let view = plan.view(path);
        let least = plan.below(path).map(|(_, view)| view).fold(view, View::min);
        let rights = match least {
            View::Unchanged => u64::MAX,
            View::ReadOnly => EXECUTE | READ_FILE | READ_DIR | RESOLVE_UNIX,
            View::Hidden if view == View::Hidden => 0,
            View::Hidden => READ_DIR,
        };
        // Links need no rule, and what cannot be opened stays denied.
        let Ok(opened) = survey::open(path) else { return Ok(()) };
        self.allow(opened, rights).map_err(at(path))?;
        let depth = path.components().count() + 1;
        let mut entries: BTreeSet<PathBuf> =
            plan.below(path).map(|(below, _)| below.components().take(depth).collect()).collect();
        if least < view {
            entries.extend(path.read_dir().into_iter().flatten().flatten().map(|entry| entry.path()));
        }
        entries.iter().try_for_each(|entry| self.allow_tree(plan, entry))
    }

    #[expect(unsafe_code, reason = "neither rustix nor libc wraps the calls of Landlock")]
    fn allow(&self, file: impl AsFd, rights: u64) -> io::Result<()> {
        let is_directory = FileType::from_raw_mode(fstat(&file)?.st_mode) == FileType::Directory;
        let allowed_access = rights & self.handled & if is_directory { u64::MAX } else { OF_FILES };
        if allowed_access == 0 {
            return Ok(());
        }
        let rule = PathBeneath { allowed_access, parent_fd: file.as_fd().as_raw_fd() };
        let ruleset = self.descriptor.as_raw_fd();
        // SAFETY: the kernel reads a rule of the type that is named, and both descriptors are open.
        let added = unsafe {
            libc::syscall(libc::SYS_landlock_add_rule, ruleset, RULE_PATH_BENEATH, &raw const rule, 0_u32)
        };
        checked(added).map(drop)
    }

    #[expect(unsafe_code, reason = "neither rustix nor libc wraps the calls of Landlock")]
    fn enforce(self) -> io::Result<()> {
        // SAFETY: the call takes only numbers.
        checked(unsafe {
            libc::syscall(libc::SYS_landlock_restrict_self, self.descriptor.as_raw_fd(), 0_u32)
        })
        .map(drop)
    }
}

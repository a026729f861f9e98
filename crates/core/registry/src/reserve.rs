//! Space on the disk that pushes cannot take, because deleting, collecting and starting have to write, too.
//!
//! Pushes stop short of the last free bytes. Other programs do not, so a file holds further space, and gives it back
//! piece by piece. Pushes are refused until that file is whole again.

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};

use rustix::fs::{FallocateFlags, Mode, OFlags, StatVfs, fallocate, fstatvfs, statvfs};
use rustix::io::Errno;
use tracing::warn;

use crate::Error;

/// What pushes leave free.
const FREE_BYTES_MIN: u64 = 1 << 20;
const FREE_INODES_MIN: u64 = 32;

/// Below this, a disk is short of space: four times the journal that the catalog otherwise lets accumulate.
const SHORT_BYTES: u64 = 64 << 20;

/// What was deleted is given up while less than a twentieth of the disk is free, and less than this.
const FREE_FOR_UNDO_MAX: u64 = 2 << 30;

/// The reserve of an empty catalog. It grows with the catalog, since a delete may write every page to the journal.
const BYTES_MIN: u64 = 2 << 20;
const BYTES_MAX: u64 = 256 << 20;

/// The unit in which the reserve grows and shrinks: enough for a start, or for some deletes.
const STEP_BYTES: u64 = 256 << 10;

/// The reserve of a registry's directory. All of its state is the length of its file.
#[derive(Clone, Debug)]
pub(crate) struct Reserve {
    directory: PathBuf,
}

/// Makes room for a start if the disk of the registry in `directory` is full, and otherwise reserves room for a later
/// one. Call it before anything else writes to that disk. Does nothing if there is no such directory.
pub fn prepare_disk(directory: &Path) {
    let reserve = Reserve::of(directory);
    if reserve.free() < STEP_BYTES {
        reserve.release(0);
    } else {
        // Pushes report it.
        let _no_room = reserve.admit(0);
    }
}

/// Refuses to write `bytes` to the file of an upload if that would take the last free bytes.
pub(crate) fn check_write(file: &File, bytes: u64) -> Result<(), Error> {
    let is_full = fstatvfs(file).is_ok_and(|disk| free(&disk) < FREE_BYTES_MIN.saturating_add(bytes));
    if is_full { Err(Error::StorageFull) } else { Ok(()) }
}

// === impl Reserve ===

impl Reserve {
    pub(crate) fn of(directory: &Path) -> Self {
        Self { directory: directory.to_owned() }
    }

    pub(crate) fn is_short(&self) -> bool {
        self.free() < SHORT_BYTES
    }

    /// How much more must be free before the disk has room for keeping what was deleted.
    pub(crate) fn missing_for_undo(&self) -> u64 {
        let Ok(disk) = statvfs(&self.directory) else { return 0 };
        let share = disk.f_blocks.saturating_mul(disk.f_frsize) / 20;
        share.clamp(2 * FREE_BYTES_MIN, FREE_FOR_UNDO_MAX).saturating_sub(free(&disk))
    }

    pub(crate) fn is_full(&self) -> bool {
        self.free() < FREE_BYTES_MIN
    }

    /// Gives space back, twice as much with each `attempt`. Returns `false` if there is none left.
    pub(crate) fn release(&self, attempt: u32) -> bool {
        let held = self.length("reserve");
        let left = held.saturating_sub(STEP_BYTES.saturating_mul(2_u64.saturating_pow(attempt)));
        let is_released = held > 0 && self.open().and_then(|file| file.set_len(left)).is_ok();
        if is_released {
            warn!(
                bytes_left = left,
                "The disk is full, using the reserve; delete something and run `gossamer gc`"
            );
        }
        is_released
    }

    /// Completes the reserve, if there is room for that and for `bytes`. Any other fault is left to the push to report.
    pub(crate) fn admit(&self, bytes: u64) -> Result<(), Error> {
        let Ok(disk) = statvfs(&self.directory) else { return Ok(()) };
        let catalog = self.length("catalog.db") + self.length("catalog.db-wal");
        let wanted =
            (BYTES_MIN + catalog).min(BYTES_MAX).min(disk.f_blocks.saturating_mul(disk.f_frsize) / 4);
        let held = self.length("reserve");
        let missing = wanted.next_multiple_of(STEP_BYTES).saturating_sub(held);
        let lacks_inodes = disk.f_files > 0 && disk.f_favail < FREE_INODES_MIN;
        if lacks_inodes || free(&disk) < (FREE_BYTES_MIN + missing).saturating_add(bytes) {
            return Err(Error::StorageFull);
        }
        if missing > 0 && matches!(self.grow(held + missing).map_err(Error::from), Err(Error::StorageFull)) {
            return Err(Error::StorageFull);
        }
        Ok(())
    }

    fn grow(&self, length: u64) -> io::Result<()> {
        let file = self.open()?;
        match fallocate(&file, FallocateFlags::empty(), 0, length) {
            // Such a filesystem cannot promise space; the length at least stops further attempts.
            Err(Errno::OPNOTSUPP) => file.set_len(length),
            allocated => Ok(allocated?),
        }
    }

    fn open(&self) -> io::Result<File> {
        let flags = OFlags::RDWR | OFlags::CREATE | OFlags::NOFOLLOW | OFlags::CLOEXEC;
        Ok(rustix::fs::open(self.directory.join("reserve"), flags, Mode::RUSR | Mode::WUSR)?.into())
    }

    fn length(&self, file: &str) -> u64 {
        self.directory.join(file).metadata().map_or(0, |file| file.len())
    }

    pub(crate) fn free(&self) -> u64 {
        statvfs(&self.directory).map_or(u64::MAX, |disk| free(&disk))
    }
}

/// Unlimited if the filesystem does not state its size.
fn free(disk: &StatVfs) -> u64 {
    if disk.f_blocks == 0 { u64::MAX } else { disk.f_bavail.saturating_mul(disk.f_frsize) }
}

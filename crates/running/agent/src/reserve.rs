//! Space that is set aside for a start on a full disk. The plugins have to run before their repositories can be deleted.

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use rustix::fs::{FallocateFlags, fallocate, statvfs};
use tracing::{debug, warn};

pub(crate) const REFILL_EVERY: Duration = Duration::from_secs(60);

/// What the agent or one of its processes writes when it starts, several times over.
const START_BYTES: u64 = 1 << 20;
const START_BYTES_MAX: u64 = 64 << 20;

/// Whatever fills the disk may take the space of the first start.
const STARTS: u64 = 2;

/// All of its state is the length of its file.
pub(crate) struct Reserve {
    data: PathBuf,
    start_bytes: u64,
}

impl Reserve {
    pub(crate) fn of(data: &Path, processes: usize) -> Self {
        Self {
            data: data.to_owned(),
            start_bytes: (START_BYTES * (processes as u64 + 1)).min(START_BYTES_MAX),
        }
    }

    /// Gives back as much as the disk lacks for a start.
    pub(crate) fn make_room(&self) {
        let lacking = self.start_bytes.saturating_sub(self.free());
        let left = self.held().saturating_sub(lacking);
        if left < self.held() && self.open().and_then(|file| file.set_len(left)).is_ok() {
            warn!(bytes_left = left, "The disk is full, using the reserve; free some space on it");
        }
    }

    /// Takes the space again, if as much stays free.
    pub(crate) fn refill(&self) {
        let wanted = STARTS * self.start_bytes;
        if self.held() < wanted
            && self.free() >= 2 * wanted
            && let Err(error) =
                self.open().and_then(|file| Ok(fallocate(file, FallocateFlags::empty(), 0, wanted)?))
        {
            debug!(%error, "Cannot set space aside");
        }
    }

    fn open(&self) -> io::Result<File> {
        File::options().write(true).create(true).truncate(false).open(self.data.join("reserve"))
    }

    fn held(&self) -> u64 {
        self.data.join("reserve").metadata().map_or(0, |file| file.len())
    }

    fn free(&self) -> u64 {
        statvfs(&self.data).map_or(0, |disk| disk.f_bavail.saturating_mul(disk.f_frsize))
    }
}

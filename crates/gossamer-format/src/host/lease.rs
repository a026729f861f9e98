//! For how long the host goes by what it has read of a repository's settings, or of what changes together with them.

use std::time::Duration;

use gossamer_sdk::records_epoch;
use tokio::time::Instant;

/// Work in the background may hear of no change.
const LASTS: Duration = Duration::from_millis(200);

/// Take it before the reading that it is for.
#[derive(Clone, Copy, Debug)]
pub(super) struct Lease {
    epoch: u64,
    until: Instant,
}

impl Lease {
    pub(super) fn take() -> Self {
        Self { epoch: records_epoch(), until: Instant::now() + LASTS }
    }

    /// It ends early with the first request from a core that has a newer record.
    pub(super) fn holds(self) -> bool {
        self.epoch == records_epoch() && Instant::now() < self.until
    }
}

//! The budget for the indexes that are being parsed or rendered.

use gossamer_sdk::budget::{Budget, Reservation, trim_heaps};

/// Estimates are generous, so this much work takes about half as much memory.
static INDEXES: Budget = Budget::new(448 << 20);

/// Smaller work does not wait behind large work.
const COUNTED_BYTES_MIN: u64 = 2 << 20;

/// After this much work it pays to return its memory to the system.
const TRIMMED_BYTES_MIN: u64 = 32 << 20;

/// A part of the budget. A task holds one at most, and none while it waits for an upstream.
pub(super) struct Memory {
    bytes: u64,
    _reservation: Option<Reservation>,
}

impl Memory {
    /// For all that is made of a text of this size.
    pub(super) async fn for_text(size: u64) -> Self {
        let bytes = size.saturating_mul(10);
        let _reservation = if bytes < COUNTED_BYTES_MIN { None } else { Some(INDEXES.reserve(bytes).await) };
        Self { bytes, _reservation }
    }
}

impl Drop for Memory {
    fn drop(&mut self) {
        if self.bytes >= TRIMMED_BYTES_MIN {
            trim_heaps();
        }
    }
}

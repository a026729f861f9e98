//! Bounds the memory that a plugin spends on its clients' input at once.
//!
//! Work reserves an estimate before it begins, and waits until that is free. Limits on each input keep the estimate true.

#[doc(hidden)]
pub use gossamer_node::trim_heaps;
use metrics::counter;
use tokio::sync::{Semaphore, SemaphorePermit};

/// The most that one piece of work reserves. It leaves room for usual work beside it.
pub const RESERVATION_BYTES_MAX: u64 = 384 << 20;

/// An archive of any size may need this, for the window of its decompressor or for the tree of its metadata.
const INSPECTION_BYTES_MIN: u64 = 128 << 20;

/// The list of a zip archive's entries can take this many times the archive's size. Nothing else takes more.
const INSPECTION_FACTOR: u64 = 6;

/// For the uploads of this process: four small ones at once, or a large one and a small one.
pub static UPLOADS: Budget = Budget::new(640 << 20);

/// Memory that is handed out in the order of the requests for it.
#[derive(Debug)]
pub struct Budget {
    bytes: u64,
    free: Semaphore,
    /// Two reservations of more than half the budget never fit together. The second waits here, and not in the queue
    /// for `free`, where it would hold up all behind it.
    large: Semaphore,
}

/// A part of a budget. Dropping it gives that back.
#[derive(Debug)]
#[must_use]
pub struct Reservation {
    budget: &'static Budget,
    bytes: Option<SemaphorePermit<'static>>,
    large: Option<SemaphorePermit<'static>>,
}

/// What to reserve for the inspection of a file of this size.
pub fn inspection_bytes(size: u64) -> u64 {
    size.saturating_mul(INSPECTION_FACTOR).saturating_add(INSPECTION_BYTES_MIN)
}

impl Budget {
    /// `bytes` is at least [`RESERVATION_BYTES_MAX`].
    pub const fn new(bytes: u32) -> Self {
        Self {
            bytes: bytes as u64,
            free: Semaphore::const_new(bytes as usize),
            large: Semaphore::const_new(1),
        }
    }

    /// Waits until the bytes are free. A caller that already holds a reservation must limit that wait.
    pub async fn reserve(&'static self, bytes: u64) -> Reservation {
        let bytes = bytes.min(RESERVATION_BYTES_MAX);
        if (self.free.available_permits() as u64) < bytes {
            counter!("gossamer_memory_waits_total").increment(1);
        }
        // Neither semaphore is ever closed.
        let large = if self.is_large(bytes) { self.large.acquire().await.ok() } else { None };
        let bytes = self.free.acquire_many(bytes as u32).await.ok();
        Reservation { budget: self, bytes, large }
    }

    fn is_large(&self, bytes: u64) -> bool {
        bytes > self.bytes / 2
    }
}

impl Reservation {
    /// Gives back all but `bytes`, once the work knows that it needs no more.
    pub fn shrink_to(&mut self, bytes: u64) {
        if let Some(permit) = &mut self.bytes {
            let spare = (permit.num_permits() as u64).saturating_sub(bytes);
            drop(permit.split(spare as usize));
        }
        if !self.budget.is_large(bytes) {
            drop(self.large.take());
        }
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use futures::FutureExt as _;

    use super::*;

    #[test]
    fn large_work_takes_turns_and_does_not_hold_up_small_work() {
        static BUDGET: Budget = Budget::new(640 << 20);
        let mut first = BUDGET.reserve(u64::MAX).now_or_never().unwrap();
        let mut second = pin!(BUDGET.reserve(u64::MAX));
        assert!(second.as_mut().now_or_never().is_none());

        let small = BUDGET.reserve(inspection_bytes(1 << 20)).now_or_never().unwrap();
        assert!(BUDGET.reserve(inspection_bytes(1 << 20)).now_or_never().is_none(), "the budget is spent");
        first.shrink_to(200 << 20);
        assert!(second.as_mut().now_or_never().is_none(), "what the first keeps still counts");
        drop(small);
        assert!(second.now_or_never().is_some());

        drop(first);
        assert_eq!(BUDGET.free.available_permits(), 640 << 20);
    }
}

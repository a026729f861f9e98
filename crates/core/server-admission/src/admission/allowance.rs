//! Bounds the memory of admission: that of one artifact's description, and how many are in memory at once.

use std::sync::Arc;
use std::time::Duration;

use gossamer_oci::refusal::Code;
use http::StatusCode;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;

use crate::problem::Problem;

/// The largest description: room for the largest manifest, and for a thousand referrers with certificates.
const BYTES_MAX: usize = 16 << 20;

/// An image with a hundred layers and referrers stays below this.
const SMALL_BYTES_MAX: usize = 256 << 10;

/// Artifacts that are judged at once. Each may also hold a page of referrers and a manifest, of up to 4 MiB.
const JUDGED_MAX: usize = 16;

/// How many of these may be large, or wait to become so. The others remain for ordinary artifacts.
const LARGE_WAITING_MAX: usize = 8;

/// A large description is in memory several times: as JSON, as text, and as the policy's values.
const LARGE_MAX: usize = 1;

const WAIT_MAX: Duration = Duration::from_secs(20);

/// What all requests of a core share.
#[derive(Debug)]
pub(crate) struct Allowances {
    judged: Arc<Semaphore>,
    large_waiting: Arc<Semaphore>,
    large: Arc<Semaphore>,
}

/// The memory that one request has taken. Dropping it gives that back.
#[derive(Debug)]
pub(crate) struct Allowance {
    bytes: usize,
    large_waiting: Arc<Semaphore>,
    large: Arc<Semaphore>,
    permits: Vec<OwnedSemaphorePermit>,
}

impl Allowances {
    pub(super) fn new() -> Self {
        let permits = |count| Arc::new(Semaphore::new(count));
        Self {
            judged: permits(JUDGED_MAX),
            large_waiting: permits(LARGE_WAITING_MAX),
            large: permits(LARGE_MAX),
        }
    }

    pub(crate) async fn open(&self) -> Result<Allowance, Problem> {
        Ok(Allowance {
            bytes: 0,
            permits: vec![acquire(&self.judged).await?],
            large_waiting: Arc::clone(&self.large_waiting),
            large: Arc::clone(&self.large),
        })
    }
}

impl Allowance {
    /// Call it before the memory is taken.
    pub(super) async fn take(&mut self, bytes: usize) -> Result<(), Problem> {
        let was_large = self.is_large();
        self.bytes = self.bytes.saturating_add(bytes);
        if self.bytes > BYTES_MAX {
            let detail = format!(
                "admission cannot judge an artifact whose descriptors and annotations, with those of its \
                 referrers and indexes, exceed {} MiB; delete referrers that it does not need",
                BYTES_MAX >> 20
            );
            return Err(Problem::new(StatusCode::FORBIDDEN, detail).with_code(Code::Undecidable));
        }
        if self.is_large() && !was_large {
            self.permits.push(Arc::clone(&self.large_waiting).try_acquire_owned().map_err(|_| busy())?);
            self.permits.push(acquire(&self.large).await?);
        }
        Ok(())
    }

    pub(super) fn is_large(&self) -> bool {
        self.bytes > SMALL_BYTES_MAX
    }
}

async fn acquire(permits: &Arc<Semaphore>) -> Result<OwnedSemaphorePermit, Problem> {
    let permit = timeout(WAIT_MAX, Arc::clone(permits).acquire_owned()).await;
    permit.ok().and_then(Result::ok).ok_or_else(busy)
}

fn busy() -> Problem {
    Problem::new(
        StatusCode::SERVICE_UNAVAILABLE,
        "too many artifacts wait for the admission policy; try again",
    )
    .with_code(Code::AdmissionBusy)
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    #[tokio::test]
    async fn large_artifacts_take_turns_and_never_hold_up_small_ones() {
        let allowances = Allowances::new();
        let mut first = allowances.open().await.unwrap();
        first.take(BYTES_MAX).await.unwrap();
        assert_eq!(first.take(1).await.unwrap_err().status(), StatusCode::FORBIDDEN);
        let mut waiting = Vec::new();
        for _ in 1..LARGE_WAITING_MAX {
            let mut next = allowances.open().await.unwrap();
            assert!(next.take(SMALL_BYTES_MAX + 1).now_or_never().is_none());
            waiting.push(next);
        }
        let mut last = allowances.open().await.unwrap();
        last.take(SMALL_BYTES_MAX).await.unwrap();
        assert_eq!(last.take(1).await.unwrap_err().status(), StatusCode::SERVICE_UNAVAILABLE);
        drop(first);
        allowances.open().await.unwrap().take(BYTES_MAX).await.unwrap();
    }
}

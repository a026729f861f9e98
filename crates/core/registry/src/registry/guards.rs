//! What this process remembers so that a collection removes no blob that a push needs.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Instant;

use gossamer_oci::{Digest, RepositoryName};
use tokio::sync::Notify;

/// Keeps publishing and removing the same blob apart, within this process.
#[derive(Default)]
pub(crate) struct Guards {
    busy: Mutex<HashMap<Digest, Busy>>,
    freed: Notify,
}

enum Busy {
    Publishing(usize),
    Removing,
}

/// A blob that is being published or removed. Work that continues after its future was dropped must own the guard.
pub(crate) struct Guard {
    guards: Arc<Guards>,
    pub(crate) digest: Digest,
}

/// When clients last asked for each blob, so that it is recorded only from time to time.
#[derive(Default)]
pub(crate) struct BlobRequests {
    last: Mutex<HashMap<(RepositoryName, Digest), Instant>>,
}

// === impl Guards ===

impl Guards {
    /// Waits until the blob is not being removed, and prevents its removal while the guard is held.
    pub(crate) async fn publish(self: &Arc<Self>, digest: Digest) -> Guard {
        self.wait(digest, true).await
    }

    /// Waits until the blob is neither being published nor removed, and prevents both while the guard is held.
    pub(crate) async fn exclusive(self: &Arc<Self>, digest: Digest) -> Guard {
        self.wait(digest, false).await
    }

    async fn wait(self: &Arc<Self>, digest: Digest, publish: bool) -> Guard {
        loop {
            let freed = self.freed.notified();
            if self.begin(digest, publish) {
                return Guard { guards: Arc::clone(self), digest };
            }
            freed.await;
        }
    }

    /// `None` if the blob is being published or removed.
    pub(crate) fn remove(self: &Arc<Self>, digest: Digest) -> Option<Guard> {
        // Not `then_some`: dropping an unused guard would release the publisher's.
        self.begin(digest, false).then(|| Guard { guards: Arc::clone(self), digest })
    }

    fn begin(&self, digest: Digest, publish: bool) -> bool {
        let mut busy = self.busy.lock().unwrap_or_else(PoisonError::into_inner);
        match (busy.get_mut(&digest), publish) {
            (Some(Busy::Publishing(count)), true) => *count += 1,
            (Some(Busy::Publishing(_)), false) | (Some(Busy::Removing), _) => return false,
            (None, true) => drop(busy.insert(digest, Busy::Publishing(1))),
            (None, false) => drop(busy.insert(digest, Busy::Removing)),
        }
        true
    }
}

impl Drop for Guard {
    fn drop(&mut self) {
        let mut busy = self.guards.busy.lock().unwrap_or_else(PoisonError::into_inner);
        match busy.get_mut(&self.digest) {
            Some(Busy::Publishing(count)) if *count > 1 => *count -= 1,
            Some(Busy::Publishing(_) | Busy::Removing) | None => {
                busy.remove(&self.digest);
                self.guards.freed.notify_waiters();
            }
        }
    }
}

// === impl BlobRequests ===

impl BlobRequests {
    /// Whether it is time to record again that the blob was asked for.
    pub(crate) fn is_due(&self, key: (RepositoryName, Digest), every: std::time::Duration) -> bool {
        /// The maximum number of entries, of about 150 bytes each. Beyond it, all requests are recorded again.
        const ENTRIES_MAX: usize = 65_536;
        #[expect(clippy::disallowed_methods, reason = "only measures how long ago it was recorded")]
        let now = Instant::now();
        let mut last = self.last.lock().unwrap_or_else(PoisonError::into_inner);
        if last.len() >= ENTRIES_MAX {
            last.clear();
        }
        let is_due = last.get(&key).is_none_or(|before| now.duration_since(*before) >= every);
        if is_due {
            last.insert(key, now);
        }
        is_due
    }
}

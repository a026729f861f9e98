//! Writes announcements to disk in the background, so that routes are withdrawn whether the disk is fast, slow or
//! hangs.

use std::time::Duration;

use gossamer_server_base::warn;
use tokio::sync::watch;
use tokio::task::{JoinSet, spawn_blocking};
use tokio::time::timeout;

use super::{Cache, Kept};

/// How long the last write may take when the core stops. What is lost is pulled again.
const CLOSE_MAX: Duration = Duration::from_secs(2);

/// Writes sets of announcements to a cache, one after the other.
pub(in crate::directory) struct Writer {
    wanted: watch::Sender<Vec<Kept>>,
    writing: JoinSet<()>,
}

// === impl Writer ===

impl Writer {
    /// Needs a tokio runtime.
    pub(in crate::directory) fn new(cache: Cache) -> Self {
        let (wanted, latest) = watch::channel(Vec::new());
        let mut writing = JoinSet::new();
        writing.spawn(write(cache, latest));
        Self { wanted, writing }
    }

    /// Replaces what is on disk with exactly these soon. Earlier sets that were not written yet are skipped.
    pub(in crate::directory) fn keep(&self, announcements: Vec<Kept>) {
        self.wanted.send_replace(announcements);
    }

    /// Waits until the last set is written.
    pub(in crate::directory) async fn close(self) {
        let Self { wanted, mut writing } = self;
        drop(wanted);
        if timeout(CLOSE_MAX, writing.join_next()).await.is_err() {
            warn!("The disk is too slow to store the last announcements");
        }
    }
}

async fn write(cache: Cache, mut wanted: watch::Receiver<Vec<Kept>>) {
    let mut written = Vec::new();
    while wanted.changed().await.is_ok() {
        let latest = wanted.borrow_and_update().clone();
        if latest == written {
            continue;
        }
        let cache = cache.clone();
        let kept = latest.clone();
        match spawn_blocking(move || cache.keep(&kept)).await {
            Ok(Ok(())) => written = latest,
            Ok(Err(error)) => {
                warn!(%error, "Cannot store announcements; after a restart they have to be pulled again");
            }
            Err(error) => warn!(%error, "A task that stores announcements failed"),
        }
    }
}

#[cfg(test)]
mod tests;

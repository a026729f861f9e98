//! The permits of an instance, of which each run that goes on holds one.

mod shares;

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::sync::watch;
use tokio::time::Instant;

use shares::Shares;

pub(crate) struct Permits {
    shares: Mutex<Shares>,
    released: watch::Sender<()>,
    created: Instant,
}

/// A project's part in the permits, until it is dropped.
pub(crate) struct Share {
    permits: Arc<Permits>,
    project: u64,
    released: watch::Receiver<()>,
    is_refused: bool,
}

pub(crate) struct Permit {
    permits: Arc<Permits>,
    project: u64,
}

impl Permits {
    pub(crate) fn new(capacity: usize) -> Self {
        Self {
            shares: Mutex::new(Shares::new(capacity)),
            released: watch::Sender::default(),
            created: Instant::now(),
        }
    }

    pub(crate) fn join(self: &Arc<Self>) -> Share {
        let project = self.shares().join();
        Share { permits: Arc::clone(self), project, released: self.released.subscribe(), is_refused: false }
    }

    fn shares(&self) -> MutexGuard<'_, Shares> {
        self.shares.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Share {
    /// A project that is refused keeps its turn until it asks again or passes.
    pub(crate) fn ask(&mut self, leaves_room: bool) -> Option<Permit> {
        self.released.mark_unchanged();
        self.is_refused =
            !self.permits.shares().ask(self.project, leaves_room, self.permits.created.elapsed());
        (!self.is_refused).then(|| self.permit())
    }

    /// For a run that goes on anyway.
    pub(crate) fn take(&self) -> Permit {
        self.permits.shares().count(self.project);
        self.permit()
    }

    pub(crate) fn pass(&mut self, has_jobs: bool) {
        self.is_refused = false;
        self.permits.shares().pass(self.project, has_jobs);
    }

    /// Returns when it is worth asking again.
    pub(crate) async fn changed(&mut self) {
        if !self.is_refused || self.released.changed().await.is_err() {
            std::future::pending::<()>().await;
        }
    }

    fn permit(&self) -> Permit {
        Permit { permits: Arc::clone(&self.permits), project: self.project }
    }
}

impl Drop for Share {
    fn drop(&mut self) {
        self.permits.shares().leave(self.project);
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        self.permits.shares().release(self.project);
        self.permits.released.send_replace(());
    }
}

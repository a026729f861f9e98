//! Gives each request the caches of images that are in force when it arrives.

use std::sync::{Arc, PoisonError, RwLock};

use axum::Router;
use axum::extract::Request;
use gossamer_server_cache::cache::{Caches, RunningCaches};
use gossamer_server_resources::resources::{InForce, Resources};
use tokio::sync::watch;
use tower::util::MapRequestLayer;

/// Cheap to clone.
#[derive(Clone)]
pub struct LiveCaches(Arc<RwLock<State>>);

struct State {
    changes: watch::Receiver<InForce>,
    running: RunningCaches,
    current: Option<Caches>,
}

impl LiveCaches {
    pub fn new(running: RunningCaches, resources: &Resources) -> Self {
        let mut state = State { changes: resources.watch(), running, current: None };
        state.adopt();
        Self(Arc::new(RwLock::new(state)))
    }

    /// Whoever comes first after a change adopts it, so that no request after its answer goes by the old caches.
    pub fn current(&self) -> Option<Caches> {
        let state = self.0.read().unwrap_or_else(PoisonError::into_inner);
        if !state.is_outdated() {
            return state.current.clone();
        }
        drop(state);
        let mut state = self.0.write().unwrap_or_else(PoisonError::into_inner);
        if state.is_outdated() {
            state.adopt();
        }
        state.current.clone()
    }

    /// Starts and ends eviction at a core that gets no requests, too.
    pub async fn follow(self) {
        let mut changes = self.0.read().unwrap_or_else(PoisonError::into_inner).changes.clone();
        while changes.changed().await.is_ok() {
            self.current();
        }
    }

    /// Without caches, requests get no extension, and handlers skip all that concerns them.
    pub(super) fn provide(&self, router: Router) -> Router {
        let live = self.clone();
        router.layer(MapRequestLayer::new(move |mut request: Request| {
            if let Some(caches) = live.current() {
                request.extensions_mut().insert(caches);
            }
            request
        }))
    }
}

impl State {
    fn is_outdated(&self) -> bool {
        self.changes.has_changed().unwrap_or_default()
    }

    fn adopt(&mut self) {
        let in_force = self.changes.borrow_and_update().clone();
        self.current = self.running.adopt(in_force.caches());
    }
}

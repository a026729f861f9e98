//! Limits on concurrent work, by key.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError, Weak};

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

#[derive(Default)]
pub(super) struct Permits(Mutex<HashMap<String, Weak<Semaphore>>>);

impl Permits {
    /// Waits until fewer than `at_once` hold a permit for the key. With 1 it is a lock.
    pub(super) async fn acquire(&self, key: String, at_once: usize) -> Option<OwnedSemaphorePermit> {
        self.semaphore(key, at_once).acquire_owned().await.ok()
    }

    fn semaphore(&self, key: String, at_once: usize) -> Arc<Semaphore> {
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if all.len() == all.capacity() {
            all.retain(|_, semaphore| semaphore.strong_count() > 0);
        }
        let known = all.entry(key).or_default();
        let semaphore = known.upgrade().unwrap_or_else(|| Arc::new(Semaphore::new(at_once)));
        *known = Arc::downgrade(&semaphore);
        semaphore
    }
}

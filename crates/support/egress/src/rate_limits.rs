//! Remembers `Retry-After`, so that it holds for all requests to a server and not only for the one that got it.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

/// Further limits hold only for the request that met them.
const LIMITS_MAX: usize = 4096;

/// When requests may be sent again, by what they have in common. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub(crate) struct RateLimits(Arc<Mutex<HashMap<String, Instant>>>);

impl RateLimits {
    pub(crate) fn note(&self, key: &str, pause: Duration) {
        let (mut limits, now) = (self.lock(), Instant::now());
        limits.retain(|_, until| *until > now);
        if limits.len() < LIMITS_MAX {
            let until = limits.entry(key.to_owned()).or_insert(now);
            *until = (now + pause).max(*until);
        }
    }

    pub(crate) fn remaining(&self, key: &str) -> Option<Duration> {
        self.lock().get(key)?.checked_duration_since(Instant::now()).filter(|left| !left.is_zero())
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<String, Instant>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

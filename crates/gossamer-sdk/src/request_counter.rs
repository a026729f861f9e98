//! How a leaving plugin detects that the cores know: requests have stopped, and unhandled events are handed over.

use std::future::Future;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use axum::Router;
use axum::extract::Request;
use tokio::time::{Instant, sleep};
use tower::util::MapRequestLayer;

/// The least time for the news of leaving to spread: a few rounds of gossip.
const HEARD_AFTER: Duration = Duration::from_millis(300);

/// If no request arrives for this long, all cores know.
const QUIET: Duration = Duration::from_millis(250);

/// After this long, a core that still does not know has to try another instance when this one refuses it.
const SETTLING_MAX: Duration = Duration::from_secs(5);

/// How long the whole hand-over may take: a STOP waits 5 s for handlers, and the core needs time to record the rest.
/// Events that are not confirmed by then are handled here after the next start, and may be handled elsewhere too.
const HANDING_OVER_MAX: Duration = Duration::from_secs(10);

/// Interval between two checks.
const LOOK_EVERY: Duration = Duration::from_millis(25);

/// Counts the requests that have arrived.
#[derive(Clone, Debug, Default)]
pub(crate) struct RequestCounter(Arc<AtomicU64>);

// === impl RequestCounter ===

impl RequestCounter {
    /// Wraps `router` to count its requests.
    pub(crate) fn counting(&self, router: Router) -> Router {
        let arrived = Arc::clone(&self.0);
        // Axum's `from_fn` would copy and box the layers below it once more for each request.
        router.layer(MapRequestLayer::new(move |request: Request| {
            arrived.fetch_add(1, Ordering::Relaxed);
            request
        }))
    }

    /// Completes when requests have stopped and nothing is being handed over, or when time is up.
    pub(crate) async fn until_quiet<F: Future<Output = bool>>(&self, is_handing_over: impl Fn() -> F) {
        let began = Instant::now();
        let (mut seen, mut since) = (self.get(), began);
        loop {
            sleep(LOOK_EVERY).await;
            let now = Instant::now();
            let arrived = self.get();
            if arrived != seen {
                (seen, since) = (arrived, now);
            }
            let has_settled = now - began >= HEARD_AFTER && now - since >= QUIET;
            let is_over = has_settled || now - began >= SETTLING_MAX;
            if is_over && (now - began >= HANDING_OVER_MAX || !is_handing_over().await) {
                return;
            }
        }
    }

    fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

#[cfg(test)]
mod tests;

//! The conditions of a core, and the size of its registry, as metrics.

use std::sync::Arc;
use std::time::Duration;

use gossamer_node::metric::set_findings;
use tokio::sync::Mutex;
use tokio::time::{Instant, timeout};
use tokio_util::task::TaskTracker;

use super::{Condition, Health};

/// A scrape waits no longer for a database that hangs. The next one then has the result.
const WAIT_MAX: Duration = Duration::from_secs(1);

/// Adding up the sizes reads the row of every blob.
const SIZE_HOLDS: Duration = Duration::from_secs(300);

/// All clones share one update at a time, because anyone may ask. Has the time when the size was last read.
#[derive(Clone, Default)]
pub struct Meter(Arc<Mutex<Option<Instant>>>);

impl Health {
    /// Brings the metrics up to date. That is done for each scrape, so that an idle core asks its bucket nothing.
    pub(crate) async fn update_metrics(&self) {
        let Ok(mut sized) = Arc::clone(&self.meter.0).try_lock_owned() else { return };
        let health = self.clone();
        let update = TaskTracker::new().spawn(async move {
            metrics::gauge!("gossamer_build_info", "version" => env!("CARGO_PKG_VERSION")).set(1);
            if let Some(bytes) = health.registry.free_bytes() {
                metrics::gauge!("gossamer_registry_free_bytes").set(bytes as f64);
            }
            let conditions = health.conditions().await;
            let is_ready = conditions.iter().all(|condition| condition.check.ok);
            let reads = conditions.iter().all(Condition::allows_reads);
            metrics::gauge!("gossamer_ready", "requests" => "all").set(u8::from(is_ready));
            metrics::gauge!("gossamer_ready", "requests" => "reads").set(u8::from(reads));
            set_findings(&Vec::from_iter(conditions.into_iter().filter_map(|condition| condition.finding)));
            if reads && sized.is_none_or(|at| at.elapsed() >= SIZE_HOLDS) {
                *sized = Some(Instant::now());
                if let Ok(bytes) = health.registry.stored_bytes().await {
                    metrics::gauge!("gossamer_registry_stored_bytes").set(bytes as f64);
                }
            }
        });
        drop(timeout(WAIT_MAX, update).await);
    }
}

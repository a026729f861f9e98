//! The conditions of a core, and the size of its registry, as metrics.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Mutex;
use tokio::time::{Instant, timeout};
use tokio_util::task::TaskTracker;

use super::{Condition, Health};

/// A scrape waits no longer for a database that hangs. The next one then has the result.
const WAIT_MAX: Duration = Duration::from_secs(1);

/// Adding up the sizes reads the row of every blob.
const SIZE_HOLDS: Duration = Duration::from_secs(300);

/// How long the findings of `doctor` count. It calls each member, and reads the list of repositories.
const FINDINGS_HOLD: Duration = Duration::from_secs(30);

/// A plugin chooses the names of its findings, and each one is a series for good.
const CAUSES_MAX: usize = 128;

/// All clones share one update at a time, because anyone may ask.
#[derive(Clone, Default)]
pub struct Meter(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    sized: Option<Instant>,
    asked: Option<Instant>,
    /// Without those that each scrape finds anew.
    of_doctor: BTreeSet<String>,
    /// All that were ever found.
    causes: BTreeSet<String>,
}

impl Health {
    /// Brings the metrics up to date. That is done for each scrape, so that an idle core asks its bucket nothing.
    pub(crate) async fn update_metrics(
        &self,
        of_doctor: impl Future<Output = BTreeSet<String>> + Send + 'static,
    ) {
        let Ok(mut state) = Arc::clone(&self.meter.0).try_lock_owned() else { return };
        let health = self.clone();
        let update = TaskTracker::new().spawn(async move {
            metrics::gauge!("gossamer_build_info", "version" => env!("CARGO_PKG_VERSION")).set(1);
            if let Some(bytes) = health.registry.free_bytes() {
                metrics::gauge!("gossamer_registry_free_bytes").set(bytes as f64);
            }
            let conditions = health.conditions().await;
            let is_ready = conditions.iter().all(|condition| condition.check.ok);
            let reads = conditions.iter().all(Condition::allows_reads);
            metrics::gauge!("gossamer_health_ready", "requests" => "all").set(u8::from(is_ready));
            metrics::gauge!("gossamer_health_ready", "requests" => "reads").set(u8::from(reads));
            state.set_findings(&conditions);
            if state.asked.is_none_or(|at| at.elapsed() >= FINDINGS_HOLD) {
                state.asked = Some(Instant::now());
                state.of_doctor = &of_doctor.await - &causes(&conditions);
                state.set_findings(&conditions);
            }
            if reads && state.sized.is_none_or(|at| at.elapsed() >= SIZE_HOLDS) {
                state.sized = Some(Instant::now());
                if let Ok(bytes) = health.registry.stored_bytes().await {
                    metrics::gauge!("gossamer_registry_stored_bytes").set(bytes as f64);
                }
            }
        });
        drop(timeout(WAIT_MAX, update).await);
    }
}

impl State {
    /// Sets the metric of each finding to 1, and of each earlier one to 0.
    fn set_findings(&mut self, conditions: &[Condition]) {
        let mut found = causes(conditions);
        self.causes.extend(found.iter().cloned());
        for cause in &self.of_doctor {
            found.insert(cause.to_owned());
            if self.causes.len() < CAUSES_MAX {
                self.causes.insert(cause.to_owned());
            }
        }
        for cause in &self.causes {
            metrics::gauge!("gossamer_health_finding", "cause" => cause.clone())
                .set(u8::from(found.contains(cause)));
        }
    }
}

fn causes(conditions: &[Condition]) -> BTreeSet<String> {
    conditions.iter().filter_map(|condition| Some(condition.finding.as_ref()?.cause().to_owned())).collect()
}

//! Shadows: another version decides the same requests in the background, and differences are recorded.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use gossamer_oci::PluginName;
use gossamer_policy::{EvalError, Lookups, Policies, Policy, Trail};
use semver::Version;
use tokio::sync::{Semaphore, SemaphorePermit, mpsc};
use tokio_util::sync::CancellationToken;

use super::difference::{Comparison, Differences, Pair};
use crate::directory::{Active, Route};

/// How many requests may wait for their shadow. More are dropped, because each keeps its request in memory.
const WAITING_MAX: usize = 256;

/// One permit for each byte of blobs that the waiting requests of this process may keep in memory.
static BLOB_BYTES: Semaphore = Semaphore::const_new(32 << 20);

/// Shadows of this core. Cheap to clone; all clones share the queue and the notes.
#[derive(Clone)]
pub struct Shadows {
    queue: mpsc::Sender<Job>,
    notes: Arc<Mutex<Differences>>,
}

/// Evaluates one request after the other.
pub(super) struct Worker {
    queue: mpsc::Receiver<Job>,
    notes: Arc<Mutex<Differences>>,
    policies: Policies,
    lookups: Arc<dyn Lookups>,
}

/// A request to be decided once more.
struct Job {
    plugin: PluginName,
    active: (Version, Arc<Policy>),
    shadow: (Version, Arc<Policy>),
    trail: Arc<Trail>,
    _room: SemaphorePermit<'static>,
}

// === impl Shadows ===

impl Shadows {
    pub(super) fn new(policies: Policies, lookups: Arc<dyn Lookups>) -> (Self, Worker) {
        let (sender, queue) = mpsc::channel(WAITING_MAX);
        let notes = Arc::default();
        (Self { queue: sender, notes: Arc::clone(&notes) }, Worker { queue, notes, policies, lookups })
    }

    /// Returns what the shadows of `plugin` decided differently.
    pub fn differences(&self, plugin: &PluginName) -> serde_json::Value {
        self.notes().show(plugin)
    }

    /// The same, as Rust values.
    pub fn comparisons(&self, plugin: &PluginName) -> Vec<Comparison> {
        self.notes().comparisons(plugin)
    }

    /// Never waits: if too many are waiting already, this one is dropped and counted.
    pub(super) fn offer(&self, route: &Route, shadow: &Active, trail: &Arc<Trail>) {
        let room = BLOB_BYTES.try_acquire_many(trail.input.blob_bytes().try_into().unwrap_or(u32::MAX));
        let job = |room| Job {
            plugin: route.plugin.clone(),
            active: (route.version.clone(), Arc::clone(&route.policy)),
            shadow: (shadow.announcement.version.clone(), Arc::clone(&shadow.policy)),
            trail: Arc::clone(trail),
            _room: room,
        };
        if !room.is_ok_and(|room| self.queue.try_send(job(room)).is_ok()) {
            metrics::counter!("gossamer_shadow_dropped_total", "plugin" => route.plugin.to_string())
                .increment(1);
        }
    }

    fn notes(&self) -> MutexGuard<'_, Differences> {
        self.notes.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

// === impl Worker ===

impl Worker {
    pub(super) async fn run(mut self, closing: CancellationToken) {
        while let Some(Some(job)) = closing.run_until_cancelled(self.queue.recv()).await {
            metrics::gauge!("gossamer_shadow_waiting").set(self.queue.len() as f64);
            let outcome = self.compare(job).await;
            metrics::counter!("gossamer_shadow_evaluations_total", "outcome" => outcome).increment(1);
        }
    }

    async fn compare(&self, job: Job) -> &'static str {
        let Job { plugin, active: (ours, policy), shadow: (theirs, shadow), trail, _room } = job;
        let compared = self.policies.compare(&policy, &trail, &shadow, Arc::clone(&self.lookups)).await;
        let (difference, outcome) = match compared {
            Ok(None) => (None, "same"),
            Ok(Some(difference)) => (Some(difference), "different"),
            Err(EvalError::BodyWanted) => return "body_unread",
            Err(_) => return "failed",
        };
        let mut notes = self.notes.lock().unwrap_or_else(PoisonError::into_inner);
        notes.note(Pair { plugin, ours, theirs }, difference);
        outcome
    }
}

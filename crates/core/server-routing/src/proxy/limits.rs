//! Limits the concurrent requests of each plugin. Requests beyond the limit wait in a short queue, for a short time.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, HashMap};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use gossamer_oci::PluginName;
use serde::Deserialize;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, timeout};

use super::budget::{self, Budget};

/// The `[proxy.limits]` table, and the tables of individual plugins, `[proxy.plugins.<name>]`.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Limits {
    /// How many requests this core sends at once to all instances of one plugin. A request counts until the last byte
    /// of its answer.
    pub requests_max: usize,
    /// How many further requests may wait for a plugin. The rest get 503 at once.
    pub queue_max: usize,
    /// How long a request may wait in that queue before it gets 503.
    pub queue_wait_ms: u64,
    /// How long a plugin may take to begin its answer, counted from the last byte of the request that was passed on.
    /// After that, the client gets 504. Time spent waiting for the client, or for a slow link, does not count.
    pub first_byte_ms: u64,
    /// Replaces `first_byte_ms` for calls to a plugin's management API, which may wait for a whole sync.
    pub management_first_byte_ms: u64,
    /// The longest pause within the body of a plugin's answer. Time spent waiting for a slow link does not count.
    pub idle_ms: u64,
}

/// Why a request was not admitted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Rejected {
    #[error("too many requests are already waiting for the plugin")]
    QueueFull,
    #[error("the request waited too long for a slot at the plugin")]
    TooLate,
}

/// The permission to send a request to a plugin. It is released with the last clone.
#[derive(Clone, Debug)]
pub struct Pass {
    gate: Arc<Gate>,
    first_byte: Duration,
    _permit: Arc<OwnedSemaphorePermit>,
}

/// The limits of all plugins.
#[derive(Debug)]
pub(super) struct Gates {
    limits: Limits,
    plugins: BTreeMap<PluginName, Limits>,
    retries: budget::Config,
    gates: Mutex<HashMap<PluginName, Arc<Gate>>>,
}

/// The limit of one plugin, with its retry budget.
#[derive(Debug)]
struct Gate {
    limits: Limits,
    room: Arc<Semaphore>,
    waiting: AtomicUsize,
    budget: Mutex<Budget>,
}

/// Counts one waiting request until this is dropped.
struct Waiting<'a>(&'a AtomicUsize);

// === impl Limits ===

impl Default for Limits {
    fn default() -> Self {
        Self {
            requests_max: 1_024,
            queue_max: 256,
            queue_wait_ms: 2_000,
            first_byte_ms: 30_000,
            management_first_byte_ms: 3_600_000, // Beskar's default timeout for a synchronisation
            idle_ms: 60_000,
        }
    }
}

impl Limits {
    pub(super) fn first_byte(&self) -> Duration {
        Duration::from_millis(self.first_byte_ms)
    }

    pub(super) fn idle(&self) -> Duration {
        Duration::from_millis(self.idle_ms)
    }

    fn queue_wait(&self) -> Duration {
        Duration::from_millis(self.queue_wait_ms)
    }
}

// === impl Rejected ===

impl Rejected {
    /// The name of the limit in the metrics.
    pub(super) fn limit(self) -> &'static str {
        match self {
            Self::QueueFull => "queue",
            Self::TooLate => "queue_wait",
        }
    }
}

// === impl Gates ===

impl Gates {
    pub(super) fn new(
        limits: Limits,
        plugins: BTreeMap<PluginName, Limits>,
        retries: budget::Config,
    ) -> Self {
        Self { limits, plugins, retries, gates: Mutex::default() }
    }

    /// Admits one request, possibly after a wait.
    pub(super) async fn enter(&self, plugin: &PluginName) -> Result<Pass, Rejected> {
        let gate = self.gate(plugin);
        gate.spend(budget::Input::Request);
        let permit = Arc::new(gate.enter().await?);
        Ok(Pass { first_byte: gate.limits.first_byte(), gate, _permit: permit })
    }

    fn gate(&self, plugin: &PluginName) -> Arc<Gate> {
        let mut gates = self.gates.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(gate) = gates.get(plugin) {
            return Arc::clone(gate);
        }
        let limits = self.plugins.get(plugin).unwrap_or(&self.limits).clone();
        let gate = Arc::new(Gate {
            room: Arc::new(Semaphore::new(limits.requests_max)),
            limits,
            waiting: AtomicUsize::new(0),
            budget: Mutex::new(Budget::new(self.retries.clone(), Instant::now().into_std())),
        });
        gates.insert(plugin.clone(), Arc::clone(&gate));
        gate
    }
}

// === impl Gate ===

impl Gate {
    async fn enter(&self) -> Result<OwnedSemaphorePermit, Rejected> {
        if let Ok(permit) = Arc::clone(&self.room).try_acquire_owned() {
            return Ok(permit);
        }
        let before = self.waiting.fetch_add(1, Ordering::Relaxed);
        let _waiting = Waiting(&self.waiting);
        if before >= self.limits.queue_max {
            return Err(Rejected::QueueFull);
        }
        match timeout(self.limits.queue_wait(), Arc::clone(&self.room).acquire_owned()).await {
            Ok(Ok(permit)) => Ok(permit),
            Ok(Err(_)) | Err(_) => Err(Rejected::TooLate),
        }
    }

    fn spend(&self, input: budget::Input) -> budget::Output {
        let mut budget = self.budget.lock().unwrap_or_else(PoisonError::into_inner);
        budget.handle(input, Instant::now().into_std())
    }
}

// === impl Pass ===

impl Pass {
    /// Whether a request that may have been processed can be retried.
    pub fn may_retry(&self) -> bool {
        self.gate.spend(budget::Input::Retry) == budget::Output::Granted
    }

    /// The same pass with the longer time limit of management calls.
    pub fn for_management(self) -> Self {
        Self { first_byte: Duration::from_millis(self.gate.limits.management_first_byte_ms), ..self }
    }

    /// How long to wait for the head of an answer.
    pub(super) fn first_byte(&self) -> Duration {
        self.first_byte
    }

    pub(super) fn idle(&self) -> Duration {
        self.gate.limits.idle()
    }
}

// === impl Waiting ===

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

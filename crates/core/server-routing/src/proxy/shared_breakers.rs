//! Drives the breakers: supplies the time, carries out their decisions, and reports them.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use axum::body::Body;
use gossamer_server_base::{info, warn};
use gossamer_wire::NodeId;
use http::Response;
use tokio::time::Instant;

use super::breakers::{Breakers, Cause, Config, Incarnation, Input, InstanceHealth, Outcome, Output};
use super::error::{ConnectError, Failed, SendError};
use crate::instance::Instance;

/// The outcome of requests, per instance.
#[derive(Clone, Debug)]
pub(super) struct SharedBreakers(Arc<Mutex<Breakers>>);

/// One request in progress. If it is dropped without an outcome, it counts as abandoned.
pub(super) struct RequestGuard {
    breakers: SharedBreakers,
    incarnation: Incarnation,
    plugin: String,
    is_over: bool,
}

// === impl SharedBreakers ===

impl SharedBreakers {
    pub(super) fn new(config: Config) -> Self {
        Self(Arc::new(Mutex::new(Breakers::new(config))))
    }

    pub(super) fn standing(&self, instance: &Instance) -> InstanceHealth {
        self.breakers().standing(incarnation(instance))
    }

    /// Returns whether the instance must be probed.
    pub(super) fn wanted(&self, instance: &Instance) -> bool {
        self.handle(Input::Wanted(incarnation(instance)))
    }

    pub(super) fn probed(&self, instance: &Instance, is_alive: bool, is_silent: bool) {
        self.breakers().note_silence(incarnation(instance), is_silent);
        self.handle(Input::Probed { incarnation: incarnation(instance), is_alive });
    }

    pub(super) fn begin(&self, instance: &Instance) -> RequestGuard {
        let incarnation = incarnation(instance);
        self.handle(Input::Began(incarnation, instance.plugin.clone()));
        RequestGuard {
            breakers: self.clone(),
            incarnation,
            plugin: instance.plugin.to_string(),
            is_over: false,
        }
    }

    pub(super) fn retain(&self, live: &BTreeSet<NodeId>) {
        self.breakers().retain(live);
    }

    fn handle(&self, input: Input) -> bool {
        let outputs = self.breakers().handle(input, Instant::now().into_std());
        let mut is_to_be_probed = false;
        for output in outputs {
            match output {
                Output::Ejected { incarnation: Incarnation { node, .. }, plugin, pause, cause } => {
                    warn!(%node, %plugin, pause_ms = pause.as_millis(), ?cause, "Ejected an instance");
                    let labels = [("plugin", plugin.to_string()), ("cause", name(cause).to_owned())];
                    metrics::counter!("gossamer_proxy_ejections_total", &labels).increment(1);
                }
                Output::Restored { incarnation: Incarnation { node, .. }, plugin } => {
                    info!(%node, %plugin, "Instance gets requests again");
                }
                Output::Probe(_) => is_to_be_probed = true,
            }
        }
        is_to_be_probed
    }

    fn breakers(&self) -> MutexGuard<'_, Breakers> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

// === impl RequestGuard ===

impl RequestGuard {
    pub(super) fn end(mut self, tried: Result<&Response<Body>, &Failed>) {
        let (outcome, name) = match tried {
            Ok(response) if response.extensions().get::<super::misdirected::Misdirected>().is_some() => {
                (Outcome::Answered, "answered")
            }
            Ok(response) if super::is_fault_of_plugin(response.status()) => (Outcome::Erred, "5xx"),
            Ok(_) => (Outcome::Answered, "answered"),
            Err(failed) => outcome(&failed.error),
        };
        self.over(outcome, name);
    }

    fn over(&mut self, outcome: Outcome, name: &'static str) {
        self.is_over = true;
        let labels = [("plugin", std::mem::take(&mut self.plugin)), ("outcome", name.to_owned())];
        metrics::counter!("gossamer_proxy_attempts_total", &labels).increment(1);
        self.breakers.handle(Input::Ended(self.incarnation, outcome));
    }
}

impl Drop for RequestGuard {
    fn drop(&mut self) {
        if !self.is_over {
            self.over(Outcome::Abandoned, "abandoned");
        }
    }
}

/// An instance at its limit is not faulty, nor is one whose client stopped sending. A connection that cannot be opened
/// counts as one failure, however many requests were waiting for it.
fn outcome(error: &SendError) -> (Outcome, &'static str) {
    match error {
        SendError::Busy { .. } => (Outcome::Abandoned, "busy"),
        SendError::CutShort { .. } => (Outcome::Abandoned, "abandoned"),
        SendError::Connect { source: ConnectError::UnreachableLately, .. } => (Outcome::Abandoned, "connect"),
        SendError::Connect { .. } => (Outcome::Failed, "connect"),
        SendError::TimedOut { .. } => (Outcome::Failed, "timeout"),
        SendError::BrokenOff { .. } | SendError::Answer { .. } => (Outcome::Failed, "broken_off"),
    }
}

fn incarnation(instance: &Instance) -> Incarnation {
    Incarnation { node: instance.node, generation: instance.generation }
}

fn name(cause: Cause) -> &'static str {
    match cause {
        Cause::Failures => "failures",
        Cause::Outlier => "outlier",
        Cause::Trial => "trial",
    }
}

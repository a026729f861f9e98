//! Whether an upstream from which clients are served works, for metrics and for `gossamer doctor`.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

/// A failure is reported for this long if nothing more is asked of the upstream.
const REPORTED_FOR: Duration = Duration::from_secs(600);

/// More than `doctor` shows.
const FAILURES_MAX: usize = 64;

const ADVICE: &str = "Clients get what is stored, and errors for the rest. Unless the cause is storage or a quota, \
    check the upstream, its credentials and the proxy; docs/operating/outgoing-requests.md has the settings.";

/// For each kind of request, the last one if that has failed.
#[derive(Debug)]
pub struct Health {
    /// For metrics, which everyone may read.
    label: String,
    failures: Mutex<BTreeMap<String, (Instant, String)>>,
}

impl Health {
    pub fn new(label: String) -> Self {
        let health = Self { label, failures: Mutex::default() };
        health.count("failed", 0); // an alert on its increase needs an earlier value
        health
    }

    /// Records how a request has ended after all its attempts. That something does not exist is no failure.
    pub fn record(&self, kind: &str, failure: Option<String>) {
        self.count(if failure.is_some() { "failed" } else { "answered" }, 1);
        self.note(kind, failure);
    }

    /// Like [`record`](Self::record), for what is not the end of a request.
    pub fn note(&self, kind: &str, failure: Option<String>) {
        let mut failures = self.current();
        failures.remove(kind);
        if let Some(reason) = failure.filter(|_| failures.len() < FAILURES_MAX) {
            failures.insert(kind.to_owned(), (Instant::now(), reason));
        }
    }

    pub fn forget(&self, kind: &str) {
        self.current().remove(kind);
    }

    pub fn has_failed(&self, kind: &str) -> bool {
        self.current().contains_key(kind)
    }

    /// `finding` makes one of a cause, its evidence and advice.
    pub fn finding<F>(&self, finding: impl Fn(&str, Vec<String>, &str) -> F) -> Option<F> {
        let line = |(kind, (at, reason)): (&String, &(Instant, String))| {
            format!("{}, {kind}, {} s ago: {reason}", self.label, at.elapsed().as_secs())
        };
        let evidence: Vec<_> = self.current().iter().map(line).collect();
        // Fault `upstream-failing`: The upstream of an image cache or of a package repository is failing. Within the
        // last ten minutes, the latest request of some kind has failed, or its answer could not be stored.
        (!evidence.is_empty()).then(|| finding("upstream-failing", evidence, ADVICE))
    }

    fn count(&self, outcome: &'static str, requests: u64) {
        metrics::counter!("gossamer_upstream_requests_total", "upstream" => self.label.clone(), "outcome" => outcome)
            .increment(requests);
    }

    fn current(&self) -> MutexGuard<'_, BTreeMap<String, (Instant, String)>> {
        let mut failures = self.failures.lock().unwrap_or_else(PoisonError::into_inner);
        failures.retain(|_, (at, _)| at.elapsed() < REPORTED_FOR);
        failures
    }
}

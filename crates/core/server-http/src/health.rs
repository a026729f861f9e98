//! The conditions of this core: whether it should receive requests, and what an operator has to mend.

mod certificate;
mod condition;
mod configuration;
mod identity;
mod meter;
mod routes;
mod storage;
#[cfg(test)]
mod tests;

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use gossamer_identity::Identity;
pub(crate) use gossamer_node::readiness::Check;
use gossamer_registry::Registry;
use gossamer_wire::Finding;
use tokio::sync::{Mutex, watch};
use tokio::time::Instant;

use gossamer_server_delivery::fanout::retention::Log;
use gossamer_server_delivery::fanout::{Fanout, State};
use gossamer_server_issuer::issuer::Issuer;

pub use certificate::{Expiry, ServedCertificate};
pub(crate) use condition::Condition;
pub(crate) use configuration::shared_settings;
pub use configuration::{Configuration, own_findings};
pub use meter::Meter;
pub use routes::Routes;
pub use storage::Storage;

/// Written and removed to check that the disk is writable.
const PROBE_FILE: &str = "ready.probe";

/// How long the result of a probe is reused, so that frequent requests cause no writes.
const PROBE_HOLDS: Duration = Duration::from_secs(1);

/// What readiness depends on. Cheap to clone.
#[derive(Clone)]
pub struct Health {
    pub identity: Identity,
    pub issuer: Issuer,
    pub registry: Registry,
    pub storage: Storage,
    pub disk: Disk,
    /// Set while the core is stopping.
    pub leaving: Arc<AtomicBool>,
    /// What the event log keeps, and what prevents it from being trimmed.
    pub log: watch::Receiver<Arc<Log>>,
    pub fanout: Fanout,
    pub routes: Routes,
    pub certificate: Option<ServedCertificate>,
    /// For `gossamer doctor`. Readiness does not depend on it.
    pub configuration: Arc<dyn Configuration>,
    pub meter: Meter,
}

/// Checks whether the disk of the core's data directory is writable. All clones share one probe at a time and its
/// result.
#[derive(Clone)]
pub struct Disk {
    data: PathBuf,
    /// The last result, and when it was found.
    seen: Arc<Mutex<Option<(Instant, Check)>>>,
}

// === impl Health ===

impl Health {
    /// Returns every check, in the order in which an operator would look. The core is ready if all are ok.
    pub async fn checks(&self) -> Vec<Check> {
        self.conditions().await.into_iter().map(|condition| condition.check).collect()
    }

    /// What this core tells `gossamer doctor`.
    pub async fn findings(&self) -> Vec<Finding> {
        let conditions = self.with_storage(self.storage.current(&self.registry).await).await;
        let mut findings: Vec<_> = conditions.into_iter().filter_map(|condition| condition.finding).collect();
        findings.extend(storage::backup_key(&self.disk.data).await);
        findings
    }

    pub(crate) async fn conditions(&self) -> Vec<Condition> {
        self.with_storage(self.storage.recent(&self.registry).await).await
    }

    async fn with_storage(&self, storage: Vec<Condition>) -> Vec<Condition> {
        let disk = room(self.disk.check().await, &self.registry);
        let serving = if self.leaving.load(Ordering::Relaxed) {
            Check::failed("serving", "this core is stopping")
        } else {
            Check::ok("serving", "listeners are open")
        };
        let mut all = vec![Condition::transient(serving)];
        all.extend(self.routes.checks().into_iter().map(Condition::transient));
        all.extend(identity::conditions(&self.identity, &self.issuer));
        all.extend(self.certificate.iter().map(ServedCertificate::condition));
        all.extend(storage);
        all.push(disk);
        all.extend(events(&self.log.borrow(), &self.fanout.state()).into_iter().map(Condition::from));
        all
    }
}

/// Those of [`Health::findings`] that need nothing else.
pub(crate) async fn findings_of_parts(registry: &Registry, issuer: &Issuer) -> Vec<Finding> {
    let storage = Storage::default().current(registry).await;
    storage.into_iter().chain(identity::of_issuer(issuer)).filter_map(|condition| condition.finding).collect()
}

// === impl Disk ===

impl Disk {
    pub fn new(data: &Path) -> Self {
        Self { data: data.to_owned(), seen: Arc::default() }
    }

    async fn check(&self) -> Check {
        let mut seen = Arc::clone(&self.seen).lock_owned().await;
        let data = self.data.clone();
        // The probe owns the lock, because it continues even if the client disconnects.
        let probed = tokio::task::spawn_blocking(move || {
            let now = Instant::now();
            if let Some((at, check)) = &*seen
                && now.duration_since(*at) < PROBE_HOLDS
            {
                return check.clone();
            }
            let check = match probe(&data) {
                Ok(()) => Check::ok("disk", "writable"),
                Err(error) => Check::failed("disk", error.to_string()),
            };
            *seen = Some((now, check.clone()));
            check
        });
        probed.await.unwrap_or_else(|error| Check::failed("disk", error.to_string()))
    }
}

/// Pushes are refused before the disk is too full for the probe.
fn room(disk: Check, registry: &Registry) -> Condition {
    let check = if disk.ok && !registry.has_room() {
        Check::failed("disk", "too full for pushes; delete something and run `gossamer gc`")
    } else {
        disk
    };
    if check.ok {
        return check.into();
    }
    let evidence = format!("the disk of the data directory: {}", check.detail);
    let advice = "If it is full, free some space on it: `gossamer usage` shows the largest repositories. Downloads go on.";
    // Fault `disk-unwritable`: The disk of a core's data directory is full or read-only. Uploads fail, and downloads
    // go on.
    Condition::with_finding(check, "disk-unwritable", evidence, advice).sparing_reads()
}

/// Describes the state of event delivery. None of it affects readiness; it is for operators.
fn events(log: &Log, state: &State) -> Vec<Check> {
    let Log { extent, held_by, letters, gaps, damaged } = log;
    let oldest =
        extent.oldest.map_or_else(String::new, |(sequence, _)| format!(", the oldest is {sequence}"));
    let mut kept = format!("{} events up to {}{oldest}", extent.events, extent.head);
    if let Some((subscriber, low)) = held_by {
        kept.push_str(&format!("; {subscriber}, which is at {low}, keeps more from being dropped"));
    }
    let mut checks = vec![Check::ok("events", kept)];
    for progress in &state.progress {
        let letters = letters.iter().find(|count| count.subscriber == progress.subscriber);
        let parked = letters.map_or(0, |count| count.parked);
        let is_worth_a_line = progress.lag > 0 || progress.holding > 0 || parked > 0;
        if is_worth_a_line {
            let away = if progress.attached { "" } else { ", away" };
            let detail = format!(
                "{} is at {}: {} behind, {} lanes held, {parked} dead letters{away}",
                progress.subscriber, progress.low, progress.lag, progress.holding
            );
            checks.push(Check::ok("delivery", detail));
        }
    }
    if let Some(newest) = gaps.first() {
        let detail = format!(
            "events were dropped undelivered {} times, most recently {} to {} of {}",
            gaps.len(),
            newest.first,
            newest.last,
            newest.subscriber
        );
        checks.push(Check::ok("events-missed", detail));
    }
    if let Some(first) = damaged.first() {
        let detail =
            format!("{} events of the log are damaged, the first one is {}", damaged.len(), first.sequence);
        checks.push(Check::ok("events-damaged", detail));
    }
    checks
}

fn probe(data: &Path) -> io::Result<()> {
    let path = data.join(PROBE_FILE);
    fs::write(&path, b"?")?;
    fs::remove_file(path)
}

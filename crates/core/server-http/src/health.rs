//! Whether this core is alive, and whether it should receive requests.

mod certificate;
mod configuration;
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

use gossamer_identity::{Identity, Validity, renewal};
pub(crate) use gossamer_node::readiness::Check;
use gossamer_node::readiness::in_time;
use gossamer_registry::Registry;
use gossamer_server_base::warn;
use time::OffsetDateTime;
use tokio::sync::{Mutex, watch};
use tokio::time::Instant;

use gossamer_node::Chain;
use gossamer_server_delivery::fanout::retention::Log;
use gossamer_server_delivery::fanout::{Fanout, State};
use gossamer_server_issuer::issuer::Issuer;

pub use certificate::{Expiry, ServedCertificate};
pub(crate) use configuration::shared_settings;
#[doc(hidden)]
pub use configuration::{Configuration, own_findings};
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
    #[doc(hidden)]
    pub routes: Routes,
    #[doc(hidden)]
    pub certificate: Option<ServedCertificate>,
    /// For `gossamer doctor`. Readiness does not depend on it.
    #[doc(hidden)]
    pub configuration: Arc<dyn Configuration>,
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
        let own = self.identity.validity();
        let now = OffsetDateTime::now_utc();
        let identity = [gossamer_node::readiness::certificate(own, now), in_time(own, now)];
        let lifetime = self.issuer.lifetimes().certificate;
        let authorities = self.issuer.authorities();
        let authorities = authorities.into_iter().map(|(name, held)| authority(name, held, lifetime, now));
        let disk = room(self.disk.check().await, &self.registry);
        let (catalog, bucket) = self.storage.checks(&self.registry).await;
        let blobs = if catalog.ok { Some(self.blobs().await) } else { None };
        let serving = if self.leaving.load(Ordering::Relaxed) {
            Check::failed("serving", "this core is stopping")
        } else {
            Check::ok("serving", "listeners are open")
        };
        let identity = identity.into_iter().chain(authorities);
        let events =
            events(&self.log.borrow(), &self.fanout.state()).into_iter().chain(collection(&self.registry));
        let storage = [Some(catalog), bucket, Some(disk), blobs].into_iter().flatten();
        std::iter::once(serving)
            .chain(self.routes.checks())
            .chain(identity)
            .chain(self.rotation())
            .chain(self.certificate.iter().map(ServedCertificate::check))
            .chain(storage)
            .chain(events)
            .collect()
    }

    fn rotation(&self) -> Option<Check> {
        let detail = "this core has missed one; restart it with a token from `gossamer token create --core`";
        self.issuer.is_left_behind().then(|| Check::failed("rotation", detail))
    }

    async fn blobs(&self) -> Check {
        match self.registry.damaged_blobs().await.map(|damaged| damaged.len()) {
            Ok(0) => Check::ok("blobs", "no damaged blobs are known"),
            Ok(count) => {
                Check::ok("blobs", format!("{count} are damaged; push those listed by /api/v1/scrub again"))
            }
            Err(error) => unanswered("blobs", &error),
        }
    }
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
fn room(disk: Check, registry: &Registry) -> Check {
    if !disk.ok || registry.has_room() {
        return disk;
    }
    Check::failed("disk", "too full for pushes; delete something and run `gossamer gc`")
}

/// Without the reasons, which may name repositories: anyone may read the checks.
fn collection(registry: &Registry) -> Option<Check> {
    let detail = "removes less than configured; `gossamer gc --dry-run` says why";
    (!registry.collection_warnings().is_empty()).then(|| Check::ok("collection", detail))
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

/// Whether an authority outlives the certificates that it issues. Otherwise it limits their validity, and they expire
/// with it.
fn authority(
    name: &'static str,
    validity: Option<Validity>,
    lifetime: Duration,
    now: OffsetDateTime,
) -> Check {
    let Some(validity) = validity else { return Check::failed(name, "cannot be read") };
    if now < validity.not_before {
        return Check { name, ..gossamer_node::readiness::certificate(validity, now) };
    }
    let left = (validity.not_after - now).whole_seconds();
    if left <= 0 {
        return Check::failed(
            name,
            format!("expired {} s ago; renewal waits for the core that holds the root", -left),
        );
    }
    if validity.not_after - now < lifetime {
        return Check::failed(
            name,
            format!("expires in {left} s, before a certificate that is issued now would"),
        );
    }
    match renewal::overdue(validity, now) {
        Some(overdue) => {
            let overdue = overdue.whole_days();
            Check::ok(name, format!("expires in {left} s; should have been renewed {overdue} days ago"))
        }
        None => Check::ok(name, format!("expires in {left} s")),
    }
}

fn probe(data: &Path) -> io::Result<()> {
    let path = data.join(PROBE_FILE);
    fs::write(&path, b"?")?;
    fs::remove_file(path)
}

/// The cause goes to the log only, because anyone may read the checks.
fn unanswered(name: &'static str, error: &gossamer_registry::Error) -> Check {
    warn!(check = name, error = %Chain(error), "This core is not ready");
    let reason = error.outage().map_or_else(|| "does not respond".to_owned(), ToString::to_string);
    Check::failed(name, format!("{reason}; the log has the cause"))
}

//! The conditions of the catalog, the bucket, the blobs and their backup.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use gossamer_node::Chain;
use gossamer_registry::backup::UNVERIFIED_RECIPIENT;
use gossamer_registry::{Error, Outage, Registry};
use gossamer_server_base::warn;
use gossamer_wire::Finding;
use time::OffsetDateTime;
use tokio::sync::Mutex;
use tokio::time::Instant;

use super::{Check, Condition, PROBE_HOLDS};

/// How often a bucket is written to while no request fails.
const WRITE_HOLDS: Duration = Duration::from_secs(30);

/// A daily backup may fail once.
const BACKUP_OVERDUE: Duration = Duration::from_secs(50 * 60 * 60);

/// All clones share one probe at a time and its result, because anyone may ask.
#[derive(Clone, Default)]
pub struct Storage {
    last: Arc<Mutex<Option<Probed>>>,
    backup_overdue: Option<Duration>,
}

struct Probed {
    at: Instant,
    conditions: Vec<Condition>,
}

impl Storage {
    pub fn new(backup_overdue: Option<Duration>) -> Self {
        Self { last: Arc::default(), backup_overdue }
    }

    pub(super) async fn recent(&self, registry: &Registry) -> Vec<Condition> {
        let mut last = self.last.lock().await;
        if let Some(probed) = last.as_ref().filter(|probed| probed.at.elapsed() < PROBE_HOLDS) {
            return probed.conditions.clone();
        }
        let conditions = self.probe(registry, WRITE_HOLDS).await;
        last.insert(Probed { at: Instant::now(), conditions }).conditions.clone()
    }

    /// Trusts no earlier probe, for an operator who has just changed something.
    pub(super) async fn current(&self, registry: &Registry) -> Vec<Condition> {
        let conditions = self.probe(registry, Duration::ZERO).await;
        if let Ok(mut last) = self.last.try_lock() {
            *last = None;
        }
        conditions
    }

    async fn probe(&self, registry: &Registry, write_holds: Duration) -> Vec<Condition> {
        let (catalog, bucket) = tokio::join!(registry.probe_catalog(), registry.probe_bucket(write_holds));
        let catalog = match catalog {
            Ok(()) => Check::ok("catalog", "answers").into(),
            Err(error @ Error::Moved(_)) => {
                let check = Check::failed("catalog", "was moved, and takes no writes");
                let advice = "Send clients to the cores of the new place, and stop this one.";
                Condition::with_finding(check, "catalog-unavailable", error.to_string(), advice)
                    .sparing_reads()
            }
            // Fault `catalog-unavailable`: The core cannot use the database of the registry, or cannot write to it.
            Err(error) => unavailable("catalog", "catalog-unavailable", &error),
        };
        let is_readable = catalog.allows_reads();
        let mut conditions = vec![catalog];
        conditions.extend(bucket.map(|bucket| match bucket {
            Ok(()) => Check::ok("bucket", "writable").into(),
            // Fault `bucket-unavailable`: The core cannot use the bucket that holds the blobs, or cannot write to it.
            Err(error) => unavailable("bucket", "bucket-unavailable", &error),
        }));
        if is_readable {
            conditions.push(blobs(registry).await);
            conditions.extend(presence(registry).await);
            conditions.push(self.backup(registry).await);
            conditions.extend(collection(registry).await);
        }
        conditions.extend(registry.catalog_damage().map(damaged));
        conditions
    }

    async fn backup(&self, registry: &Registry) -> Condition {
        let ended = registry.last_backup().await.unwrap_or_else(|error| {
            warn!(error = %Chain(&error), "Cannot read when the last backup ended");
            None
        });
        if let Some(ended) = ended {
            metrics::gauge!("gossamer_backup_ended_seconds").set(ended.unix_timestamp() as f64);
        }
        backup(ended.map(|ended| OffsetDateTime::now_utc() - ended), self.backup_overdue)
    }
}

/// The cause is only in the log and the finding, because anyone may read the checks.
fn unavailable(name: &'static str, cause: &str, error: &Error) -> Condition {
    warn!(check = name, error = %Chain(error), "This core is not ready");
    let outage = error.outage();
    let reason = outage.map_or_else(|| "does not respond".to_owned(), ToString::to_string);
    let check = Check::failed(name, format!("{reason}; the log has the cause"));
    let evidence = outage.map_or(Chain(error), |outage| Chain(outage)).to_string();
    let advice = outage.map_or("Look at the log of this core.", Outage::advice);
    let condition = Condition::with_finding(check, cause, evidence, advice);
    if outage.is_some_and(Outage::spares_reads) { condition.sparing_reads() } else { condition }
}

/// The core stays ready: every other core has the same damage, and most requests do not meet it.
fn damaged(evidence: String) -> Condition {
    let check = Check::ok("integrity", "the catalog is damaged; see `gossamer doctor`");
    let advice = "Copy the catalog as it is, and check its disk. Then repair the database or run `gossamer restore`, and \
        restart the core.";
    // Fault `catalog-damaged`: Since the core started, the database has reported corrupt data. Requests that need that
    // data fail.
    Condition::with_finding(check, "catalog-damaged", evidence, advice)
}

async fn blobs(registry: &Registry) -> Condition {
    match registry.count_lost_blobs().await {
        Ok(0) => Check::ok("blobs", "no damaged blobs are known").into(),
        Ok(count) => {
            let check = Check::ok("blobs", format!("{count} are damaged; `gossamer repair` names them"));
            let evidence = format!("blobs that are damaged or missing in the store: at least {count}");
            let advice =
                "`gossamer repair` names what needs them, and copies them from a backup with `--from PLACE`.";
            // Fault `blobs-lost`: Blobs are damaged or missing in the store, so some downloads fail.
            Condition::with_finding(check, "blobs-lost", evidence, advice)
        }
        Err(error) => unavailable("blobs", "catalog-unavailable", &error),
    }
}

async fn presence(registry: &Registry) -> Option<Condition> {
    // The condition `blobs` reports a catalog that does not answer.
    if !registry.is_presence_check_wanted().await.unwrap_or(false) {
        return None;
    }
    let check = Check::ok("presence", "a check that all blobs exist is running");
    let evidence =
        "a blob was lost, so a check that all others exist is running; more may be lost".to_owned();
    let advice = "`gossamer repair` finishes the check, and names all that is lost.";
    // Warning `blobs-unchecked`: A blob was lost, and the check that all others exist has not ended yet.
    Some(Condition::with_finding(check, "blobs-unchecked", evidence, advice))
}

/// Without a configured limit, backups are expected only once there has been one.
pub(super) fn backup(age: Option<time::Duration>, configured: Option<Duration>) -> Condition {
    let limit = configured.unwrap_or(BACKUP_OVERDUE);
    let (is_overdue, detail) = match age {
        Some(age) => (age > limit, format!("the last whole backup ended {} hours ago", age.whole_hours())),
        None => (configured.is_some(), "no whole backup is recorded".to_owned()),
    };
    let check = Check::ok("backup", &detail);
    if !is_overdue || limit.is_zero() {
        return check.into();
    }
    let advice =
        "Check the job that runs `gossamer backup`. If it runs less often, set `backup_overdue_seconds`.";
    // Warning `backup-overdue`: The last backup that lacks nothing is older than `backup_overdue_seconds`.
    Condition::with_finding(check, "backup-overdue", detail, advice)
}

/// `data` is the core's data directory.
pub(super) async fn backup_key(data: &Path) -> Option<Finding> {
    if !tokio::fs::try_exists(data.join(UNVERIFIED_RECIPIENT)).await.unwrap_or(false) {
        return None;
    }
    let evidence = format!("the key of the backups may exist only in {}", data.display());
    let advice = "Copy backup.key from there to another machine, and run `gossamer verify PLACE --age-key COPY`. If the \
        key is lost, back up with `--age-recipient`.";
    // Fault `backup-key-unverified`: A backup has made the key for its secrets, and `gossamer verify` has not seen a
    // copy of it. If the core's disk is lost, so are the root key and the configuration.
    Some(Finding::new("backup-key-unverified", vec![evidence], advice))
}

/// Only the finding has the reasons, which may name repositories.
async fn collection(registry: &Registry) -> Option<Condition> {
    let reasons = registry.shared_collection_warnings().await;
    let check = Check::ok("collection", "removes less than configured; `gossamer gc --dry-run` says why");
    let advice = "Read what `gossamer gc --dry-run` would delete. Then correct the rules, or run `gossamer gc --force`.";
    // Warning `collection-stopped`: Garbage collection waits for `gossamer gc --force`, or does not apply a rule as it
    // is written. Less space is freed meanwhile.
    (!reasons.is_empty())
        .then(|| Condition::with_finding(check, "collection-stopped", reasons.join("; "), advice))
}

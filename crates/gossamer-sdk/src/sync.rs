//! Repositories that follow an upstream, on demand and on a schedule. A format says only what one sync does.

mod batch;
mod health;
mod inventory;
mod pack;
mod safeguards;
mod scheduler;
#[doc(hidden)]
pub mod settings;
mod staging;
mod synchroniser;
mod table;

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};

use serde_json::{Map, Value};
use tokio::sync::oneshot;

pub use self::batch::Batch;
pub use self::inventory::Inventory;
pub use self::safeguards::{Safeguards, Unreadable};
pub use self::scheduler::Scheduler;
pub use self::staging::{Publication, Staging};
pub use self::table::LastSync;
use crate::beskar::{ApiError, written};
use crate::layout::{Layout, Repository};
use crate::{Digest, Document, DocumentError, PluginError, RegistryClient};

/// The rights that settings with a schedule require of their author.
pub const RIGHTS: &str = "create,update,delete";

/// The shortest interval between syncs, in seconds: upstreams block clients that ask more often.
const EVERY_MIN: u64 = 60;

/// What is particular to the syncs of one format.
pub trait Synchroniser: Send + Sync + 'static {
    type Layout: Layout;
    /// What one sync is to do.
    type Plan: Send + 'static;
    /// Where the state of the last sync is kept for the next owner, in the metadata part.
    const RECORD: Document;

    /// The manifest of the repository's settings, and the seconds between its syncs, 0 without a schedule. None if it has
    /// no upstream.
    fn schedule(
        &self,
        repository: &Repository<Self::Layout>,
    ) -> impl Future<Output = Result<Option<(Digest, u64)>, ApiError>> + Send;

    /// The sync that the repository's settings describe.
    fn plan(
        &self,
        repository: &Repository<Self::Layout>,
    ) -> impl Future<Output = Result<Self::Plan, ApiError>> + Send;

    /// Carries it out. It may be dropped at any await, and is then repeated. Users see the text of its error.
    fn run(
        &self,
        repository: &Repository<Self::Layout>,
        plan: Self::Plan,
        progress: &Progress,
    ) -> impl Future<Output = Result<(), PluginError>> + Send;
}

/// How far a sync is, in files.
#[derive(Debug, Default)]
pub struct Progress {
    total: AtomicU64,
    synced: AtomicU64,
    report: Mutex<Report>,
}

/// What a sync tells the scheduler besides its counts.
#[derive(Debug, Default)]
struct Report {
    skipped: Unreadable,
    /// Asks it to record that publishing begins, and to answer when it has.
    switch: Option<oneshot::Sender<oneshot::Sender<()>>>,
}

/// The running sync of a repository, or else the last one.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Status {
    pub is_syncing: bool,
    pub last: LastSync,
}

/// Refuses an interval that is too short.
pub fn check_interval(seconds: u64) -> Result<(), ApiError> {
    let invalid =
        || ApiError::InvalidArgument(format!("sync_every_seconds must be 0 or at least {EVERY_MIN}"));
    (seconds == 0 || seconds >= EVERY_MIN).then_some(()).ok_or_else(invalid)
}

/// For snapshots: false while a sync publishes in several steps, and an error if one has ended between them.
pub async fn has_one_state<S: Synchroniser>(
    registry: &RegistryClient,
    repository: &Repository<S::Layout>,
) -> Result<bool, ApiError> {
    let last = match S::RECORD.read::<LastSync>(&registry.as_plugin(), repository.metadata()).await {
        Err(DocumentError::Unreadable { .. }) => None,
        read => read?.filter(|(_, last)| last.notes.is_partly_published),
    };
    if last.as_ref().is_some_and(|(_, last)| last.ended.is_some()) {
        return Err(ApiError::FailedPrecondition(format!(
            "{repository} is partly published; sync it, and repeat this"
        )));
    }
    Ok(last.is_none())
}

impl Progress {
    /// Counts files that the upstream has.
    pub fn found(&self, files: u64) {
        self.total.fetch_add(files, Ordering::Relaxed);
    }

    /// Counts one that is stored here.
    pub fn stored(&self) {
        self.synced.fetch_add(1, Ordering::Relaxed);
    }

    /// Counts from nothing, for a sync that begins again.
    pub fn reset(&self) {
        self.total.store(0, Ordering::Relaxed);
        self.synced.store(0, Ordering::Relaxed);
    }

    /// Notes for the status what the published state lacks.
    pub fn skipped(&self, unreadable: Unreadable) {
        self.report().skipped = unreadable;
    }

    /// Returns once it is durable that clients may see parts of two states until a sync succeeds.
    async fn begin_switch(&self) -> Result<(), PluginError> {
        let Some(switch) = self.report().switch.take() else { return Ok(()) };
        let (recorded, is_recorded) = oneshot::channel();
        switch.send(recorded).ok();
        Ok(is_recorded.await.map_err(|_| "cannot record that the sync begins to publish")?)
    }

    fn report(&self) -> MutexGuard<'_, Report> {
        self.report.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn counts(&self) -> [u64; 2] {
        [&self.total, &self.synced].map(|count| count.load(Ordering::Relaxed))
    }
}

impl Status {
    /// Beskar's `sync_status`, with `total_{unit}` and `synced_{unit}`. Times are empty for what has not happened.
    pub fn record(&self, unit: &str) -> Map<String, Value> {
        let LastSync { started, ended, succeeded, total, synced, error, notes } = &self.last;
        let times = [("start_time", started), ("end_time", ended), ("success_time", succeeded)];
        let times = times.map(|(key, time)| (key.to_owned(), time.map(written).unwrap_or_default().into()));
        let others = [
            ("syncing".to_owned(), self.is_syncing.into()),
            (format!("total_{unit}"), (*total).into()),
            (format!("synced_{unit}"), (*synced).into()),
            ("sync_error".to_owned(), error.as_str().into()),
        ];
        let mut record: Map<_, _> = times.into_iter().chain(others).collect();
        if notes.skipped.count > 0 {
            record.insert("skipped_count".to_owned(), notes.skipped.count.into());
            record.insert("skipped".to_owned(), notes.skipped.named.clone().into());
        }
        if notes.is_partly_published {
            record.insert("partly_published".to_owned(), true.into());
        }
        record
    }
}

//! Mirrors: repositories with the content of an upstream, synced on demand and on a schedule.

mod credentials;
mod index;
mod record;
mod sources;
mod sync;
mod upstream;
mod walk;

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use futures::FutureExt as _;
use futures::stream::{self, StreamExt as _};
use gossamer_egress::{Client, Guard};
use gossamer_sdk::beskar::ApiError;
use gossamer_sdk::in_step::InStep;
use gossamer_sdk::{Context, PluginError};
use time::OffsetDateTime;
use tokio::sync::{Notify, watch};
use tokio_util::sync::CancellationToken;
use tracing::{Instrument as _, info, info_span, warn};
use url::Url;

use self::credentials::Credentials;
pub(crate) use self::record::SYNC_TAG;
use self::sync::{Progress, SyncError, SyncRun};
use self::upstream::Upstream;
use crate::catchup::KnownContent;
use crate::openpgp::Keyring;
use crate::properties::{self, Properties};
use crate::repository::Repository;
use crate::table::mirrors::{self, LastSync};

/// How often the schedule is checked.
const LOOK_EVERY: Duration = Duration::from_secs(10);

/// Concurrent syncs that the schedule starts. Syncs started by people are not limited.
const SYNCS_MAX: usize = 4;

/// Repositories that are looked up concurrently after this instance has become their owner.
const RESOLVED_AT_ONCE: usize = 8;

/// The mirrors that this instance syncs. Cheap to clone.
#[derive(Clone, Debug)]
pub(crate) struct Mirrors {
    context: Context,
    in_step: InStep<KnownContent>,
    client: Client,
    running: Arc<Mutex<BTreeMap<Repository, RunningSync>>>,
    changed: Arc<Notify>,
}

/// A sync that has started.
#[derive(Clone, Debug)]
struct RunningSync {
    started: OffsetDateTime,
    progress: Arc<Progress>,
    stop: CancellationToken,
    /// Closed once the sync has ended.
    ended: watch::Receiver<()>,
}

/// How long an instance may take to learn that it owns a repository, after cores have begun to send it requests for
/// that repository.
const OWNED_WITHIN: Duration = Duration::from_secs(5);

/// How often that is checked.
const OWNER_LOOK_EVERY: Duration = Duration::from_millis(100);

/// Where a mirror's content comes from, and which keys it must be signed with.
struct SyncSource {
    urls: Vec<Url>,
    keys: Option<Arc<Keyring>>,
    signed_metadata: Option<bool>,
}

/// The state of a mirror's last sync.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Status {
    pub(crate) is_syncing: bool,
    pub(crate) last: LastSync,
}

// === impl Mirrors ===

impl Mirrors {
    /// Starts checking the schedule.
    pub(crate) fn start(context: Context, in_step: InStep<KnownContent>) -> Result<Self, PluginError> {
        let client = Client::new(Guard::from_env()?)?;
        let mirrors = Self { context, in_step, client, running: Arc::default(), changed: Arc::default() };
        mirrors.context.spawn(mirrors.clone().keep_schedule());
        Ok(mirrors)
    }

    /// Reports that the schedule may have changed.
    pub(crate) fn changed(&self) {
        self.changed.notify_one();
    }

    /// Finds out from the registry whether a repository is a mirror, and how its last sync ended, unless that was done
    /// since this instance owns it.
    async fn resolve(&self, repository: &Repository) -> Result<(), ApiError> {
        let name = repository.clone();
        if !self.context.database.read(move |c| mirrors::is_doubtful(c, &name)).await? {
            return Ok(());
        }
        let properties = Properties::read(&self.context, repository).await?;
        let last = LastSync::read(&self.context, repository).await?;
        let (name, now) = (repository.clone(), OffsetDateTime::now_utc());
        let resolve = move |c: &_| mirrors::resolve(c, &name, (properties.as_ref(), last.as_ref()), now);
        Ok(self.context.database.write(resolve).await?)
    }

    /// Starts a sync from these URLs, or from those in the properties.
    pub(crate) async fn sync(&self, repository: &Repository, urls: Option<Vec<Url>>) -> Result<(), ApiError> {
        let found = Properties::read(&self.context, repository).await?;
        let (manifest, properties) = found.ok_or_else(|| ApiError::NotFound(repository.to_string()))?;
        if !properties.mirror {
            return Err(ApiError::FailedPrecondition(format!("{repository} is not a mirror")));
        }
        let urls = match urls {
            Some(urls) => urls,
            None => {
                let parsed = properties.mirror_urls.iter().map(|url| properties::upstream(url));
                parsed.collect::<Result<Vec<_>, _>>().map_err(ApiError::FailedPrecondition)?
            }
        };
        if urls.is_empty() {
            return Err(ApiError::FailedPrecondition(format!("{repository} has no mirror_urls")));
        }
        let keys = properties.keys().map_err(ApiError::FailedPrecondition)?;
        self.ensure_owner(repository).await?;
        // A new owner may not have handled the event of the properties yet.
        let (name, known, now) = (repository.clone(), properties.clone(), OffsetDateTime::now_utc());
        let learn = move |c: &_| mirrors::learn(c, &name, (&manifest, &known), now);
        self.context.database.write(learn).await?;
        self.resolve(repository).await?;
        let source = SyncSource { urls, keys, signed_metadata: properties.signed_metadata };
        let (ending, ended) = watch::channel(());
        let (progress, stop) = (Arc::default(), CancellationToken::new());
        let running = RunningSync { started: now, progress, stop, ended };
        {
            let mut all = self.running.lock().unwrap_or_else(PoisonError::into_inner);
            if all.contains_key(repository) {
                return Err(ApiError::Aborted(format!("{repository} is being synced")));
            }
            all.insert(repository.clone(), running.clone());
        }
        let (mirrors, repository) = (self.clone(), repository.clone());
        let span = info_span!("sync", %repository);
        let work = async move {
            mirrors.clone().run(repository.clone(), source, running).await;
            mirrors.running.lock().unwrap_or_else(PoisonError::into_inner).remove(&repository);
            drop(ending);
            mirrors.changed();
        };
        self.context.spawn(work.instrument(span));
        Ok(())
    }

    /// Makes sure that this instance owns a mirror: only the owner syncs it and knows the results.
    pub(crate) async fn ensure_owner(&self, repository: &Repository) -> Result<(), ApiError> {
        let waiting = async {
            while !self.context.inbox.owns(repository.packages()).await? {
                tokio::time::sleep(OWNER_LOOK_EVERY).await;
            }
            Ok(())
        };
        let elsewhere = |_| Err(ApiError::Busy(format!("the owner of {repository} is changing")));
        tokio::time::timeout(OWNED_WITHIN, waiting).await.unwrap_or_else(elsewhere)
    }

    /// Runs a sync to its end and records the result.
    async fn run(self, repository: Repository, from: SyncSource, running: RunningSync) {
        let RunningSync { started, progress, stop, ended: _ } = running;
        let attempt =
            self.clone().attempt(repository.clone(), from, (started, Arc::clone(&progress))).boxed();
        // If it is stopped, the new owner of the repository continues it.
        let Some(outcome) = stop.run_until_cancelled(attempt).await else { return };
        let error = outcome.as_ref().err().map(ToString::to_string).unwrap_or_default();
        let counts = [&progress.total, &progress.synced];
        let [total, synced] = counts.map(|count| count.load(Ordering::Relaxed));
        match &outcome {
            Ok(()) => info!(total, "Synced"),
            Err(error) => {
                warn!(error = error as &dyn std::error::Error, total, synced, "A sync failed")
            }
        }
        self.record_end(&repository, (total, synced, error)).await;
    }

    /// Records how a sync ended. Failures are only logged: at worst it is repeated.
    async fn record_end(&self, repository: &Repository, (total, synced, error): (u64, u64, String)) {
        let (name, now) = (repository.clone(), OffsetDateTime::now_utc());
        let end = move |c: &_| mirrors::ended(c, &name, (total, synced, &error), now);
        let recorded = async {
            self.context.database.write(end).await?;
            self.share(repository).await
        };
        if let Err(error) = recorded.await {
            let error = &error as &dyn std::error::Error;
            warn!(%repository, error, "Cannot record the result of a sync");
        }
    }

    /// Stores the state of the last sync in the registry, for the next owner.
    async fn share(&self, repository: &Repository) -> Result<(), SyncError> {
        let name = repository.clone();
        let last = self.context.database.read(move |c| mirrors::last(c, &name)).await?;
        let Some(last) = last else { return Ok(()) }; // it is no longer a mirror
        let write = last.write(&self.context, repository);
        Ok(self.context.inbox.as_owner(repository.packages(), write).await??)
    }

    async fn attempt(
        self,
        repository: Repository,
        SyncSource { urls, keys, signed_metadata }: SyncSource,
        (started, progress): (OffsetDateTime, Arc<Progress>),
    ) -> Result<(), SyncError> {
        let name = repository.clone();
        self.context.database.write(move |c| mirrors::started(c, &name, started)).await?;
        self.share(&repository).await?;
        let upstream = Upstream::find(self.client.clone(), Credentials::read().await, &urls).await?;
        let sync = SyncRun {
            context: self.context.clone(),
            in_step: self.in_step.clone(),
            repository: repository.clone(),
            upstream: Arc::new(upstream),
            keys,
            signed_metadata,
            progress,
        };
        // What a former owner publishes is refused.
        self.context.inbox.as_owner(repository.packages(), sync.run()).await?
    }

    /// Stops a sync, because the repository is no longer a mirror: the sync would remove what others push to it.
    pub(crate) fn cancel(&self, repository: &Repository) {
        if let Some(running) = self.running(repository) {
            running.stop.cancel();
        }
    }

    /// Stops a sync. Returns once it no longer runs.
    pub(crate) async fn stop(&self, repository: &Repository) {
        if let Some(running) = self.running(repository) {
            running.stop.cancel();
            ended(running).await;
        }
    }

    /// Waits until no sync of a repository is running.
    pub(crate) async fn wait(&self, repository: &Repository) {
        if let Some(running) = self.running(repository) {
            ended(running).await;
        }
    }

    pub(crate) fn is_syncing(&self, repository: &Repository) -> bool {
        self.running(repository).is_some()
    }

    pub(crate) async fn status(&self, repository: &Repository) -> Result<Status, ApiError> {
        self.resolve(repository).await?;
        let name = repository.clone();
        let last = self.context.database.read(move |c| mirrors::last(c, &name)).await?;
        // A new owner may be asked before `on_start` has told it to look.
        let last = match last.filter(|last| last.started.is_some() || last.ended.is_some()) {
            Some(last) => last,
            None => LastSync::read(&self.context, repository).await?.unwrap_or_default(),
        };
        if let Some(RunningSync { started, progress, .. }) = self.running(repository) {
            let [total, synced] =
                [&progress.total, &progress.synced].map(|count| count.load(Ordering::Relaxed));
            let (ended, error) = (None, String::new());
            let last = LastSync { started: Some(started), ended, total, synced, error, ..last };
            return Ok(Status { is_syncing: true, last });
        }
        // After an interruption, such as a change of the owner, it continues within moments.
        Ok(Status { is_syncing: last.started.is_some() && last.ended.is_none(), last })
    }

    fn running(&self, repository: &Repository) -> Option<RunningSync> {
        self.running.lock().unwrap_or_else(PoisonError::into_inner).get(repository).cloned()
    }

    async fn keep_schedule(self) {
        loop {
            self.resolve_all().await;
            let now = OffsetDateTime::now_utc();
            match self.context.database.read(move |c| mirrors::due(c, now)).await {
                Ok(due) => self.begin(due).await,
                Err(error) => warn!(%error, "Cannot read which mirrors are due"),
            }
            tokio::select! {
                () = self.changed.notified() => {}
                () = tokio::time::sleep(LOOK_EVERY) => {}
            }
        }
    }

    /// Finds out which of the repositories that this instance has become the owner of are mirrors.
    async fn resolve_all(&self) {
        let doubtful = match self.context.database.read(mirrors::doubtful).await {
            Ok(doubtful) => doubtful,
            Err(error) => return warn!(%error, "Cannot read which repositories may be mirrors"),
        };
        let resolving = stream::iter(doubtful).for_each_concurrent(RESOLVED_AT_ONCE, async |repository| {
            if let Err(error) = self.resolve(&repository).await {
                warn!(%repository, %error, "Cannot determine whether this is a mirror, will retry");
            }
        });
        resolving.await;
    }

    async fn begin(&self, due: Vec<Repository>) {
        for repository in due {
            let running = self.running.lock().unwrap_or_else(PoisonError::into_inner).len();
            if running >= SYNCS_MAX || self.is_syncing(&repository) {
                continue;
            }
            match self.sync(&repository, None).await {
                Ok(()) => {}
                // Its properties have to change first, so whoever asks for the status should know.
                Err(ApiError::FailedPrecondition(reason)) => {
                    self.record_end(&repository, (0, 0, reason)).await;
                }
                Err(error) => warn!(%repository, %error, "Cannot start a sync that is due"),
            }
        }
    }
}

async fn ended(mut running: RunningSync) {
    while running.ended.changed().await.is_ok() {}
}

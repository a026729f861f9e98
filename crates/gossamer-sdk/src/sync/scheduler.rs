//! Starts the syncs of the repositories that this instance owns, and continues those that were interrupted.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures::future::BoxFuture;
use futures::stream::{self, StreamExt as _};
use time::OffsetDateTime;
use tokio::sync::{Notify, oneshot, watch};
use tokio_util::sync::CancellationToken;
use tracing::{Instrument as _, info, info_span, warn};

use super::health::{self, Health};
use super::synchroniser::{AnyPlan, AnySynchroniser, erase_plan};
use super::table::Outcome;
use super::{LastSync, Progress, Status, Synchroniser, inventory, table};
use crate::beskar::ApiError;
use crate::client::clean_up::if_exists;
use crate::layout::{AnyRepository, Repository};
use crate::{ClientError, Context, Finding, PluginError};

/// How often the schedule is checked.
const LOOK_EVERY: Duration = Duration::from_secs(10);

/// Concurrent syncs that the schedule starts. Syncs started by people are not limited.
const SYNCS_MAX: usize = 4;

/// Repositories that are looked up concurrently after this instance has become their owner.
const RESOLVED_AT_ONCE: usize = 8;

/// How long an instance may take to learn that it owns a repository, after cores have begun to send it requests for it.
const OWNED_WITHIN: Duration = Duration::from_secs(5);
const OWNER_LOOK_EVERY: Duration = Duration::from_millis(100);

/// For how long cores send a request again that a former owner has given back.
const HANDOVER_MAX: Duration = Duration::from_secs(20);

type Of<S> = Repository<<S as Synchroniser>::Layout>;

/// The syncs of one plugin, in its table `mirrors`. The plugin passes `on_start` and `on_stop` on, and calls
/// [`refresh`](Self::refresh) for each event of a repository's settings.
#[derive(Debug)]
pub struct Scheduler<S> {
    inner: Arc<AnyScheduler>,
    synchroniser: Arc<S>,
}

/// The [`Scheduler`] of a synchroniser of any type.
struct AnyScheduler {
    context: Context,
    synchroniser: Arc<dyn AnySynchroniser>,
    running: Mutex<BTreeMap<String, Running>>,
    health: Mutex<Health>,
    changed: Notify,
}

#[derive(Clone, Debug)]
struct Running {
    started: OffsetDateTime,
    progress: Arc<Progress>,
    stop: CancellationToken,
    /// Cancelled once the registry has said that the repository has another owner.
    fenced: CancellationToken,
    /// Whether the schedule has begun it in place of one that was interrupted.
    is_continued: bool,
    /// Closed once the sync has ended.
    ended: watch::Receiver<()>,
}

/// Why a sync begins.
#[derive(Clone, Copy, PartialEq)]
enum Cause {
    Request,
    Schedule,
}

// === impl Scheduler ===

impl<S: Synchroniser> Scheduler<S> {
    pub async fn start(context: &Context, synchroniser: S) -> Result<Arc<Self>, PluginError> {
        context.database.migrate(table::SCHEMA).await?;
        let synchroniser = Arc::new(synchroniser);
        let inner = AnyScheduler::start(context, synchroniser.clone())?;
        Ok(Arc::new(Self { inner, synchroniser }))
    }

    pub fn synchroniser(&self) -> &S {
        &self.synchroniser
    }

    /// For [`Plugin::findings`](crate::Plugin::findings): the mirrors whose last sync has failed or has skipped files.
    pub fn findings(&self) -> Vec<Finding> {
        self.inner.health.lock().unwrap_or_else(PoisonError::into_inner).findings()
    }

    /// The repository may have an upstream, and another instance may have synced it.
    pub async fn on_start(&self, key: &str) {
        self.inner.on_start(key).await;
    }

    /// Returns once its sync no longer runs. The next owner continues it.
    pub async fn on_stop(&self, key: &str) {
        self.inner.on_stop(key).await;
    }

    /// Calls [`refresh`](Self::refresh) for an event of a repository's metadata.
    pub async fn on_event(&self, event: &crate::Event) -> Result<(), crate::Retry> {
        match Of::<S>::of(&event.repository)
            .filter(|(repository, _)| *repository.metadata() == event.repository)
        {
            Some((repository, _)) => self.refresh(&repository).await.map_err(crate::Retry::later),
            None => Ok(()),
        }
    }

    /// Takes over the current settings. A sync of what no longer has an upstream stops: it would remove what users push.
    pub async fn refresh(&self, repository: &Of<S>) -> Result<(), ApiError> {
        self.inner.refresh(&repository.erase()).await
    }

    /// Starts a sync, with the rights of the user who asks for it.
    pub async fn begin(self: &Arc<Self>, repository: &Of<S>, plan: S::Plan) -> Result<(), ApiError> {
        let plan = erase_plan(Arc::clone(&self.synchroniser), repository.clone(), plan);
        self.inner.begin(&repository.erase(), plan, Cause::Request).await
    }

    /// Waits for the end of the running sync, and fails unless it has succeeded.
    pub async fn outcome(&self, repository: &Of<S>) -> Result<(), ApiError> {
        self.inner.outcome(&repository.erase()).await
    }

    /// Refuses a change while the repository is being synced.
    pub fn ensure_idle(&self, repository: &Of<S>) -> Result<(), ApiError> {
        self.inner
            .running(repository.as_str())
            .map_or(Ok(()), |_| Err(ApiError::Aborted(format!("{repository} is being synced"))))
    }

    /// Fails while the repository changes hands: only the owner knows.
    pub async fn status(&self, repository: &Of<S>) -> Result<Status, ApiError> {
        self.inner.status(&repository.erase()).await
    }
}

// === impl AnyScheduler ===

impl AnyScheduler {
    fn start(context: &Context, synchroniser: Arc<dyn AnySynchroniser>) -> Result<Arc<Self>, PluginError> {
        inventory::clear(context)?;
        let scheduler = Arc::new(Self {
            context: context.clone(),
            synchroniser,
            running: Mutex::default(),
            health: Mutex::default(),
            changed: Notify::new(),
        });
        context.spawn(Arc::clone(&scheduler).keep_schedule());
        Ok(scheduler)
    }

    fn on_start<'a>(&'a self, key: &'a str) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            self.write_or_warn(key, table::doubt).await;
            self.changed.notify_one();
        })
    }

    fn on_stop<'a>(&'a self, key: &'a str) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            self.write_or_warn(key, table::forget).await; // first, or the schedule would continue it here
            if let Some(running) = self.running(key) {
                running.stop.cancel();
                running.end().await;
            }
            self.changed.notify_one();
        })
    }

    async fn write_or_warn(&self, key: &str, write: fn(&rusqlite::Connection, &str) -> rusqlite::Result<()>) {
        let Some(repository) = self.synchroniser.parse(key) else { return };
        if let Err(error) = self.context.database.write(move |c| write(c, repository.as_str())).await {
            warn!(repository = key, %error, "Cannot record which instance syncs this repository");
        }
    }

    fn refresh<'a>(&'a self, repository: &'a AnyRepository) -> BoxFuture<'a, Result<(), ApiError>> {
        Box::pin(async move {
            let schedule = match self.synchroniser.schedule(repository).await {
                Err(ApiError::FailedPrecondition(_)) => return Ok(()), // the next sync reports that they are unreadable
                schedule => schedule?,
            };
            let name = repository.to_string();
            let now = OffsetDateTime::now_utc();
            self.context.database.write(move |c| table::learn(c, &name, schedule, now)).await?;
            if let (None, Some(running)) = (schedule, self.running(repository.as_str())) {
                running.stop.cancel();
            }
            self.changed.notify_one();
            Ok(())
        })
    }

    fn begin<'a>(
        self: &'a Arc<Self>,
        repository: &'a AnyRepository,
        plan: AnyPlan,
        cause: Cause,
    ) -> BoxFuture<'a, Result<(), ApiError>> {
        Box::pin(async move {
            self.ensure_owner(repository).await?;
            let (ending, ended) = watch::channel(());
            let started = OffsetDateTime::now_utc();
            // A new owner may not have handled the event of the settings yet.
            let name = repository.to_string();
            let schedule = self.synchroniser.schedule(repository).await?;
            self.context.database.write(move |c| table::learn(c, &name, schedule, started)).await?;
            self.resolve(repository).await?;
            let name = repository.to_string();
            let last = self.context.database.read(move |c| table::last(c, &name)).await?;
            let was_interrupted = last.is_some_and(|last| last.started.is_some() && last.ended.is_none());
            let is_continued = was_interrupted && cause == Cause::Schedule;
            let running = Running {
                started,
                progress: Arc::default(),
                stop: CancellationToken::new(),
                fenced: CancellationToken::new(),
                is_continued,
                ended,
            };
            let replaced = self.register(repository, &running, cause)?;
            let changing = ApiError::not_owner(repository);
            let (begun, has_begun) = oneshot::channel();
            let this = Arc::clone(self);
            let repository = repository.clone();
            let span = info_span!("sync", %repository);
            let work = async move {
                if let Some(replaced) = replaced {
                    replaced.stop.cancel();
                    replaced.end().await;
                }
                let own = running.ended.clone();
                // A deletion may have been checked just before the sync began.
                if_exists(this.run(&repository, plan, running, begun)).await;
                this.all().retain(|_, running| !running.ended.same_channel(&own));
                drop(ending);
                this.changed.notify_one();
            };
            self.context.spawn(work.instrument(span));
            self.changed.notify_one();
            // Until the registry has the start, the next owner would not continue this sync, and would report the result of
            // the one before it.
            has_begun.await.map_err(|_| changing)
        })
    }

    /// Returns the sync that has to make way. The request that a former owner was working on comes here again, and
    /// must not be refused because the schedule has continued its sync a moment earlier.
    fn register(
        &self,
        repository: &AnyRepository,
        new: &Running,
        cause: Cause,
    ) -> Result<Option<Running>, ApiError> {
        let mut all = self.all();
        if all.get(repository.as_str()).is_some_and(|old| old.fenced.is_cancelled()) {
            return Err(ApiError::not_owner(repository));
        }
        let makes_way = |old: &Running| {
            cause == Cause::Request && old.is_continued && new.started - old.started < HANDOVER_MAX
        };
        if !all.get(repository.as_str()).is_none_or(makes_way) {
            return Err(ApiError::Aborted(format!("{repository} is being synced")));
        }
        Ok(all.insert(repository.to_string(), new.clone()))
    }

    fn outcome<'a>(&'a self, repository: &'a AnyRepository) -> BoxFuture<'a, Result<(), ApiError>> {
        Box::pin(async move {
            if let Some(running) = self.running(repository.as_str()) {
                running.end().await;
            }
            let LastSync { ended, error, .. } = self.known_status(repository).await?.last;
            if !error.is_empty() {
                return Err(ApiError::FailedPrecondition(format!("the sync failed: {error}")));
            }
            if ended.is_none() && !self.context.inbox.owns(repository.content()).await? {
                return Err(ApiError::not_owner(repository));
            }
            let interrupted = || {
                ApiError::Aborted(format!(
                    "the sync was interrupted: {repository} is no longer a mirror, or another instance continues it"
                ))
            };
            ended.map(drop).ok_or_else(interrupted)
        })
    }

    fn status<'a>(&'a self, repository: &'a AnyRepository) -> BoxFuture<'a, Result<Status, ApiError>> {
        Box::pin(async move {
            self.ensure_owner(repository).await?;
            self.known_status(repository).await
        })
    }

    async fn known_status(&self, repository: &AnyRepository) -> Result<Status, ApiError> {
        self.resolve(repository).await?;
        // Before the table is read: a sync that ends in between is then in one of them.
        let running = self.running(repository.as_str());
        let name = repository.to_string();
        let last = self.context.database.read(move |c| table::last(c, &name)).await?;
        // A new owner may be asked before `on_start` has told it to look.
        let last = match last.filter(|last| last.started.is_some() || last.ended.is_some()) {
            Some(last) => last,
            None => self.recorded(repository).await?.unwrap_or_default(),
        };
        if let Some(Running { started, progress, .. }) = running {
            let [total, synced] = progress.counts();
            let last =
                LastSync { started: Some(started), ended: None, total, synced, error: String::new(), ..last };
            return Ok(Status { is_syncing: true, last });
        }
        // After an interruption, such as a change of the owner, it continues within moments.
        Ok(Status { is_syncing: last.started.is_some() && last.ended.is_none(), last })
    }

    async fn ensure_owner(&self, repository: &AnyRepository) -> Result<(), ApiError> {
        let waiting = async {
            while !self.context.inbox.owns(repository.content()).await? {
                tokio::time::sleep(OWNER_LOOK_EVERY).await;
            }
            Ok(())
        };
        let elsewhere = |_| Err(ApiError::not_owner(repository));
        tokio::time::timeout(OWNED_WITHIN, waiting).await.unwrap_or_else(elsewhere)
    }

    /// Reads schedule and last sync from the registry, unless that was done since this instance is the owner.
    async fn resolve(&self, repository: &AnyRepository) -> Result<(), ApiError> {
        let name = repository.to_string();
        if !self.context.database.read(move |c| table::is_doubtful(c, &name)).await? {
            return Ok(());
        }
        let schedule = self.synchroniser.schedule(repository).await?;
        let last = self.recorded(repository).await?;
        let name = repository.to_string();
        let now = OffsetDateTime::now_utc();
        Ok(self
            .context
            .database
            .write(move |c| table::resolve(c, &name, schedule, last.as_ref(), now))
            .await?)
    }

    /// The last sync, by whichever instance.
    async fn recorded(&self, repository: &AnyRepository) -> Result<Option<LastSync>, ApiError> {
        // Losing a damaged record costs no more than an early sync. One of a newer release must not be replaced.
        Ok(self.synchroniser.record().read_intact(&self.context.registry, repository.metadata()).await?)
    }

    /// `begun` is dropped if the repository changes hands before the start, or the failure to start, is recorded.
    async fn run(
        &self,
        repository: &AnyRepository,
        plan: AnyPlan,
        running: Running,
        begun: oneshot::Sender<()>,
    ) {
        let Running { started, progress, stop, fenced, .. } = running;
        let attempt = async {
            let name = repository.to_string();
            self.context.database.write(move |c| table::started(c, &name, started)).await?;
            let shared = self.share(repository).await;
            let has_new_owner = shared.as_ref().is_err_and(|error| is_fenced(error));
            if !has_new_owner && self.context.inbox.owns(repository.content()).await? {
                begun.send(()).ok();
            }
            shared?;
            // What a former owner publishes is refused.
            let work = self.context.inbox.as_owner(repository.content(), plan(Arc::clone(&progress)));
            let (switch, switching) = oneshot::channel();
            progress.report().switch = Some(switch);
            tokio::select! {
                outcome = work => outcome?,
                Err(error) = self.record_switch(repository, switching) => Err(error.into()),
            }
        };
        let Some(outcome) = stop.run_until_cancelled(attempt).await else { return };
        let outcome: Result<_, PluginError> = outcome;
        if outcome.as_ref().is_err_and(|error| is_fenced(error.as_ref())) {
            // That is no failure: the new owner continues the sync. Until this instance is told to stop, its schedule
            // would begin it again and again.
            fenced.cancel();
            let _ = tokio::time::timeout(HANDOVER_MAX, stop.cancelled()).await;
            return;
        }
        let [total, synced] = progress.counts();
        let error = outcome.err().map(|error| match error.downcast_ref() {
            Some(refusal @ ClientError::Refused { status, .. }) => {
                format!("the registry answered {status}: {}", refusal.reason())
            }
            Some(_) | None => crate::Chain(error.as_ref()).to_string(),
        });
        match &error {
            None => info!(total, "Synced"),
            Some(error) => warn!(error, total, synced, "A sync failed"),
        }
        let skipped = std::mem::take(&mut progress.report().skipped);
        if error.is_none() && skipped.count > 0 {
            warn!(count = skipped.count, files = skipped.summary(), "A sync has skipped what it cannot read");
        }
        self.record_end(repository, Outcome { skipped, total, synced, error: error.unwrap_or_default() })
            .await;
    }

    /// Waits until the sync is about to publish in several steps. After a crash, the next owner must know of that.
    async fn record_switch(
        &self,
        repository: &AnyRepository,
        switching: oneshot::Receiver<oneshot::Sender<()>>,
    ) -> Result<(), ApiError> {
        let Ok(recorded) = switching.await else { return Ok(()) };
        let name = repository.to_string();
        self.context
            .database
            .write(move |c| table::note(c, &name, |notes| notes.is_partly_published = true))
            .await?;
        self.share(repository).await?;
        recorded.send(()).ok();
        Ok(())
    }

    /// Failures are only logged: at worst the sync is repeated.
    async fn record_end(&self, repository: &AnyRepository, outcome: Outcome) {
        health::count(!outcome.error.is_empty());
        let name = repository.to_string();
        let now = OffsetDateTime::now_utc();
        let recorded = async {
            self.context.database.write(move |c| table::ended(c, &name, &outcome, now)).await?;
            self.examine().await?;
            self.share(repository).await
        };
        if let Err(error) = recorded.await {
            warn!(%repository, error = %crate::Chain(&error), "Cannot record the result of a sync");
        }
    }

    /// Stores the state of the last sync in the registry, for the next owner.
    async fn share(&self, repository: &AnyRepository) -> Result<(), ApiError> {
        let name = repository.to_string();
        let Some(mut last) = self.context.database.read(move |c| table::last(c, &name)).await? else {
            return Ok(());
        };
        let record = self.synchroniser.record();
        let write = async {
            match record.replace(&self.context.registry, repository.metadata(), &last).await {
                Err(ApiError::PermissionDenied) => {}
                written => return written,
            }
            // A policy that has refused a file may also refuse the record that names it.
            last.notes.skipped.named.clear();
            for text in [&mut last.error, &mut last.notes.failure].into_iter().filter(|text| !text.is_empty())
            {
                "the log of the instance that ran it has the cause".clone_into(text);
            }
            record.replace(&self.context.registry, repository.metadata(), &last).await
        };
        self.context.inbox.as_owner(repository.content(), write).await?
    }

    async fn keep_schedule(self: Arc<Self>) {
        loop {
            if let Err(error) = self.begin_due().await {
                warn!(%error, "Cannot read which syncs are due");
            }
            if let Err(error) = self.examine().await {
                warn!(%error, "Cannot read how the last syncs have ended");
            }
            tokio::select! {
                () = self.changed.notified() => {}
                () = tokio::time::sleep(LOOK_EVERY) => {}
            }
        }
    }

    async fn examine(&self) -> Result<(), crate::DatabaseError> {
        let mut health = Health::default();
        for (name, last, due) in self.context.database.read(table::all).await? {
            if let Some(repository) = self.synchroniser.parse(&name)
                && self.context.inbox.owns(repository.content()).await?
            {
                health.add(&name, &last, due, OffsetDateTime::now_utc());
            }
        }
        health.set_gauges(self.all().len());
        *self.health.lock().unwrap_or_else(PoisonError::into_inner) = health;
        Ok(())
    }

    async fn begin_due(self: &Arc<Self>) -> Result<(), crate::DatabaseError> {
        let parsed = |names: Vec<String>| {
            names.iter().filter_map(|name| self.synchroniser.parse(name)).collect::<Vec<_>>()
        };
        let doubtful = parsed(self.context.database.read(table::doubtful).await?);
        let resolve = |repository: AnyRepository| async move {
            if let Err(error) = self.resolve(&repository).await {
                warn!(%repository, %error, "Cannot determine whether this is a mirror, will retry");
            }
        };
        stream::iter(doubtful).for_each_concurrent(RESOLVED_AT_ONCE, resolve).await;
        let now = OffsetDateTime::now_utc();
        for repository in parsed(self.context.database.read(move |c| table::due(c, now)).await?) {
            let is_busy = self.all().len() >= SYNCS_MAX || self.running(repository.as_str()).is_some();
            if is_busy || !self.context.inbox.owns(repository.content()).await? {
                continue;
            }
            let planning = Arc::clone(&self.synchroniser).plan(&repository);
            match async { self.begin(&repository, planning.await?, Cause::Schedule).await }.await {
                Ok(()) => {}
                // Its settings have to change first, so whoever asks for the status should know.
                Err(ApiError::FailedPrecondition(reason)) => {
                    if_exists(self.record_end(&repository, Outcome { error: reason, ..Outcome::default() }))
                        .await
                }
                Err(error) => warn!(%repository, %error, "Cannot start a sync that is due"),
            }
        }
        Ok(())
    }

    fn running(&self, repository: &str) -> Option<Running> {
        self.all().get(repository).cloned()
    }

    fn all(&self) -> MutexGuard<'_, BTreeMap<String, Running>> {
        self.running.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl fmt::Debug for AnyScheduler {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AnyScheduler").field("running", &self.running).finish_non_exhaustive()
    }
}

// === impl Running ===

impl Running {
    async fn end(mut self) {
        while self.ended.changed().await.is_ok() {}
    }
}

/// Whether the registry has refused a write because the repository has another owner.
fn is_fenced(error: &(dyn std::error::Error + 'static)) -> bool {
    let mut causes = std::iter::successors(Some(error), |error| error.source());
    causes.any(|cause| matches!(cause.downcast_ref(), Some(ClientError::Fenced { .. })))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lost_repository_is_recognised_however_its_error_was_wrapped() {
        let fenced = || ClientError::Fenced { message: "another owner".to_owned() };
        let wrapped: PluginError = ApiError::from(fenced()).into();
        assert!(is_fenced(&fenced()));
        assert!(is_fenced(wrapped.as_ref()));
        assert!(!is_fenced(&ApiError::Aborted("another owner".to_owned())));
    }
}

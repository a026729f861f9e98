//! The owner of one project: the only writer of its records. It does what `history` decides.

mod commands;
mod deploying;
mod notifying;
mod pushes;
mod replaying;
mod rights;
mod running;
mod starting;
mod sweeping;
mod takeover;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::time::Duration;

use bytes::Bytes;
use gossamer_sdk::{Chain, ClientError};
use time::OffsetDateTime;
use tokio::sync::{Notify, mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;
use tracing::warn;

pub(crate) use commands::{Command, Order};
pub(crate) use rights::findings;

use crate::attempt::{Checkpoint, Live, Signals};
use crate::deployer::{CheckError, Rights};
use crate::deployment::Deployment;
use crate::execution::Conclusion;
use crate::history::History;
use crate::host::Host;
use crate::permits::Share;
use crate::record::{Run, State};
use crate::store::{Error, Saved, Store};
use crate::types::ProjectName;
use notifying::Notifier;
use pushes::CheckedPage;

const RETRY_AFTER: Duration = Duration::from_secs(1);

/// How often other projects are read, a project that cannot run here is tried again, and old runs are forgotten.
const UPKEEP_EVERY: Duration = Duration::from_secs(10);

/// What requests see of a project.
#[derive(Debug, Default)]
pub(crate) struct View {
    pub(crate) is_loaded: bool,
    pub(crate) saved: Saved,
    pub(crate) deployment: Option<Arc<Deployment>>,
    pub(crate) history: History,
    /// By the IDs of the runs that go on.
    pub(crate) live: HashMap<String, Live>,
    /// Why it cannot be loaded or run here.
    pub(crate) problem: Option<String>,
    /// Why the feed cannot be read.
    pub(crate) feed_problem: Option<String>,
    /// Why a sweep cannot find its artifacts.
    sweep_problem: Option<String>,
    /// By job, the channels that keep failing.
    pub(crate) undelivered: BTreeMap<String, Vec<String>>,
    /// The last answer about the rights of the deployer.
    last_check: Option<Result<Rights, CheckError>>,
}

/// A project that this instance owns.
pub(crate) struct Project {
    pub(crate) name: ProjectName,
    pub(crate) view: watch::Sender<View>,
    /// Why a write is being repeated.
    pub(crate) trouble: watch::Sender<Option<String>>,
    pub(crate) pushed: Notify,
    pub(crate) commands: mpsc::Sender<Command>,
    directory: PathBuf,
    stop: CancellationToken,
}

struct Worker {
    host: Arc<Host>,
    project: Arc<Project>,
    store: Store,
    share: Share,
    notifier: Notifier,
    executions: JoinSet<Conclusion>,
    /// The executions that have given up their permits, but still count as running in the history.
    ending: Arc<AtomicUsize>,
    checkpoints: mpsc::Receiver<Checkpoint>,
    checkpoint_sender: mpsc::Sender<Checkpoint>,
    /// An ended run with its log while that is being written, in case the worker is stopped meanwhile.
    unrecorded: Option<(Run, Option<Bytes>)>,
    signals: HashMap<String, Signals>,
    /// Ends all executions.
    stop: CancellationToken,
    /// The one request to the feed.
    page: JoinSet<Result<CheckedPage, ClientError>>,
    /// The one request for the artifacts of a sweep.
    listing: JoinSet<sweeping::Listed>,
    /// Ahead of the saved one while no push starts a run.
    cursor: Option<String>,
    cursor_saved_at: Instant,
    /// After a failed check of the deployer's rights. Scheduled runs do not wait.
    pushes_wait_until: Instant,
}

impl Project {
    /// Works until it is stopped or this instance is not the owner.
    pub(crate) fn start(host: &Arc<Host>, name: ProjectName, directory: PathBuf) -> Arc<Self> {
        let (commands, mut received) = mpsc::channel(16);
        let (view, trouble) = (watch::Sender::default(), watch::Sender::default());
        let (stop, guard) = host.context.delay_stop();
        let project =
            Arc::new(Self { name, view, trouble, pushed: Notify::new(), commands, directory, stop });
        let (this, owner) = (Arc::clone(&project), Arc::clone(host));
        host.context.spawn(async move {
            let _guard = guard;
            let (inbox, key) = (&owner.context.inbox, this.name.pushed());
            while !this.stop.is_cancelled() && inbox.owns(key).await.unwrap_or(true) {
                let mut worker = Worker::new(&owner, &this);
                let ended =
                    this.stop.run_until_cancelled(inbox.as_owner(key, worker.work(&mut received))).await;
                let problem = ended.map(|ended| match ended {
                    Ok(Err(error)) => Chain(&error).to_string(),
                    Err(error) => Chain(&error).to_string(),
                });
                drop(inbox.as_owner(key, worker.end()).await);
                if let Some(problem) = problem.as_ref().filter(|_| this.view.borrow().problem != problem) {
                    warn!(project = %this.name, problem, "A project has stopped, will load it again");
                }
                this.view.send_replace(View { problem, ..View::default() });
                this.stop.run_until_cancelled(sleep(RETRY_AFTER)).await;
            }
        });
        project
    }

    /// Returns once no step runs on this machine.
    pub(crate) async fn stop(&self) {
        self.stop.cancel();
        self.commands.closed().await;
    }

    pub(crate) fn directory_of(&self, run: &Run) -> PathBuf {
        self.directory.join("runs").join(&run.id)
    }
}

impl Worker {
    fn new(host: &Arc<Host>, project: &Arc<Project>) -> Self {
        let (checkpoint_sender, checkpoints) = mpsc::channel(16);
        Self {
            store: Store::new(host.context.registry.clone(), project.name.clone(), project.trouble.clone()),
            host: Arc::clone(host),
            project: Arc::clone(project),
            share: host.permits.join(),
            notifier: Notifier::of(std::iter::empty()),
            executions: JoinSet::new(),
            ending: Arc::default(),
            checkpoints,
            checkpoint_sender,
            unrecorded: None,
            signals: HashMap::new(),
            stop: CancellationToken::new(),
            page: JoinSet::new(),
            listing: JoinSet::new(),
            cursor: None,
            cursor_saved_at: Instant::now(),
            pushes_wait_until: Instant::now(),
        }
    }

    async fn work(
        &mut self,
        commands: &mut mpsc::Receiver<Command>,
    ) -> Result<std::convert::Infallible, Error> {
        self.load().await?;
        let (project, mut upkeep) = (Arc::clone(&self.project), tokio::time::interval(UPKEEP_EVERY));
        upkeep.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        let mut takeover_checks = takeover::checks();
        loop {
            self.record_due().await?;
            let has_more = self.start_ready().await?;
            self.notify().await?;
            self.ask_feed();
            self.begin_due_sweeps().await?;
            self.ask_for_artifacts();
            let to_next_second = Duration::from_secs(1)
                .saturating_sub(Duration::from_nanos(OffsetDateTime::now_utc().nanosecond().into()));
            tokio::select! {
                Some(ended) = self.executions.join_next() => self.record_end(ended.map_err(std::io::Error::other)?).await?,
                Some(checkpoint) = self.checkpoints.recv() => self.record_checkpoint(checkpoint).await?,
                Some(page) = self.page.join_next() => self.record_pushes(page.map_err(std::io::Error::other)?).await?,
                Some(listed) = self.listing.join_next() => self.record_artifacts(listed.map_err(std::io::Error::other)?).await?,
                Some(sent) = self.notifier.requests.join_next() => self.note_sent(sent.map_err(std::io::Error::other)?),
                Some(command) = commands.recv() => self.obey(command).await?,
                () = project.pushed.notified() => self.look_at_push().await?,
                _ = takeover_checks.tick() => self.check_takeover().await?,
                _ = upkeep.tick() => self.upkeep().await?,
                () = self.share.changed() => {}
                () = sleep(if has_more { Duration::ZERO } else { to_next_second }) => {}
            }
        }
    }

    async fn load(&mut self) -> Result<(), Error> {
        let (saved, runs) = self.store.load().await?;
        let mut history = History::default();
        history.paused.clone_from(&saved.paused);
        // Whoever ran them is gone or fenced off.
        runs.into_iter().for_each(|run| {
            history.insert(if run.state == State::Running {
                Run { state: State::Waiting, ..run }
            } else {
                run
            })
        });
        let mut open: BTreeSet<_> = history.waiting().map(|run| self.project.directory_of(run)).collect();
        open.extend(saved.home.iter().map(|name| self.project.directory.join("homes").join(name)));
        for part in ["runs", "files", "homes"].map(|part| self.project.directory.join(part)) {
            std::fs::create_dir_all(&part)?;
            for left in
                part.read_dir()?.flatten().map(|entry| entry.path()).filter(|path| !open.contains(path))
            {
                drop(tokio::fs::remove_dir_all(left).await);
            }
        }
        self.notifier = Notifier::of(history.all());
        self.cursor.clone_from(&saved.cursor);
        self.project.view.send_replace(View { saved, history, ..View::default() });
        self.reopen().await;
        self.look_at_push().await?;
        // That of a write which the last worker has given up.
        self.project.trouble.send_replace(None);
        self.project.view.send_modify(|view| view.is_loaded = true);
        Ok(())
    }

    fn deployment(&self) -> Option<Arc<Deployment>> {
        self.project.view.borrow().deployment.clone()
    }

    async fn record(&mut self, mut run: Run, log: Option<Bytes>) -> Result<(), Error> {
        self.add_notices(&mut run);
        self.store.save_run(&mut run, log).await?;
        self.project.view.send_modify(|view| view.history.insert(run));
        Ok(())
    }

    async fn save(&mut self, change: impl FnOnce(&mut Saved)) -> Result<(), Error> {
        let mut saved = self.project.view.borrow().saved.clone();
        change(&mut saved);
        self.store.save(&saved, None).await?;
        self.project.view.send_modify(|view| view.set_saved(saved));
        Ok(())
    }

    async fn upkeep(&mut self) -> Result<(), Error> {
        self.reopen().await;
        self.look_at_push().await?;
        self.read_other_projects().await;
        let expired = self.project.view.borrow().history.expired();
        for run in expired.into_iter().filter(|run| run.unsent.is_empty()).take(1000) {
            self.store.forget(&run).await;
            self.project.view.send_modify(|view| view.history.remove(&run));
        }
        Ok(())
    }

    async fn read_other_projects(&mut self) {
        let Some(deployment) = self.deployment() else { return };
        let waiting: BTreeSet<_> =
            self.project.view.borrow().history.waiting().map(|run| run.job.clone()).collect();
        let needed: BTreeSet<_> =
            waiting.iter().filter_map(|job| deployment.jobs.get(job)).flat_map(|job| &job.upstream).collect();
        let now = OffsetDateTime::now_utc();
        let mut foreign = BTreeMap::new();
        for name in needed {
            let Some((Ok(project), job)) = name.split_once('/').map(|(project, job)| (project.parse(), job))
            else {
                foreign.insert(name.clone(), std::iter::empty::<Run>().collect());
                continue;
            };
            // What cannot be read is waited for.
            let Ok(runs) = self.store.runs(&project, Some(job)).await else { continue };
            foreign.insert(name.clone(), runs.into_iter().map(|(_, run)| run).collect());
        }
        self.project.view.send_modify(|view| {
            view.history.foreign = foreign;
            view.history.foreign_read_at = Some(now);
        });
    }
}

impl View {
    fn set_saved(&mut self, saved: Saved) {
        self.history.paused.clone_from(&saved.paused);
        self.saved = saved;
    }
}

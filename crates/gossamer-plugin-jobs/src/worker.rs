//! The owner of one project: the only writer of its records. It does what `history` decides.

mod commands;
mod deploying;
mod pushes;
mod rights;

use std::collections::{BTreeSet, HashMap};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use gossamer_sdk::{Chain, ClientError};
use time::OffsetDateTime;
use tokio::sync::{Notify, mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

pub(crate) use commands::{Command, Order};
pub(crate) use rights::findings;

use crate::deployer::{CheckError, Rights};
use crate::deployment::Deployment;
use crate::execution::{Execution, Signals};
use crate::history::{Decision, History};
use crate::host::Host;
use crate::record::{Run, State};
use crate::store::{Error, Saved, Store};
use crate::types::ProjectName;
use pushes::CheckedPage;
use rights::Permission;

const RETRY_AFTER: Duration = Duration::from_secs(1);

/// How often other projects are read, a project that cannot run here is tried again, and old runs are forgotten.
const UPKEEP_EVERY: Duration = Duration::from_secs(10);

/// A run that ends the plugin each time must not do so for ever.
const ATTEMPTS_MAX: u32 = 20;

/// What requests see of a project.
#[derive(Debug, Default)]
pub(crate) struct View {
    pub(crate) is_loaded: bool,
    pub(crate) saved: Saved,
    pub(crate) deployment: Option<Arc<Deployment>>,
    pub(crate) history: History,
    /// Why it cannot be loaded or run here.
    pub(crate) problem: Option<String>,
    /// Why the feed cannot be read.
    pub(crate) feed_problem: Option<String>,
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
    executions: JoinSet<(Run, Bytes)>,
    signals: HashMap<String, Signals>,
    /// Ends all executions.
    stop: CancellationToken,
    /// The one request to the feed.
    page: JoinSet<Result<CheckedPage, ClientError>>,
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
        let project = Arc::new(Self {
            name,
            view,
            trouble,
            pushed: Notify::new(),
            commands,
            directory,
            stop: CancellationToken::new(),
        });
        let (this, owner) = (Arc::clone(&project), Arc::clone(host));
        host.context.spawn(async move {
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
        Self {
            store: Store::new(host.context.registry.clone(), project.name.clone(), project.trouble.clone()),
            host: Arc::clone(host),
            project: Arc::clone(project),
            executions: JoinSet::new(),
            signals: HashMap::new(),
            stop: CancellationToken::new(),
            page: JoinSet::new(),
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
        loop {
            self.record_due().await?;
            self.start_ready().await?;
            self.ask_feed();
            let to_next_second = Duration::from_secs(1)
                .saturating_sub(Duration::from_nanos(OffsetDateTime::now_utc().nanosecond().into()));
            tokio::select! {
                Some(ended) = self.executions.join_next() => self.record_end(ended.map_err(std::io::Error::other)?).await?,
                Some(page) = self.page.join_next() => self.record_pushes(page.map_err(std::io::Error::other)?).await?,
                Some(command) = commands.recv() => self.obey(command).await?,
                () = project.pushed.notified() => self.look_at_push().await?,
                _ = upkeep.tick() => self.upkeep().await?,
                () = sleep(to_next_second) => {}
            }
        }
    }

    async fn load(&mut self) -> Result<(), Error> {
        let (saved, runs) = self.store.load().await?;
        let mut history = History::default();
        // Whoever ran them is gone or fenced off.
        runs.into_iter().for_each(|run| {
            history.insert(if run.state == State::Running {
                Run { state: State::Waiting, ..run }
            } else {
                run
            })
        });
        let open: BTreeSet<_> = history.waiting().map(|run| self.project.directory_of(run)).collect();
        for part in ["runs", "files"].map(|part| self.project.directory.join(part)) {
            std::fs::create_dir_all(&part)?;
            for left in
                part.read_dir()?.flatten().map(|entry| entry.path()).filter(|path| !open.contains(path))
            {
                drop(tokio::fs::remove_dir_all(left).await);
            }
        }
        self.cursor.clone_from(&saved.cursor);
        self.project.view.send_replace(View { saved, history, ..View::default() });
        self.reopen().await;
        self.look_at_push().await?;
        self.project.view.send_modify(|view| view.is_loaded = true);
        Ok(())
    }

    /// Stops the steps on this machine. What has ended by itself meanwhile is recorded if that is still possible.
    async fn end(&mut self) {
        self.stop.cancel();
        while let Some(ended) = self.executions.join_next().await {
            if let Some(ended) = ended.ok().filter(|(run, _)| run.state.has_ended()) {
                drop(tokio::time::timeout(RETRY_AFTER, self.record_end(ended)).await);
            }
        }
    }

    fn deployment(&self) -> Option<Arc<Deployment>> {
        self.project.view.borrow().deployment.clone()
    }

    async fn record(&mut self, mut run: Run, log: Option<Bytes>) -> Result<(), Error> {
        self.store.save_run(&mut run, log).await?;
        self.project.view.send_modify(|view| view.history.insert(run));
        Ok(())
    }

    async fn record_due(&mut self) -> Result<(), Error> {
        let (Some(deployment), now) = (self.deployment(), OffsetDateTime::now_utc()) else { return Ok(()) };
        for job in deployment.jobs.values() {
            loop {
                let Some(run) = self.project.view.borrow().history.due(&job.spec, now) else { break };
                self.record(run, None).await?;
            }
        }
        Ok(())
    }

    async fn start_ready(&mut self) -> Result<(), Error> {
        let Some(deployment) = self.deployment() else { return Ok(()) };
        while let Ok(permit) = Arc::clone(&self.host.permits).try_acquire_owned() {
            // Runs that end faster than they start keep this loop going, and a crash would repeat all that are unrecorded.
            while let Some(ended) = self.executions.try_join_next() {
                self.record_end(ended.map_err(std::io::Error::other)?).await?;
            }
            let now = OffsetDateTime::now_utc();
            let with_pushes = self.pushes_wait_until <= Instant::now();
            let next = self.project.view.borrow().next(&deployment, now, with_pushes);
            let Some(mut run) = next else { break };
            if run.state != State::Running {
                self.record(run, None).await?;
                continue;
            }
            match self.permission(&run).await? {
                Permission::Granted => {}
                Permission::Refused(reason) => {
                    self.record(run.ended(State::Cancelled, Some(reason), now), None).await?;
                    continue;
                }
                Permission::Undecided => continue,
            }
            (run.attempts, run.started_at, run.deployed) =
                (run.attempts + 1, Some(now), Some(deployment.manifest));
            self.record(run.clone(), None).await?;
            let signals = Signals { stop: self.stop.child_token(), cancelled: CancellationToken::new() };
            self.signals.insert(run.id.clone(), signals.clone());
            let execution = Execution {
                host: Arc::clone(&self.host),
                project: self.project.name.clone(),
                deployment: Arc::clone(&deployment),
                deployer: self.deployer(),
                directory: self.project.directory_of(&run),
                signals,
                run,
            };
            self.executions.spawn(async move {
                let ended = execution.execute().await;
                drop(permit);
                ended
            });
        }
        Ok(())
    }

    async fn record_end(&mut self, (run, log): (Run, Bytes)) -> Result<(), Error> {
        info!(project = %self.project.name, run = run.id, state = %run.state, reason = run.reason, "A run has ended");
        let directory = self.project.directory_of(&run);
        self.signals.remove(&run.id);
        self.record(run, Some(log).filter(|log| !log.is_empty())).await?;
        drop(tokio::fs::remove_dir_all(directory).await);
        Ok(())
    }

    async fn upkeep(&mut self) -> Result<(), Error> {
        self.reopen().await;
        self.look_at_push().await?;
        self.read_other_projects().await;
        let expired = self.project.view.borrow().history.expired();
        for run in expired.into_iter().take(1000) {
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
        let mut foreign = std::collections::BTreeMap::new();
        for name in needed {
            let Some((Ok(project), job)) = name.split_once('/').map(|(project, job)| (project.parse(), job))
            else {
                continue;
            };
            // What cannot be read is waited for.
            let runs = self.store.runs(&project, Some(job)).await.unwrap_or_default();
            foreign.insert(name.clone(), runs.into_iter().map(|(_, run)| (run.key(), run)).collect());
        }
        self.project.view.send_modify(|view| view.history.foreign = foreign);
    }
}

impl View {
    /// The oldest waiting run that need wait no longer, in its next state.
    fn next(&self, deployment: &Deployment, now: OffsetDateTime, with_pushes: bool) -> Option<Run> {
        let mut waiting = self.history.waiting().filter(|run| with_pushes || run.push.is_none());
        waiting.find_map(|run| match self.history.decide(run, &deployment.jobs, now) {
            Decision::Wait(_) => None,
            Decision::End(state, reason) => Some(run.clone().ended(state, Some(reason), now)),
            Decision::Start if run.attempts >= ATTEMPTS_MAX => Some(run.clone().ended(
                State::Failed,
                Some(format!("it was interrupted {ATTEMPTS_MAX} times")),
                now,
            )),
            Decision::Start => Some(Run { state: State::Running, ..run.clone() }),
        })
    }
}

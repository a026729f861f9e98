//! The agent: a task that owns the supervision core and the runs, and a handle to it.

mod assigning;
mod replaced_files;
mod reporting;
mod upgrading;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use gossamer_drivers::{Driver, Drivers, Error, ExecInputs, ExecOutputs, Handle, Secrets, Survival};
use gossamer_node::SyncBoxFuture;
use gossamer_sdk::Chain;
use gossamer_wire::Finding;
use gossamer_wire::rollout::Rollouts;
use rand::SeedableRng as _;
use rand::rngs::StdRng;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::JoinSet;
use tokio::time::{interval, sleep_until, timeout};
use tokio_util::task::TaskTracker;
use tracing::{info, warn};

use crate::catalog::Catalog;
use crate::catalog::progress::Progress;
use crate::config::{Config, InvalidConfig, Loaded, Source};
use crate::confinement::{Confining, Rules};
use crate::control::Control;
use crate::homes;
use crate::ledger::{Ledger, Record, SavedState};
use crate::logs;
use crate::mesh::{self, Mesh, RequestHandler};
use crate::notify::NotifySocket;
use crate::places;
use crate::report::Report;
use crate::reserve::{self, Reserve};
use crate::restarts::now;
use crate::run::{Run, RunContext, RunHandle};
use crate::supervision::{End, EndKind, Home, Input, Output, RunId, SeatName, Step, StopMode, Supervisor};
use crate::upgrades::{Seats, Upgrades};
use crate::workload::Workload;
use upgrading::{Changes, Kept};

/// Capacity of the queue of commands and events: enough for all processes ending at once, each of which waits its turn.
const WAITING_MAX: usize = 256;

/// Time limit for all goodbyes together, for processes that ended while no agent was running.
const FAREWELLS_MAX: Duration = Duration::from_secs(2);

/// What an agent needs besides its configuration.
pub struct Tools {
    pub drivers: Drivers,
    /// The source of the secrets that manifests name.
    pub secrets: Secrets,
    /// This binary, which also runs the sidecars.
    pub program: PathBuf,
}

/// A running agent. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Agent {
    commands: mpsc::Sender<Command>,
    config: PathBuf,
    source: watch::Sender<Arc<Source>>,
    /// The directory of the logs.
    pub(crate) logs: PathBuf,
    drivers: Drivers,
    mesh: Mesh,
    ended: TaskTracker,
}

/// A request to the agent's task.
#[derive(Debug)]
pub(crate) enum Command {
    Report(oneshot::Sender<Report>),
    /// Acts on all seats of a process, or on one.
    Act(Verb, Target, oneshot::Sender<Vec<SeatName>>),
    /// Returns the task of the run that serves in the seat.
    Find(Target, oneshot::Sender<Option<Handle>>),
    /// Returns what would change, and changes it if `is_meant`.
    Want {
        loaded: Box<Loaded>,
        rollouts: Option<Rollouts>,
        is_meant: bool,
        changes: oneshot::Sender<Result<Changes, InvalidConfig>>,
    },
    /// Changes one plugin of the catalog.
    Assign {
        process: String,
        part: Option<Box<Loaded>>,
        rollouts: Option<Rollouts>,
        done: oneshot::Sender<Result<(), InvalidConfig>>,
    },
    Progress(Vec<String>, oneshot::Sender<BTreeMap<String, Progress>>),
    Kept(Target, oneshot::Sender<Vec<Kept>>),
    Findings(oneshot::Sender<Vec<Finding>>),
    /// Drains all processes first.
    Stop,
    /// Leaves all processes running, for the next agent to find.
    Detach,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verb {
    Start,
    Stop,
    Restart,
}

/// All instances of a process, or one of them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Target {
    pub process: String,
    pub instance: Option<u16>,
}

/// Why the agent did not start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    #[error(transparent)]
    Config(#[from] InvalidConfig),
    #[error("cannot use {}", path.display())]
    Directory { path: PathBuf, source: io::Error },
    #[error("cannot serve metrics at {address}")]
    Listen { address: SocketAddr, source: io::Error },
    #[error("another agent is using {}", .0.display())]
    InUse(PathBuf),
}

/// The agent has stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the agent is stopping")]
pub struct Stopping;

/// Why a command does not run beside a process.
#[derive(Debug, thiserror::Error)]
pub enum ExecError {
    #[error(transparent)]
    Stopping(#[from] Stopping),
    #[error("no running process is called {0:?}; `gossamer agent status` lists them")]
    Unknown(String),
    #[error(transparent)]
    Driver(#[from] gossamer_drivers::Error),
}

/// Why the agent did not accept a new configuration.
#[derive(Debug, thiserror::Error)]
pub enum ReloadError {
    #[error(transparent)]
    Config(#[from] InvalidConfig),
    #[error(transparent)]
    Stopping(#[from] Stopping),
}

struct Owner {
    data: PathBuf,
    supervisor: Supervisor<StdRng>,
    /// The configuration file, the catalog's plugins by their names, and both together.
    file: Loaded,
    assigned: BTreeMap<String, Loaded>,
    loaded: Loaded,
    upgrades: Upgrades,
    /// What the supervision was last told.
    seats: Seats,
    asking: JoinSet<Option<Rollouts>>,
    confining: Confining,
    drivers: Drivers,
    context: RunContext,
    runs: BTreeMap<RunId, LiveRun>,
    /// Stopped by an operator.
    stopped: BTreeSet<SeatName>,
    /// The last status of the previous run, which often says why it ended.
    last_words: BTreeMap<SeatName, Option<String>>,
    /// The homes as already recorded in the ledger.
    homes: BTreeMap<SeatName, Home>,
    news: mpsc::Receiver<Input>,
    commands: mpsc::Receiver<Command>,
    tasks: TaskTracker,
    /// Held for as long as this agent uses the directory.
    _lock: gossamer_disk::Locked,
}

/// A run as its owner sees it.
struct LiveRun {
    record: Record,
    handle: RunHandle,
    node: Option<gossamer_sdk::NodeId>,
}

// === impl Agent ===

impl Agent {
    /// Starts an agent with the configuration in `path`: takes over what the last agent left running, then applies the
    /// configuration.
    pub async fn start(path: PathBuf, tools: Tools) -> Result<Self, StartError> {
        Self::start_boxed(path, tools).await
    }

    fn start_boxed(path: PathBuf, tools: Tools) -> SyncBoxFuture<'static, Result<Self, StartError>> {
        SyncBoxFuture::new(Self::launch(path, tools))
    }

    async fn launch(path: PathBuf, tools: Tools) -> Result<Self, StartError> {
        let (source, loaded) = Source::load(&path)?;
        let config = source.config.clone();
        let data = config.data.clone();
        let lock = gossamer_disk::Locked(take(&data)?);
        let (ledger, saved) = open_ledger(&config, &loaded)
            .map_err(|source| StartError::Directory { path: data.clone(), source })?;
        let (mut catalog, assigned) = Catalog::open(&source, tools.program.clone());
        let name = source.name();
        let (commands, asked) = mpsc::channel(WAITING_MAX);
        let (tell, news) = mpsc::channel(WAITING_MAX);
        let mesh = Mesh::new(will_join(&source));
        let context = RunContext {
            ledger,
            mesh: mesh.clone(),
            sidecar: config.sidecar(&tools.program),
            secrets: tools.secrets,
            survival: Survival::For(Duration::from_secs(config.survive_seconds)),
            news: tell,
        };
        let mut owner = Owner {
            data,
            supervisor: Supervisor::new(saved.last, StdRng::from_rng(&mut rand::rng())),
            file: Loaded::default(),
            assigned,
            loaded: Loaded::default(),
            upgrades: Upgrades::default(),
            seats: Seats::default(),
            asking: JoinSet::new(),
            confining: Confining::new(tools.program, Arc::clone(&loaded.rules)),
            drivers: tools.drivers.clone(),
            context,
            runs: BTreeMap::new(),
            stopped: BTreeSet::new(),
            last_words: BTreeMap::new(),
            homes: saved.homes.clone(),
            news,
            commands: asked,
            tasks: TaskTracker::new(),
            _lock: lock,
        };
        let agent = Self {
            commands,
            config: path,
            source: watch::Sender::new(Arc::new(source)),
            logs: config.data.join("logs"),
            drivers: tools.drivers,
            mesh: mesh.clone(),
            ended: TaskTracker::new(),
        };
        let control = agent.bind(&config).await?;
        if mesh.is_wanted() {
            // Ends with the process: an agent that never joins still looks after its processes.
            let handler = RequestHandler {
                agent: agent.clone(),
                mesh: mesh.clone(),
                confining: owner.confining.clone(),
                statuses: catalog.statuses(),
            };
            mesh.set_join_file(config.join_file.clone());
            owner.tasks.spawn(mesh.clone().join(config.data.join("mesh"), handler, owner.drivers.clone()));
            catalog.drop_removed(&mesh, &name, &mut owner.assigned).await;
        }
        owner.tasks.spawn(catalog.follow(agent.clone(), mesh));
        owner.tasks.spawn(replaced_files::follow(agent.clone(), owner.confining.clone()));
        agent.ended.spawn(owner.run(saved, loaded, control));
        agent.ended.close();
        Ok(agent)
    }

    async fn bind(&self, config: &Config) -> Result<Control, StartError> {
        let path = config.control();
        let control =
            Control::bind(&path, self.clone()).map_err(|source| StartError::Directory { path, source })?;
        let Some(address) = config.metrics_listen else { return Ok(control) };
        control.with_metrics(address).await.map_err(|source| StartError::Listen { address, source })
    }

    pub async fn report(&self) -> Result<Report, Stopping> {
        self.ask(Command::Report).await
    }

    /// Applies `verb` to all seats that `target` names, and returns them.
    pub async fn act(&self, verb: Verb, target: Target) -> Result<Vec<SeatName>, Stopping> {
        self.ask(|answer| Command::Act(verb, target, answer)).await
    }

    /// Runs an additional command beside a process. If `target` names no instance, the first running one is used.
    pub async fn exec(
        &self,
        target: Target,
        (command, tty): (&[String], bool),
        input: ExecInputs,
    ) -> Result<ExecOutputs, ExecError> {
        let name = target.process.clone();
        let found = self.ask(|answer| Command::Find(target, answer)).await?;
        let Handle { driver, task, .. } = found.ok_or(ExecError::Unknown(name))?;
        Ok(self.drivers.get(&driver)?.exec_streaming(&task, command, tty, input).await?)
    }

    /// Reads the configuration and its manifests again. Returns what changes, and applies it if `is_meant`.
    pub async fn reload(&self, is_meant: bool) -> Result<Vec<Step>, ReloadError> {
        Ok(self.changes(is_meant).await?.steps)
    }

    pub(crate) async fn changes(&self, is_meant: bool) -> Result<Changes, ReloadError> {
        let path = self.config.clone();
        let read = tokio::task::spawn_blocking(move || {
            Source::load(&path).inspect(|(_, loaded)| {
                if is_meant {
                    loaded.rules.record()
                }
            })
        });
        let (source, loaded) = read.await.map_err(|_| Stopping)??;
        if is_meant {
            self.mesh.set_join_file(source.config.join_file.clone());
        }
        let rollouts = self.mesh.rollouts().await;
        let changes = self
            .ask(|changes| Command::Want { loaded: loaded.into(), rollouts, is_meant, changes })
            .await??;
        if is_meant {
            self.source.send_replace(Arc::new(source));
        }
        Ok(changes)
    }

    /// Follows the configuration file, as it is applied.
    pub(crate) fn sources(&self) -> watch::Receiver<Arc<Source>> {
        self.source.subscribe()
    }

    /// Runs a plugin of the catalog as `part` says, or no longer.
    pub(crate) async fn assign(&self, process: String, part: Option<Loaded>) -> Result<(), ReloadError> {
        let rollouts = self.mesh.rollouts().await;
        Ok(self.ask(|done| Command::Assign { process, part: part.map(Box::new), rollouts, done }).await??)
    }

    pub(crate) async fn progress(
        &self,
        processes: Vec<String>,
    ) -> Result<BTreeMap<String, Progress>, Stopping> {
        self.ask(|answer| Command::Progress(processes, answer)).await
    }

    pub(crate) async fn findings(&self) -> Result<Vec<Finding>, Stopping> {
        self.ask(Command::Findings).await
    }

    pub(crate) async fn kept(&self, target: Target) -> Result<Vec<Kept>, Stopping> {
        self.ask(|answer| Command::Kept(target, answer)).await
    }

    /// Drains and stops every process, then stops the agent.
    pub async fn stop(&self) {
        drop(self.commands.send(Command::Stop).await); // it may have stopped already
        self.ended().await;
    }

    /// Stops the agent and leaves the processes for the next one.
    pub async fn detach(&self) {
        self.begin_detaching().await;
        self.ended().await;
    }

    /// Like `detach`, but does not wait for the end. For request handlers, which the agent waits for before it stops.
    pub(crate) async fn begin_detaching(&self) {
        drop(self.commands.send(Command::Detach).await);
    }

    /// Completes when the agent has stopped.
    pub async fn ended(&self) {
        self.ended.wait().await;
    }

    async fn ask<T>(&self, command: impl FnOnce(oneshot::Sender<T>) -> Command) -> Result<T, Stopping> {
        let (answer, answered) = oneshot::channel();
        self.commands.send(command(answer)).await.map_err(|_| Stopping)?;
        answered.await.map_err(|_| Stopping)
    }
}

/// Creates what the data directory lacks, and reads what the last agent has left.
fn open_ledger(config: &Config, loaded: &Loaded) -> io::Result<(Ledger, SavedState)> {
    let processes = config.processes.iter().map(|process| usize::from(process.instances.get())).sum();
    Reserve::of(&config.data, processes).make_room();
    for part in ["runs", "notify", "logs", "mesh"] {
        places::private(&config.data.join(part))?;
    }
    loaded.rules.record();
    loaded.rules.record_exemptions()?;
    Ledger::open(config.data.join("runs"))
}

fn will_join(Source { config, keys, .. }: &Source) -> bool {
    let is_workload =
        gossamer_node::Options::from_environment().map_or(true, |given| given.workload.is_some());
    let will_join =
        config.join_file.is_some() || is_workload || mesh::node(&config.data.join("mesh")).is_some();
    if keys.catalog_plugins && !will_join {
        warn!("`catalog_plugins` has no effect on an agent outside the mesh: give it a `join_file`");
    }
    will_join
}

/// Creates the directory if necessary, and locks it for this process.
fn take(data: &Path) -> Result<std::fs::File, StartError> {
    let at = |source| StartError::Directory { path: data.to_owned(), source };
    places::passable(data).map_err(at)?;
    let lock = std::fs::File::create(data.join("lock")).map_err(at)?;
    match lock.try_lock() {
        Ok(()) => places::FORMAT.open_directory(data).map(|()| lock).map_err(at),
        Err(std::fs::TryLockError::WouldBlock) => Err(StartError::InUse(data.to_owned())),
        Err(std::fs::TryLockError::Error(source)) => Err(at(source)),
    }
}

// === impl Owner ===

impl Owner {
    async fn run(mut self, saved: SavedState, loaded: Loaded, control: Control) {
        let serving = control.serve();
        for (seat, home) in saved.homes {
            self.step(Input::Lived { seat, home });
        }
        let mut gone = Vec::new();
        for record in saved.records {
            gone.extend(self.find(record).await);
        }
        for seat in saved.stopped {
            self.act(Verb::Stop, seat);
        }
        // Before other runs take over the homes and the names in the mesh.
        let farewells = gone.iter().map(|home| self.context.mesh.farewell(home));
        drop(timeout(FAREWELLS_MAX, join_all(farewells)).await);
        self.upgrades.served = saved.served;
        self.adopt(loaded.with(&self.assigned));
        self.file = loaded;
        let mut looks = interval(logs::LOOK_EVERY);
        let mut refills = interval(reserve::REFILL_EVERY);
        let is_detached = loop {
            let deadline = self.supervisor.deadline().map(Into::into);
            tokio::select! { // the arms only say what happened
                command = self.commands.recv() => match command {
                    Some(Command::Stop) | None => break false,
                    Some(Command::Detach) => break true,
                    Some(command) => self.handle_command(command),
                },
                Some(input) = self.news.recv() => self.step(input),
                () = until(deadline) => self.step(Input::Time),
                _ = looks.tick() => self.bound_logs(),
                _ = refills.tick() => self.refill_reserve(),
                Some(answer) = self.asking.join_next() => {
                    self.upgrades.rollouts = answer.ok().flatten().or(self.upgrades.rollouts.take());
                }
            }
            self.follow_rollouts(false);
        };
        self.end(is_detached).await;
        serving.stop().await;
    }

    /// Stops the agent, in the only valid order.
    async fn end(&mut self, is_detached: bool) {
        info!(is_detached, processes = self.runs.len(), "The agent is stopping");
        if !is_detached {
            // 1. Processes finish their current work.
            self.step(Input::Want(BTreeMap::new()));
            // This also cancels launches that were too slow and were left to finish pulling their images.
            for live in self.runs.values() {
                live.handle.stop.send_replace(Some(StopMode::Drain));
            }
            while !self.runs.is_empty() {
                tokio::select! {
                    Some(input) = self.news.recv() => self.step(input),
                    Some(command) = self.commands.recv() => {
                        // Whoever asks for anything else is told that the agent is stopping.
                        if let Command::Report(answer) = command {
                            drop(answer.send(self.report()));
                        }
                    }
                    else => break,
                }
            }
        }
        // 2. The agent leaves the mesh.
        self.context.mesh.leave().await;
    }

    fn handle_command(&mut self, command: Command) {
        match command {
            Command::Report(answer) => drop(answer.send(self.report())),
            Command::Find(target, answer) => drop(answer.send(self.find_task(&target))),
            Command::Act(verb, target, answer) => {
                let seats: Vec<_> = self.supervisor.conditions().map(|(seat, _)| seat.clone()).collect();
                let seats: Vec<_> = seats.into_iter().filter(|seat| target.names(seat)).collect();
                for seat in &seats {
                    self.act(verb, seat.clone());
                }
                self.note_stopped();
                drop(answer.send(seats));
            }
            Command::Want { loaded, rollouts, is_meant, changes } => {
                let reloaded = self.reload(loaded.with(&self.assigned), rollouts, is_meant);
                if is_meant && reloaded.is_ok() {
                    self.file = *loaded;
                }
                drop(changes.send(reloaded));
            }
            Command::Assign { process, part, rollouts, done } => {
                drop(done.send(self.assign(process, part.map(|part| *part), rollouts)));
            }
            Command::Progress(processes, answer) => drop(answer.send(self.progress(processes))),
            Command::Kept(target, answer) => drop(answer.send(self.kept_of(&target))),
            Command::Findings(answer) => drop(answer.send(self.findings())),
            Command::Stop | Command::Detach => {} // handled earlier
        }
    }

    fn find_task(&self, target: &Target) -> Option<Handle> {
        let mut seats = self.supervisor.conditions().filter(|(seat, _)| target.names(seat));
        let (run, _) = seats.find_map(|(_, condition)| condition.serving)?;
        Some(self.runs.get(&run)?.record.handle.clone())
    }

    /// Cuts short the launches of runs that were given up, which may otherwise take minutes to download an image.
    fn hurry(&self, concerns: impl Fn(&Record) -> bool) {
        for live in self.runs.values().filter(|live| concerns(&live.record)) {
            live.handle.stop.send_if_modified(|mode| {
                *mode == Some(StopMode::Brief) && mode.replace(StopMode::Drain).is_some()
            });
        }
    }

    fn act(&mut self, verb: Verb, seat: SeatName) {
        self.hurry(|record| record.seat == seat);
        match verb {
            Verb::Stop => self.stopped.insert(seat.clone()),
            Verb::Start | Verb::Restart => self.stopped.remove(&seat),
        };
        self.step(verb.of(seat));
    }

    fn note_stopped(&self) {
        if let Err(error) = self.context.ledger.keep_stopped(&self.stopped) {
            warn!(%error, "Cannot record which processes are stopped: the next agent will start them");
        }
    }

    /// Passes an input to the supervision core and carries out its outputs.
    fn step(&mut self, input: Input) {
        // A run sends this too, and must not undo what an operator has done meanwhile.
        if matches!(&input, Input::Start(seat) if self.stopped.contains(seat)) {
            return;
        }
        if let Input::Ended { run, .. } = &input
            && let Some(LiveRun { record, handle, .. }) = self.runs.remove(run)
        {
            self.last_words.insert(record.seat, handle.facts.borrow().status.clone());
        }
        if let Input::Ready(run) = &input {
            self.note_node(*run);
        }
        let has_state = |seat: &SeatName, home| {
            let state = homes::state(&home_path(&self.data, seat, home));
            if !state.is_empty() {
                info!(%seat, ?state, "The process has state, so it stops before its successor starts");
            }
            !state.is_empty()
        };
        for output in self.supervisor.handle_with(input, now(), has_state) {
            match output {
                Output::Launch { seat, run, home } => self.launch(seat, run, home),
                Output::Stop { run, mode } => {
                    if let Some(live) = self.runs.get(&run) {
                        live.handle.stop.send_replace(Some(mode));
                    }
                }
            }
        }
        if self.homes != *self.supervisor.homes() {
            self.note_homes();
        }
    }

    fn note_homes(&mut self) {
        self.homes.clone_from(self.supervisor.homes());
        if let Err(error) = self.context.ledger.keep_homes(&self.homes) {
            warn!(%error, "Cannot store the homes of processes: they may not find their state after a restart");
        }
    }

    /// Records the node as which a run has joined, and checks that its state is all in one home.
    fn note_node(&mut self, run: RunId) {
        let home = self.runs.get(&run).map(|live| self.home(&live.record));
        if let (Some(live), Some(home)) = (self.runs.get_mut(&run), home) {
            live.node = mesh::node(&home.join("mesh"));
            self.tasks.spawn_blocking(move || homes::warn_of_others(&home));
        }
    }

    fn launch(&mut self, seat: SeatName, run: RunId, home: Home) {
        let failed = |reason| End { reason, kind: EndKind::Failed };
        let next = self.next_in(&seat).map_err(|reason| End { reason, kind: EndKind::NotYet });
        if let Err(end) = next.and_then(|next| self.try_launch(seat.clone(), run, home, next).map_err(failed))
        {
            warn!(%seat, reason = end.reason, "Cannot begin a run");
            let news = self.context.news.clone();
            // Not immediately, because the core is still handling the previous input.
            self.tasks.spawn(async move { drop(news.send(Input::Ended { run, end }).await) });
        }
    }

    fn try_launch(
        &mut self,
        seat: SeatName,
        run: RunId,
        home: Home,
        (workload, rules): (Workload, Arc<Rules>),
    ) -> Result<(), String> {
        let driver = self.drivers.get(&workload.driver).cloned().map_err(|error| error.to_string())?;
        let task = seat.task(run).map_err(|error| error.to_string())?;
        let mut record = Record {
            run,
            handle: Handle {
                driver: workload.driver.clone(),
                task,
                directory: PathBuf::new(),
                state: ().into(),
            },
            home,
            revision: workload.revision.clone(),
            plugin: workload.claim.as_ref().map(|claim| claim.plugin.clone()),
            is_sidecar: workload.sidecar.is_some(),
            is_ready: false,
            grace: workload.grace,
            watchdog: workload.watchdog,
            seat,
        };
        self.begin_trial(&record).map_err(|error| error.to_string())?;
        let directory = self.home(&record);
        record.handle.directory = directory.join("run");
        let log = self.log(&record.seat);
        let serving = self.supervisor.homes().get(&record.seat).filter(|serving| **serving != home);
        let beside = serving.map(|serving| home_path(&self.data, &record.seat, *serving));
        let restart = self.seats.wanted.get(&record.seat).map(|wanted| wanted.restart);
        let is_bundled = rules.bundled.contains(&record.seat.process);
        let is_proxied = rules.proxied.contains(&record.seat.process);
        let confinement = self.confining.of(&record.seat.process, rules);
        if confinement.is_some() {
            let notify = self.notify(run);
            // An earlier agent may have left a socket of this name.
            drop(std::fs::remove_file(&notify));
            places::private(&notify).map_err(|error| error.to_string())?;
        }
        let secrets = self.loaded.secrets.get(&record.seat.process).cloned().unwrap_or_default();
        let mut run = self.begin(record, driver, directory).map_err(|error| error.to_string())?;
        run.beside = beside;
        run.secrets = secrets;
        run.confinement = confinement;
        run.is_bundled = is_bundled;
        run.is_proxied = is_proxied;
        run.restart = restart.unwrap_or_default();
        self.tasks.spawn(run.launch(workload, log));
        Ok(())
    }

    /// Takes over a run of an earlier agent. If the run is gone, returns the directory of its node.
    async fn find(&mut self, record: Record) -> Option<PathBuf> {
        let Record { run, seat, home, revision, is_ready, handle, .. } = record.clone();
        let recovered = match self.drivers.get(&handle.driver).cloned() {
            Ok(driver) => match driver.recover(&handle).await {
                Err(error @ Error::UnknownTask(_)) => Err(error),
                // After any other error the process may well be running, so the driver is asked again.
                Ok(()) | Err(_) => Ok(driver),
            },
            Err(error) => Err(error),
        };
        let recovered = recovered.map_err(|error| Chain(&error).to_string());
        let directory = self.home(&record);
        let followed = recovered.and_then(|driver| {
            self.begin(record, driver, directory.clone()).map_err(|error| error.to_string())
        });
        match followed {
            Ok(followed) => {
                info!(%seat, %run, "Found a process that an earlier agent started");
                self.step(Input::Found { seat, run, home, revision, is_ready });
                self.note_node(run);
                self.tasks.spawn(followed.recover());
                None
            }
            Err(reason) => {
                warn!(%seat, %run, reason, "A process of an earlier agent is gone");
                drop(self.context.ledger.forget(run));
                drop(std::fs::remove_dir_all(self.notify(run)));
                Some(directory.join("mesh"))
            }
        }
    }

    fn begin(&mut self, record: Record, driver: Arc<dyn Driver>, directory: PathBuf) -> io::Result<Run> {
        let notify = NotifySocket::at(self.notify(record.run))?;
        let (run, handle) = Run::new(record.clone(), driver, (directory, notify), self.context.clone());
        self.runs.insert(record.run, LiveRun { record, handle, node: None });
        Ok(run)
    }

    fn notify(&self, run: RunId) -> PathBuf {
        self.data.join("notify").join(run.to_string())
    }

    fn home(&self, record: &Record) -> PathBuf {
        home_path(&self.data, &record.seat, record.home)
    }

    fn log(&self, seat: &SeatName) -> PathBuf {
        logs::choice::path(&self.data.join("logs"), seat)
    }

    fn refill_reserve(&self) {
        let reserve = Reserve::of(&self.data, self.seats.wanted.len());
        self.tasks.spawn_blocking(move || reserve.refill());
    }

    fn bound_logs(&self) {
        // A run still writes while it is stopped, and its log stays.
        let running = self.runs.values().map(|live| &live.record.seat);
        let logs: BTreeSet<_> = self.seats.wanted.keys().chain(running).map(|seat| self.log(seat)).collect();
        let bytes_max = self.loaded.desired.log_bytes_max;
        self.tasks.spawn_blocking(move || {
            for log in logs {
                if let Err(error) = logs::bound(&log, bytes_max) {
                    warn!(%error, log = %log.display(), "Cannot limit the size of a log");
                }
            }
        });
    }
}

fn home_path(data: &Path, seat: &SeatName, home: Home) -> PathBuf {
    data.join("processes").join(seat.to_string()).join(home.0.to_string())
}

async fn until(deadline: Option<tokio::time::Instant>) {
    match deadline {
        Some(deadline) => sleep_until(deadline).await,
        None => std::future::pending().await,
    }
}

// === impl Verb, Target ===

impl Verb {
    fn of(self, seat: SeatName) -> Input {
        match self {
            Self::Start => Input::Start(seat),
            Self::Stop => Input::Stop(seat),
            Self::Restart => Input::Restart(seat),
        }
    }
}

impl Target {
    /// Parses `notes` or `notes.2`. A name contains no dot.
    pub fn of(text: &str) -> Self {
        let one =
            text.rsplit_once('.').and_then(|(process, instance)| Some((process, instance.parse().ok()?)));
        let (process, instance) = one.map_or((text, None), |(process, instance)| (process, Some(instance)));
        Self { process: process.to_owned(), instance }
    }

    pub(crate) fn names(&self, seat: &SeatName) -> bool {
        seat.process == self.process && self.instance.is_none_or(|instance| instance == seat.instance)
    }
}

//! One run from its launch or recovery to its end: the shell around the supervision core.

use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use gossamer_drivers::{Driver, Ended, Error, Exit, Secret, Secrets, Signal, Survival, TaskId, UsageStream};
use gossamer_goplugin::process::{Process, start_time};
use gossamer_sdk::Chain;
use rustix::process::Pid;
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tracing::{debug, info, warn};

use crate::confinement::RunConfinement;
use crate::homes;
use crate::ledger::{Ledger, Record};
use crate::mesh::Mesh;
use crate::notify::{Notification, NotifySocket};
use crate::places;
use crate::sidecar::{EXIT_NO_RESTART, PortRule, restart_variable};
use crate::supervision::{End, EndKind, Input, Restart, RunId, StopMode};
use crate::variables;
use crate::workload::{RunParameters, Workload};

/// A run that sends no notifications counts as ready after this time.
const SETTLED_AFTER: Duration = Duration::from_secs(1);

/// The time from SIGTERM to SIGKILL for a run that no longer works.
const BRIEF_GRACE: Duration = Duration::from_secs(2);

/// How long a launch may continue after its run was stopped. Most launches complete in this time and can then be
/// stopped cleanly.
const LAUNCH_GRACE: Duration = Duration::from_secs(2);

/// The same for a run that was not ready in time. It may be pulling its image, which the next run will need.
const LATE_LAUNCH_GRACE: Duration = Duration::from_secs(10 * 60);

/// The time between two attempts to recover a run.
const RECOVER_AGAIN: Duration = Duration::from_secs(1);

/// How often the resource usage of a run is measured.
const USAGE_EVERY: Duration = Duration::from_secs(10);

/// What all runs share.
#[derive(Clone)]
pub(crate) struct RunContext {
    pub(crate) ledger: Ledger,
    pub(crate) mesh: Mesh,
    /// The command line of a sidecar, without its manifest.
    pub(crate) sidecar: Vec<String>,
    pub(crate) secrets: Secrets,
    pub(crate) survival: Survival,
    pub(crate) news: mpsc::Sender<Input>,
}

/// The known state of a run.
#[derive(Clone, Debug, Default)]
pub(crate) struct Facts {
    pub(crate) pid: Option<i32>,
    /// The status that the run reports.
    pub(crate) status: Option<String>,
    /// Whether the run is a sidecar that is restarting its program.
    pub(crate) is_program_down: bool,
    pub(crate) memory_bytes: u64,
    pub(crate) cpu_percent: f64,
}

/// The owner's handle to a run.
#[derive(Debug)]
pub(crate) struct RunHandle {
    pub(crate) stop: watch::Sender<Option<StopMode>>,
    pub(crate) facts: watch::Receiver<Facts>,
}

/// A run, with the other ends of the [`RunHandle`].
pub(crate) struct Run {
    pub(crate) record: Record,
    pub(crate) driver: Arc<dyn Driver>,
    /// The directory where it keeps its state.
    pub(crate) home: PathBuf,
    /// The home of the run that serves while this one starts.
    pub(crate) beside: Option<PathBuf>,
    pub(crate) confinement: Option<RunConfinement>,
    /// Whether it gets the agent's variables about proxies.
    pub(crate) is_proxied: bool,
    pub(crate) is_bundled: bool,
    /// When the seat is restarted. A sidecar keeps to this when it restarts its program itself.
    pub(crate) restart: Restart,
    /// What the catalog has for its process, by the names that the manifest uses.
    pub(crate) secrets: BTreeMap<String, Secret>,
    pub(crate) notify: NotifySocket,
    context: RunContext,
    stop: watch::Receiver<Option<StopMode>>,
    facts: watch::Sender<Facts>,
}

// === impl Run ===

impl Run {
    pub(crate) fn new(
        record: Record,
        driver: Arc<dyn Driver>,
        (home, notify): (PathBuf, NotifySocket),
        context: RunContext,
    ) -> (Self, RunHandle) {
        let (stop, stopped) = watch::channel(None);
        let (facts, known) = watch::channel(Facts::default());
        let run = Self {
            record,
            driver,
            home,
            beside: None,
            confinement: None,
            is_proxied: false,
            is_bundled: false,
            restart: Restart::default(),
            secrets: BTreeMap::new(),
            notify,
            context,
            stop: stopped,
            facts,
        };
        (run, RunHandle { stop, facts: known })
    }

    /// Launches `workload`, and looks after it until it has ended.
    pub(crate) async fn launch(mut self, workload: Workload, log: PathBuf) {
        let given_up = given_up(self.stop.clone());
        let begun = tokio::select! {
            biased; // a launched task must be looked after
            begun = self.begin(&workload, &log) => begun,
            () = given_up => Err(not_yet("was stopped while it was starting".to_owned())),
        };
        let end = match begun {
            Ok(()) => return self.look_after().await,
            Err(end) => end,
        };
        warn!(seat = %self.record.seat, run = %self.record.run, reason = end.reason, "A run did not start");
        self.tell_end(end).await;
    }

    async fn begin(&mut self, workload: &Workload, log: &std::path::Path) -> Result<(), End> {
        // Before the agent itself follows what an earlier run has left in the home.
        if self.confinement.is_some() {
            homes::own_directories(&self.home)
                .map_err(|error| refused(&Error::failed("confine it")(error)))?;
        }
        let token = match &workload.claim {
            Some(claim) => self.context.mesh.token(claim, &self.home.join("mesh")).await.map_err(not_yet)?,
            None => None,
        };
        // The disk may be full, for example. That is no failure of the program, which starts as soon as there is room.
        let unwritable =
            |error: io::Error| not_yet(format!("cannot write into the directory of the agent: {error}"));
        places::passable_again(&self.home.join("run")).map_err(unwritable)?;
        places::private(&self.home.join("mesh")).map_err(unwritable)?;
        if let Some(serving) = self.beside.as_ref().filter(|_| workload.follows_links()) {
            homes::share(serving, &self.home).map_err(unwritable)?;
        }
        let credentials = self.credentials(workload).await;
        let parameters = RunParameters {
            id: self.record.handle.task.clone(),
            home: &self.home,
            log,
            notify: self.notify.path(),
            token,
            credentials: credentials.map_err(|error| refused(&error))?,
            survival: self.context.survival,
        };
        let mut task = workload.task(parameters, &self.context.sidecar).map_err(|error| refused(&error))?;
        if let Some(host) = crate::mesh::advertised_host().filter(|_| workload.claim.is_some()) {
            task.environment.entry("GOSSAMER_ADVERTISE".to_owned()).or_insert(host);
        }
        if workload.claim.is_some() {
            variables::pass_on(&mut task, self.is_bundled, self.context.mesh.is_wanted());
        }
        if self.is_proxied {
            variables::pass_proxy(&mut task);
        }
        if workload.sidecar.is_some() {
            let (name, value) = restart_variable(self.restart);
            task.environment.insert(name, value);
            let rule = self.confinement.as_ref().map_or(PortRule::Open, RunConfinement::port_rule);
            task.environment.extend(rule.variable());
        }
        if let Some(confinement) = &self.confinement {
            let confined = confinement.apply(task, &self.home, self.notify.directory());
            task = confined.await.map_err(|error| refused(&error))?;
        }
        // If the agent dies before it knows more, the next one finds the run by this record.
        self.context.ledger.keep(&self.record).map_err(unwritable)?;
        let started = self.driver.start(task).await;
        self.record.handle = started.map_err(|error| refused(&error))?;
        // It runs now, and would be left alone if this counted as a failure.
        if let Err(error) = self.context.ledger.keep(&self.record) {
            warn!(%error, run = %self.record.run, "Cannot record a run: the next agent may not find it");
        }
        info!(seat = %self.record.seat, run = %self.record.run, task = %self.record.handle.task, "Launched");
        Ok(())
    }

    /// The manifest's secrets, by the names of their variables.
    async fn credentials(&self, workload: &Workload) -> Result<BTreeMap<String, Secret>, Error> {
        let mut of_catalog = BTreeMap::new();
        let mut of_machine = Vec::new();
        for credential in &workload.manifest.credentials {
            match self.secrets.get(&credential.secret) {
                Some(value) => drop(of_catalog.insert(credential.name.to_string(), value.clone())),
                None => of_machine.push(credential.clone()),
            }
        }
        of_catalog.extend(self.context.secrets.resolve(&of_machine).await?);
        Ok(of_catalog)
    }

    /// Recovers a run that an earlier agent launched, and looks after it until it has ended. If it is stopped meanwhile,
    /// that has to wait, too: a driver cannot stop what it has not recovered.
    pub(crate) async fn recover(self) {
        self.recovered().await;
        // If the driver does not know the run, this immediately reports that it has ended.
        self.look_after().await;
    }

    /// Returns once the driver has recovered the run or reports that it is gone. Other errors are retried for as long
    /// as a run survives without an agent.
    async fn recovered(&self) {
        let asked = async {
            while let Err(error) = self.driver.recover(&self.record.handle).await
                && !matches!(error, Error::UnknownTask(_))
            {
                warn!(seat = %self.record.seat, error = %Chain(&error), "Cannot recover a process, will retry");
                sleep(RECOVER_AGAIN).await;
            }
        };
        match self.context.survival {
            Survival::For(time) => drop(timeout(time, asked).await),
            Survival::None | Survival::Forever => asked.await,
        }
    }

    /// Looks after a launched run until it has ended.
    pub(crate) async fn look_after(mut self) {
        let task = self.record.handle.task.clone();
        if let Ok(status) = self.driver.inspect(&task).await {
            // The id of a process that has exited may belong to another one by now.
            let pid = status.pid.filter(|_| status.state == gossamer_drivers::State::Running);
            self.facts.send_modify(|facts| facts.pid = pid);
        }
        let goodbye = self.until_dead();
        let (exit, is_gone) = tokio::join!(self.until_over(&task), goodbye);
        for notification in self.notify.receive_pending() {
            if notification != Notification::Ready {
                self.handle_notification(notification).await;
            }
        }
        let is_asked = self.stop.borrow().is_some();
        if self.record.plugin.is_some() && !is_gone && !(is_asked && exit.is_success()) {
            // The run could not say goodbye, and clients should not have to wait for a timeout.
            self.context.mesh.farewell(&self.home.join("mesh")).await;
        }
        info!(seat = %self.record.seat, run = %self.record.run, %exit, "Ended");
        if let Err(error) = self.driver.destroy(&task, true).await {
            debug!(%task, error = %Chain(&error), "Cannot remove what is left of a task");
        }
        let end = self.end_by(exit);
        self.tell_end(end).await;
    }

    /// For a sidecar, how its program ended: its exit code says so, and its last status gives the reason.
    fn end_by(&self, exit: Exit) -> End {
        let status = self.facts.borrow().status.clone();
        if self.record.is_sidecar && exit.ended == Ended::Code(EXIT_NO_RESTART.into()) {
            return End { reason: status.unwrap_or_else(|| exit.to_string()), kind: EndKind::ForGood };
        }
        let end = End::from(exit);
        let is_down = self.facts.borrow().is_program_down;
        let of_program =
            status.filter(|_| self.record.is_sidecar && is_down && matches!(exit.ended, Ended::Code(_)));
        End { reason: of_program.unwrap_or(end.reason), ..end }
    }

    /// Says goodbye for a plugin as soon as its process is dead, before its remains are cleaned up. Returns whether it
    /// did so: not for a plugin that was asked to stop, which says goodbye itself, or whose process cannot be observed.
    fn until_dead(&self) -> impl Future<Output = bool> + use<> {
        let pid = self.facts.borrow().pid.filter(|_| self.record.plugin.is_some());
        let (mesh, data, stop) = (self.context.mesh.clone(), self.home.join("mesh"), self.stop.clone());
        async move {
            let Some(process) = pid.and_then(process) else { return false };
            process.exited().await;
            let is_asked = stop.borrow().is_some();
            if !is_asked {
                mesh.farewell(&data).await;
            }
            !is_asked
        }
    }

    async fn until_over(&mut self, task: &TaskId) -> Exit {
        let driver = Arc::clone(&self.driver);
        let mut exit = std::pin::pin!(until_exit(&*driver, task));
        let mut usage = driver.stats(task, USAGE_EVERY).await.ok();
        let mut heard = Instant::now();
        let mut stop = self.stop.clone();
        loop {
            let due = heard + if self.sends_notifications() { self.record.watchdog } else { SETTLED_AFTER };
            tokio::select! {
                exit = exit.as_mut() => return exit,
                notifications = self.notify.receive() => {
                    heard = Instant::now();
                    for notification in notifications {
                        self.handle_notification(notification).await;
                    }
                }
                Some(now) = next(&mut usage) => self.facts.send_modify(|facts| {
                    (facts.memory_bytes, facts.cpu_percent) = (now.memory_bytes, now.cpu_percent);
                }),
                Ok(()) = stop.changed() => {
                    let mode = *stop.borrow_and_update();
                    self.end(task, mode).await;
                }
                () = sleep_until(due), if self.is_watched() => {
                    heard = Instant::now();
                    self.fall_silent().await;
                }
            }
        }
    }

    /// Whether the run sends notifications about its health.
    fn sends_notifications(&self) -> bool {
        self.record.plugin.is_some()
    }

    /// A run without notifications is watched until it counts as ready, one with them as soon as it is ready.
    fn is_watched(&self) -> bool {
        self.record.is_ready == self.sends_notifications() && self.stop.borrow().is_none()
    }

    async fn handle_notification(&mut self, notification: Notification) {
        match notification {
            Notification::Ready => {
                // A sidecar says this again when it is back in the mesh.
                self.facts.send_modify(|facts| facts.is_program_down = false);
                self.get_ready().await;
            }
            Notification::ProgramDown(is_down) => {
                self.facts.send_modify(|facts| facts.is_program_down = is_down)
            }
            Notification::Watchdog => {}
            // Forgets the failures of the seat.
            Notification::CrashedByEvent => self.tell(Input::Start(self.record.seat.clone())).await,
            Notification::Status(status) => self.facts.send_modify(|facts| facts.status = Some(status)),
        }
    }

    async fn fall_silent(&mut self) {
        if !self.sends_notifications() {
            return self.get_ready().await;
        }
        let reason = format!("did not report its health for {} s", self.record.watchdog.as_secs());
        self.tell(Input::Unwell { run: self.record.run, reason }).await;
    }

    async fn get_ready(&mut self) {
        if !self.record.is_ready {
            self.record.is_ready = true;
            if let Err(error) = self.context.ledger.keep(&self.record) {
                warn!(%error, run = %self.record.run, "Cannot record that a run is ready");
            }
            info!(seat = %self.record.seat, run = %self.record.run, "Ready");
            self.tell(Input::Ready(self.record.run)).await;
        }
    }

    async fn end(&self, task: &TaskId, mode: Option<StopMode>) {
        let grace = match mode {
            Some(StopMode::Drain) => self.record.grace,
            Some(StopMode::Brief) => BRIEF_GRACE,
            None => return,
        };
        if let Err(error) = self.driver.stop(task, Signal::TERM, grace).await {
            warn!(%task, error = %Chain(&error), "Cannot stop a run");
        }
    }

    async fn tell_end(self, end: End) {
        let run = self.record.run;
        if let Err(error) = self.context.ledger.forget(run) {
            debug!(%error, %run, "There was no record of a run");
        }
        let directory = self.notify.directory().map(PathBuf::from);
        drop(self.notify); // the next run may use the same name
        // Not when the agent detaches: the run would keep a directory that no agent can reach.
        drop(directory.map(std::fs::remove_dir));
        drop(self.context.news.send(Input::Ended { run, end }).await);
    }

    async fn tell(&self, input: Input) {
        drop(self.context.news.send(input).await); // nobody is listening if the agent is stopping
    }
}

/// The process that currently has this ID, or `None` if it has exited.
fn process(pid: i32) -> Option<Process> {
    let started = start_time(Pid::from_raw(pid)?).ok()?;
    Process::find(pid, started).ok()
}

/// Completes when the run was stopped and the grace period for its launch is over.
async fn given_up(mut stop: watch::Receiver<Option<StopMode>>) {
    loop {
        let grace = match *stop.borrow_and_update() {
            Some(StopMode::Drain) => LAUNCH_GRACE,
            Some(StopMode::Brief) => LATE_LAUNCH_GRACE,
            None => Duration::MAX,
        };
        match timeout(grace, stop.changed()).await {
            Ok(Ok(())) => {}
            // The agent has stopped, which does not stop the run.
            Ok(Err(_)) => return std::future::pending().await,
            Err(_) => return,
        }
    }
}

async fn until_exit(driver: &dyn Driver, task: &TaskId) -> Exit {
    match driver.wait(task).await {
        Ok(exit) => exit,
        Err(error) => {
            warn!(%task, error = %Chain(&error), "It is not known how a task ended");
            Exit { ended: gossamer_drivers::Ended::Unseen, oom_killed: false, timed_out: false }
        }
    }
}

async fn next(usage: &mut Option<UsageStream>) -> Option<gossamer_drivers::Usage> {
    match usage {
        Some(stream) => match stream.next().await {
            Some(usage) => Some(usage),
            None => std::future::pending().await,
        },
        None => std::future::pending().await,
    }
}

fn refused(error: &Error) -> End {
    let kind = if matches!(error, Error::Refused { .. }) { EndKind::ForGood } else { EndKind::Failed };
    End { reason: format!("cannot be started: {}", Chain(error)), kind }
}

fn not_yet(reason: String) -> End {
    End { reason, kind: EndKind::NotYet }
}

impl From<Exit> for End {
    fn from(exit: Exit) -> Self {
        let kind = match exit {
            _ if exit.timed_out => EndKind::ForGood,
            _ if exit.is_success() => EndKind::Done,
            _ => EndKind::Failed,
        };
        Self { reason: exit.to_string(), kind }
    }
}

impl crate::supervision::SeatName {
    /// The ID of the task of a run in this seat.
    pub(crate) fn task(&self, run: RunId) -> Result<TaskId, gossamer_drivers::InvalidTaskId> {
        format!("{self}.{run}").parse()
    }
}

#[cfg(test)]
mod tests;

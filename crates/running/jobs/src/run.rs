//! Runs a job on this machine: its steps one after the other, each by a driver.

mod capture;
mod limits;
mod log;
mod remote;
mod secrets;
mod sequence;
mod step;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use futures::future::BoxFuture;
use gossamer_drivers::manifest::Name;
use gossamer_drivers::{Drivers, Exit, Manifest, Secret, Secrets, Signal, Task};
use serde::Serialize;
use time::UtcDateTime;
use tokio_util::sync::CancellationToken;

use crate::mask::Mask;
use crate::plan::{Circle, HookOrder, Outcome, Plan, Step};
use crate::plugin::{Kind, PluginError, Role, rfc3339};
use crate::runtime::Runtime;
use crate::runtime::callers::Caller;
use capture::Capture;
use gossamer_failure::chain;

pub use log::{Log, Mark};
pub use remote::Remote;
pub use step::StepError;

/// Everything that one run of a job needs.
pub struct Run<'a> {
    pub runtime: &'a Runtime,
    /// Where tasks and hooks reach the runtime.
    pub address: SocketAddr,
    pub scheduled_at: UtcDateTime,
    pub drivers: &'a Drivers,
    pub secrets: &'a Secrets,
    /// How to run certain tasks and hooks, by name, instead of what their plugins say.
    pub manifests: &'a BTreeMap<Name, Manifest>,
    /// An existing directory for this run, with a directory and a log for each step.
    pub directory: PathBuf,
    /// Whether to copy the output of all steps to that of this process.
    pub is_loud: bool,
    /// Is told when something goes wrong, in a sentence.
    pub tell: &'a (dyn Fn(&str) + Sync),
    /// Ends the run, with all that it has started.
    pub stop: CancellationToken,
}

/// What the host of a deployed job adds to a run.
#[derive(Clone, Default)]
#[non_exhaustive]
pub struct Extras<'a> {
    /// For all steps.
    pub variables: BTreeMap<String, String>,
    pub credentials: BTreeMap<String, Secret>,
    /// Runs the steps in place of the drivers.
    pub remote: Option<&'a dyn Remote>,
    pub journal: Option<&'a dyn Journal>,
    /// The first steps of the plan, which earlier attempts have finished.
    pub finished: Vec<StepReport>,
    /// For all steps, in place of a file for each.
    pub log: Option<Log>,
    /// For a job without a timeout of its own.
    pub default_timeout: Option<Duration>,
    /// Since the first attempt began.
    pub elapsed: Duration,
    /// The run sets this when its time is up, for `remote` to stop its step.
    pub timed_out: Option<CancellationToken>,
    /// Ends the grace period of a step on this machine that is being stopped.
    pub kill: CancellationToken,
}

/// Lets a later attempt continue a run.
pub trait Journal: Sync {
    /// Takes each step that was skipped or has ended by itself.
    fn finish(&self, report: &StepReport);

    /// Called before a step would run. Makes the finished steps durable. Returns a result as [`Remote::run`] does if
    /// the step must not be started, for example because an earlier attempt has done so.
    fn before<'a>(&'a self, step: &'a Step) -> BoxFuture<'a, Option<Result<(u32, Exit), String>>>;

    /// Lets steps run again after a timeout. Returns what replaces [`Extras::timed_out`].
    fn renew_timeout(&self) -> Option<CancellationToken> {
        None
    }
}

/// What became of a run.
#[derive(Clone, Debug, Serialize)]
pub struct Report {
    pub project: String,
    pub job: String,
    pub scheduled_at: String,
    pub state: State,
    pub steps: Vec<StepReport>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum State {
    Success,
    Failed,
    /// The run was stopped from outside.
    Stopped,
}

#[derive(Clone, Debug, Serialize)]
pub struct StepReport {
    #[serde(flatten)]
    pub step: Step,
    pub outcome: Outcome,
    /// How often it ran.
    pub runs: u32,
    /// How its last run ended.
    pub exit: Option<Exit>,
    /// Why it could not run.
    pub error: Option<String>,
    /// The end of what it has printed.
    pub output: String,
}

/// Why there is no run.
#[derive(Debug, thiserror::Error)]
pub enum PlanError {
    #[error("a hook cannot be used")]
    Plugin(#[from] PluginError),
    #[error(transparent)]
    Circle(#[from] Circle),
}

/// What became of the attempts to run a step.
#[derive(Debug, Default)]
struct Attempts {
    runs: u32,
    exit: Option<Exit>,
    output: String,
    /// For all secrets that the run has had by the last attempt.
    mask: Mask,
    /// It was told to stop, so even an exit with 0 does not mean that its work is done.
    was_stopped: bool,
}

/// In the directory of a run, the one that its steps share.
pub const SHARED_DIRECTORY: &str = "alloc";

/// The time from the request to stop to SIGKILL: short, as for any program in a terminal.
const GRACE: Duration = Duration::from_secs(10);

/// Plans the steps of a job. Its hooks' plugins know when they run.
///
/// # Errors
///
/// See [`PlanError`].
pub async fn plan(runtime: &Runtime) -> Result<Plan, PlanError> {
    let job = runtime.job();
    let mut hooks = Vec::new();
    for hook in &job.hooks {
        let plugin = runtime.plugins().get(Kind::Hook, &hook.name).await?;
        if let Role::Hook { phase, depends_on } = &plugin.schema().role {
            let depends_on = depends_on.clone();
            hooks.push(HookOrder { name: hook.name.clone(), phase: *phase, depends_on });
        }
    }
    Ok(Plan::new(&job.task.name, &hooks)?)
}

// === impl Run ===

impl Run<'_> {
    /// Runs all steps of `plan` that can run, and returns what became of each.
    pub async fn run(&self, plan: &Plan) -> Report {
        self.run_with(plan, &Extras::default()).await
    }

    /// Like [`run`](Self::run).
    pub async fn run_with(&self, plan: &Plan, extras: &Extras<'_>) -> Report {
        // A host has already chosen the project by the name that it has authorised, and that choice stays.
        let secrets = self.secrets.for_project(&self.runtime.project().name);
        let run =
            Run { secrets: &secrets, directory: self.directory.clone(), stop: self.stop.clone(), ..*self };
        let (state, steps) = Box::pin(run.all_steps(plan, extras)).await;
        Report {
            project: self.runtime.project().name.clone(),
            job: self.runtime.job().name.to_string(),
            scheduled_at: rfc3339(self.scheduled_at),
            state,
            steps,
        }
    }

    /// The steps of earlier attempts may have left their secrets in the shared directory.
    async fn mask_of_finished(&self, extras: &Extras<'_>) -> Mask {
        let mut mask = Mask::default();
        for (position, StepReport { step, runs, .. }) in extras.finished.iter().enumerate() {
            if *runs > 0 && extras.remote.is_none() {
                let task = self.prepare(step, position, *runs).await.ok().map(|(_, task)| task);
                if let Err(error) = self.forget_secret(step, position) {
                    self.tell(step, &chain(&error));
                }
                mask = self.extend_mask(&mask, extras, task.as_ref()).await;
            }
        }
        mask
    }

    /// Runs a step here or elsewhere, unless the journal has its result.
    async fn dispatch(
        &self,
        (step, position): (&Step, usize),
        extras: &Extras<'_>,
        attempts: &mut Attempts,
    ) -> Result<(), String> {
        // A provider's step may be running already.
        let _admitted = extras.remote.map(|_| self.runtime.admit(Caller::Anybody));
        let known = match extras.journal {
            Some(journal) => journal.before(step).await.transpose()?,
            None => None,
        };
        let ended = match (known, extras.remote) {
            (Some(known), _) => Some(known),
            (None, Some(remote)) => {
                extras.mark(step, "begins");
                self.remotely(remote, step, position, extras).await?
            }
            (None, None) => {
                let log = extras.log.clone().unwrap_or_else(|| Log::copied_to(&self.log(step, position)));
                let ran = self.attempts((step, position), extras, &log, attempts).await;
                if let Err(error) = log.close() {
                    self.tell(step, &format!("has an incomplete log: {error}"));
                }
                return ran.map_err(|error| chain(&error));
            }
        };
        if let Some((runs, exit)) = ended {
            extras.mark(step, &exit.to_string());
            attempts.runs = runs;
            attempts.exit = Some(exit);
        }
        Ok(())
    }

    async fn step(
        &self,
        (step, position): (&Step, usize),
        extras: &Extras<'_>,
        mask: &mut Mask,
    ) -> StepReport {
        let mut attempts = Attempts { mask: mask.clone(), ..Attempts::default() };
        let failed = self.dispatch((step, position), extras, &mut attempts).await.err();
        if let Err(error) = self.forget_secret(step, position) {
            self.tell(step, &chain(&error));
        }
        let succeeded =
            failed.is_none() && !attempts.was_stopped && attempts.exit.is_some_and(Exit::is_success);
        let outcome = if succeeded { Outcome::Succeeded } else { Outcome::Failed };
        mask.clone_from(&attempts.mask);
        let mut report = StepReport::new(step, outcome, attempts);
        if let Some(error) = failed {
            let error = self.extend_mask(mask, extras, None).await.apply(&error);
            extras.mark(step, &format!("has failed: {error}"));
            report.error = Some(error);
        }
        match (&report.error, &report.exit) {
            (Some(error), _) => self.tell(step, &format!("cannot run: {error}")),
            (None, Some(exit)) if !succeeded => self.tell(step, &exit.to_string()),
            (None, _) => {}
        }
        report
    }

    /// Runs a step as often as its job allows, or else its manifest.
    async fn attempts(
        &self,
        (step, position): (&Step, usize),
        extras: &Extras<'_>,
        log: &Log,
        attempts: &mut Attempts,
    ) -> Result<(), StepError> {
        loop {
            // A plugin can take minutes to answer, and nobody should have to wait for that to stop.
            let prepared = self.stop.run_until_cancelled(self.prepare(step, position, attempts.runs));
            let Some(prepared) = prepared.await else { return Ok(()) };
            let (mut manifest, mut task) = prepared?;
            task.environment.extend(extras.variables.clone());
            task.credentials.extend(extras.credentials.clone());
            let retry = self.runtime.spec().retry;
            manifest.retry_attempts = self.retries(&manifest);
            attempts.mask = self.extend_mask(&attempts.mask, extras, Some(&task)).await;
            extras.mark(
                step,
                &format!("begins, attempt {} of {}", attempts.runs + 1, manifest.retry_attempts + 1),
            );
            let capture = Capture::open(log, &attempts.mask, self.is_loud).map_err(StepError::Output)?;
            let (stdout, stderr) = capture.paths();
            let warn = |what: &str| {
                let what = attempts.mask.apply(what);
                log.note(&format!("{} {} {what}", step.kind, step.name));
                self.tell(step, &what);
            };
            let task = Task { stdout, stderr, ..task };
            let ended = self.attempt(manifest.driver_name(), task, &extras.kill, &warn).await;
            attempts.output = capture.end().await;
            let Some((exit, was_stopped)) = ended? else { return Ok(()) };
            if exit.oom_killed {
                warn("ran out of memory, and a process of it was killed");
            }
            extras.mark(step, &exit.to_string());
            attempts.was_stopped = was_stopped;
            attempts.runs += 1;
            attempts.exit = Some(exit);
            if self.stop.is_cancelled() || !manifest.is_retried(attempts.runs, exit) {
                return Ok(());
            }
            let next = format!("{exit}; run {} of {}", attempts.runs + 1, manifest.retry_attempts + 1);
            self.tell(step, &next);
            self.stop.run_until_cancelled(tokio::time::sleep(retry.pause(attempts.runs))).await;
        }
    }

    fn retries(&self, manifest: &Manifest) -> u32 {
        Some(self.runtime.spec().retry.count).filter(|count| *count > 0).unwrap_or(manifest.retry_attempts)
    }

    /// Runs a step once, and returns its exit and whether it was stopped. `None` if that was before it had begun.
    async fn attempt(
        &self,
        driver: &str,
        task: Task,
        kill: &CancellationToken,
        warn: &(dyn Fn(&str) + Sync),
    ) -> Result<Option<(Exit, bool)>, StepError> {
        let driver = self.drivers.get(driver)?;
        let too_late = async {
            self.stop.cancelled().await;
            tokio::time::sleep(GRACE).await;
        };
        let admitted = self.runtime.admit(Caller::Starting);
        let (handle, warning) = tokio::select! {
            started = self.start_limited(&**driver, task) => started?,
            // After that time, it is still fetching its image, and leaves nothing behind.
            () = too_late => return Ok(None),
        };
        warning.iter().for_each(|warning| warn(warning));
        let id = handle.task;
        admitted.replace(Caller::of(driver.name(), driver.inspect(&id).await.ok()));
        let ended = tokio::select! {
            biased;
            exit = driver.wait(&id) => (exit?, false),
            () = self.stop.cancelled() => {
                match kill.run_until_cancelled(driver.stop(&id, Signal::TERM, GRACE)).await {
                    Some(stopped) => stopped?,
                    None => driver.stop(&id, Signal::KILL, Duration::ZERO).await?,
                }
                (driver.wait(&id).await?, true)
            }
        };
        if let Err(error) = driver.destroy(&id, false).await {
            warn(&format!("has ended, but was not cleaned up: {}", chain(&error)));
        }
        Ok(Some(ended))
    }

    fn log(&self, step: &Step, position: usize) -> PathBuf {
        self.directory.join(format!("{position}-{}.log", step.name))
    }

    fn tell(&self, step: &Step, what: &str) {
        (self.tell)(&format!("{} {} {what}", step.kind, step.name));
    }
}

impl Extras<'_> {
    fn mark(&self, step: &Step, what: &str) {
        if let Some(log) = &self.log {
            log.mark(&format!("{} {} {what}", step.kind, step.name));
        }
    }
}

impl StepReport {
    fn new(step: &Step, outcome: Outcome, attempts: Attempts) -> Self {
        let Attempts { runs, exit, output, mask: _, was_stopped: _ } = attempts;
        Self { step: step.clone(), outcome, runs, exit, error: None, output }
    }
}

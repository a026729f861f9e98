//! Runs a job on this machine: its steps one after the other, each by a driver.

mod capture;
mod remote;
mod secrets;
mod step;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use gossamer_drivers::manifest::Name;
use gossamer_drivers::{Drivers, Exit, Manifest, Secret, Secrets, Signal, Task};
use serde::Serialize;
use time::UtcDateTime;
use tokio_util::sync::CancellationToken;

use crate::mask::Mask;
use crate::plan::{Circle, HookOrder, Next, Outcome, Plan, Skip, Step};
use crate::plugin::{Kind, PluginError, Role, rfc3339};
use crate::runtime::Runtime;
use capture::Capture;
use gossamer_failure::chain;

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
#[derive(Default)]
#[non_exhaustive]
pub struct Extras<'a> {
    /// For all steps.
    pub variables: BTreeMap<String, String>,
    pub credentials: BTreeMap<String, Secret>,
    /// Runs the steps in place of the drivers.
    pub remote: Option<&'a dyn Remote>,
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
}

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
        run.steps(plan, extras).await
    }

    async fn steps(&self, plan: &Plan, extras: &Extras<'_>) -> Report {
        let mut mask = Mask::default();
        let mut outcomes = Vec::new();
        let mut steps = Vec::new();
        while !self.stop.is_cancelled() {
            let report = match plan.next(&outcomes) {
                Next::End => break,
                Next::Skip(step, why) => {
                    if let Skip::Needs(need) = &why {
                        self.tell(step, &format!("does not run, as {need} did not succeed"));
                    }
                    StepReport::new(step, Outcome::Skipped(why), Attempts::default())
                }
                Next::Run(step) => self.step((step, outcomes.len()), extras, &mut mask).await,
            };
            outcomes.push(report.outcome.clone());
            steps.push(report);
        }
        let state = match (self.stop.is_cancelled(), outcomes.contains(&Outcome::Failed)) {
            (true, _) => State::Stopped,
            (false, true) => State::Failed,
            (false, false) => State::Success,
        };
        Report {
            project: self.runtime.project().name.clone(),
            job: self.runtime.job().name.to_string(),
            scheduled_at: rfc3339(self.scheduled_at),
            state,
            steps,
        }
    }

    async fn step(
        &self,
        (step, position): (&Step, usize),
        extras: &Extras<'_>,
        mask: &mut Mask,
    ) -> StepReport {
        let mut attempts = Attempts { mask: mask.clone(), ..Attempts::default() };
        let failed = match extras.remote {
            Some(remote) => match self.remotely(remote, step, position, extras).await {
                Ok(Some((runs, exit))) => {
                    attempts.runs = runs;
                    attempts.exit = Some(exit);
                    None
                }
                Ok(None) => None,
                Err(error) => Some(error),
            },
            None => {
                self.attempts((step, position), extras, &mut attempts).await.err().map(|error| chain(&error))
            }
        };
        if let Err(error) = self.forget_secret(step, position) {
            self.tell(step, &chain(&error));
        }
        let succeeded = failed.is_none() && attempts.exit.is_some_and(Exit::is_success);
        let outcome = if succeeded { Outcome::Succeeded } else { Outcome::Failed };
        mask.clone_from(&attempts.mask);
        let mut report = StepReport::new(step, outcome, attempts);
        if let Some(error) = failed {
            report.error = Some(self.extend_mask(mask, extras, None).await.apply(&error));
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
            manifest.retry_attempts =
                Some(retry.count).filter(|count| *count > 0).unwrap_or(manifest.retry_attempts);
            attempts.mask = self.extend_mask(&attempts.mask, extras, Some(&task)).await;
            let capture = Capture::open(&self.log(step, position), &attempts.mask, self.is_loud).await;
            let capture = capture.map_err(StepError::Output)?;
            let (stdout, stderr) = capture.paths();
            let ended = self.attempt(manifest.driver_name(), Task { stdout, stderr, ..task }).await;
            attempts.output = capture.end().await;
            let Some(exit) = ended? else { return Ok(()) };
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

    /// Runs a step once. `None` if it was stopped before it had begun.
    async fn attempt(&self, driver: &str, task: Task) -> Result<Option<Exit>, StepError> {
        let driver = self.drivers.get(driver)?;
        let too_late = async {
            self.stop.cancelled().await;
            tokio::time::sleep(GRACE).await;
        };
        let id = tokio::select! {
            started = driver.start(task) => started?.task,
            // After that time, it is still fetching its image, and leaves nothing behind.
            () = too_late => return Ok(None),
        };
        let exit = tokio::select! {
            exit = driver.wait(&id) => exit?,
            () = self.stop.cancelled() => {
                driver.stop(&id, Signal::TERM, GRACE).await?;
                driver.wait(&id).await?
            }
        };
        driver.destroy(&id, false).await?;
        Ok(Some(exit))
    }

    fn log(&self, step: &Step, position: usize) -> PathBuf {
        self.directory.join(format!("{position}-{}.log", step.name))
    }

    fn tell(&self, step: &Step, what: &str) {
        (self.tell)(&format!("{} {} {what}", step.kind, step.name));
    }
}

impl StepReport {
    fn new(step: &Step, outcome: Outcome, attempts: Attempts) -> Self {
        let Attempts { runs, exit, output, mask: _ } = attempts;
        Self { step: step.clone(), outcome, runs, exit, error: None, output }
    }
}

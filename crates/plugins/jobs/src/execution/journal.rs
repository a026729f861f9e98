//! Continues a run where its record ends, has each finished step recorded, and decides how the run has ended.

use std::path::Path;

use futures::FutureExt as _;
use futures::future::BoxFuture;
use gossamer_jobs::plan::Step;
use gossamer_jobs::plugin::Phase;
use gossamer_jobs::run::{self, Extras, Remote, Report, StepReport, plan};
use gossamer_sdk::PluginError;
use tokio_util::sync::CancellationToken;

use super::directory;
use crate::attempt::{Attempt, Snapshot};
use crate::progress::{self, FinishedStep};
use crate::provider::{StepResult, Steps};
use crate::record::State;

const SHARED_IS_LOST: &str =
    "what earlier steps left in GOSSAMER_ALLOC_DIR is not on this instance; replay the run";

pub(super) struct Journal<'a> {
    pub(super) attempt: &'a Attempt,
    pub(super) remote: Option<Steps<'a>>,
    pub(super) directory: &'a Path,
    /// For the shared directory, unless an earlier attempt has marked it.
    pub(super) mark: String,
    pub(super) is_shared_lost: bool,
}

/// What became of an attempt.
pub(crate) struct Conclusion {
    pub(crate) snapshot: Snapshot,
    /// The state and its reason. None if the run is to be continued.
    pub(crate) end: Option<(State, Option<String>)>,
}

impl run::Journal for Journal<'_> {
    fn finish(&self, report: &StepReport) {
        let mut state = self.attempt.state();
        state.steps.push(FinishedStep::of(report));
        state.progress.submitted = None;
        state.set_log(&self.attempt.live.log);
    }

    fn renew_timeout(&self) -> Option<CancellationToken> {
        self.attempt.renew_step_abort();
        Some(self.attempt.step_abort())
    }

    fn before<'a>(&'a self, step: &'a Step) -> BoxFuture<'a, Option<StepResult>> {
        async move {
            let has_finished_steps = self.attempt.state().log.is_some();
            if has_finished_steps {
                self.preserve_shared().await;
                if let Err(error) = self.attempt.record().await {
                    return Some(Err(error));
                }
            }
            // Hooks for failures still report it.
            if self.is_shared_lost && step.phase != Some(Phase::Fail) {
                return Some(Err(SHARED_IS_LOST.to_owned()));
            }
            if let Some(result) = self.remote.as_ref().and_then(Steps::continue_adopted) {
                return Some(result);
            }
            self.resume().await
        }
        .boxed()
    }
}

impl Journal<'_> {
    /// Runs the steps that have not finished.
    pub(super) async fn run<'a>(
        &'a self,
        run: &run::Run<'_>,
        mut extras: Extras<'a>,
    ) -> Result<Report, PluginError> {
        let plan = plan(run.runtime).await?;
        if let Some(remote) = &self.remote {
            remote.adopt(run, &plan).await?;
        }
        extras.finished = progress::reports(&self.attempt.state().steps, &plan)
            .ok_or("the installed plugins now give its steps another order; replay the run")?;
        extras.journal = Some(self);
        extras.remote = self.remote.as_ref().map(|steps| -> &dyn Remote { steps });
        extras.log = Some(self.attempt.live.log.clone());
        extras.kill = self.attempt.signals.kill.clone();
        extras.timed_out = Some(self.attempt.step_abort());
        Ok(run.run_with(&plan, &extras).await)
    }

    pub(super) async fn conclude(&self, mut report: Result<Report, String>) -> Conclusion {
        let Attempt { signals, live, .. } = self.attempt;
        if let Err(reason) = &mut report
            && !signals.shutdown.is_cancelled()
        {
            self.abandon(reason).await;
        }
        let mut snapshot = self.attempt.state().clone();
        let stopped = report.as_ref().ok().and_then(|report| report.steps.get(snapshot.steps.len()));
        let is_complete = report.is_ok() && stopped.is_none();
        let has_timed_out =
            stopped.is_some() && report.as_ref().is_ok_and(|report| report.state == run::State::Failed);
        let is_aborted =
            (signals.abort.is_cancelled() || has_timed_out) && snapshot.progress.submitted.is_none();
        if signals.shutdown.is_cancelled() && !is_complete && !is_aborted {
            // The next attempt reads the output of a step at a provider from its beginning.
            if self.remote.is_none() {
                live.log.note("the run was interrupted; its unfinished step begins again");
                snapshot.set_log(&live.log);
                snapshot.progress.is_log_whole = true;
            }
            return Conclusion { snapshot, end: None };
        }
        let stopped = stopped.map(FinishedStep::of);
        let failures = [
            snapshot.steps.iter().find_map(FinishedStep::failure),
            stopped.as_ref().and_then(FinishedStep::failure),
        ];
        let reason = failures.into_iter().flatten().reduce(|first, last| format!("{first}; {last}"));
        snapshot.steps.extend(stopped);
        snapshot.set_log(&live.log);
        let end = match report.map(|report| report.state) {
            Ok(run::State::Success) => (State::Success, None),
            Ok(run::State::Failed) => (State::Failed, reason),
            Ok(run::State::Stopped) => (State::Cancelled, reason),
            Err(reason) if signals.stop.is_cancelled() => (State::Cancelled, Some(reason)),
            Err(reason) => (State::Failed, Some(reason)),
        };
        Conclusion { snapshot, end: Some(end) }
    }

    /// Leaves nothing at the provider of a run that cannot go on, and adds to `reason` what became of its step.
    async fn abandon(&self, reason: &mut String) {
        self.attempt.signals.abort.cancel();
        if let Some(Err(mut error)) = self.resume().await {
            if let Some(remote) = &self.remote {
                error = remote.mask().await.map_or_else(|failure| failure, |mask| mask.apply(&error));
            }
            *reason = format!("{reason}; its step: {}", progress::shortened(&error));
        }
    }

    async fn resume(&self) -> Option<StepResult> {
        let provider = self.attempt.state().progress.submitted.as_ref()?.provider.clone();
        match self.remote.as_ref().filter(|remote| remote.kind.to_string() == provider) {
            Some(remote) => remote.resume().await,
            None => {
                Some(Err(format!("it may go on at {provider}, which is not the provider of this instance")))
            }
        }
    }

    async fn preserve_shared(&self) {
        if self.is_shared_lost || self.remote.is_some() {
            return;
        }
        let mark = self.attempt.state().progress.shared.clone().unwrap_or_else(|| self.mark.clone());
        let directory = self.directory.to_owned();
        let written = mark.clone();
        let is_used = tokio::task::spawn_blocking(move || directory::preserve(&directory, &written)).await;
        self.attempt.state().progress.shared = is_used.unwrap_or(true).then_some(mark);
    }
}

//! Takes the steps of a run one after the other, within the run's time limits.

use std::time::Duration;

use gossamer_drivers::Ended;
use tokio_util::sync::CancellationToken;

use super::{Attempts, Extras, Run, State, StepReport};
use crate::mask::Mask;
use crate::plan::{Next, Outcome, Plan, Skip};
use crate::plugin::Phase;

/// Of the reason that a hook for failures gets in a variable.
const REASON_CHARS_MAX: usize = 1000;

/// How far a run has come.
struct Sequence<'a, 'e> {
    plan: &'a Plan,
    extras: &'a Extras<'e>,
    steps: Vec<StepReport>,
    mask: Mask,
}

struct Limit {
    left: Duration,
    /// Why a step that exceeds it has failed.
    reason: String,
    /// Stops a step that runs elsewhere.
    timed_out: Option<CancellationToken>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum End {
    /// Each of the steps has an outcome.
    Complete,
    Stopped,
    TimedOut,
}

impl Run<'_> {
    pub(super) async fn all_steps(&self, plan: &Plan, extras: &Extras<'_>) -> (State, Vec<StepReport>) {
        let timeout =
            self.stop.run_until_cancelled(self.timeout(plan, extras.default_timeout)).await.flatten();
        let limit = timeout.map(|timeout| Limit {
            left: timeout.saturating_sub(extras.elapsed),
            reason: format!("the run has exceeded its timeout of {timeout:?} (behavior.timeout)"),
            timed_out: extras.timed_out.clone(),
        });
        let mask = self.stop.run_until_cancelled(self.mask_of_finished(extras)).await.unwrap_or_default();
        let mut sequence = Sequence { plan, extras, steps: extras.finished.clone(), mask };
        let end = match self.runtime.spec().fail_hooks_timeout {
            Some(own) => self.with_time_for_fail_hooks(&mut sequence, limit, own).await,
            None => self.within(limit, &mut sequence, plan.steps().len()).await,
        };
        let state = match (end, sequence.first_failure()) {
            (End::Stopped, _) => State::Stopped,
            (End::Complete, None) => State::Success,
            (End::Complete | End::TimedOut, _) => State::Failed,
        };
        (state, sequence.steps)
    }

    async fn with_time_for_fail_hooks(
        &self,
        sequence: &mut Sequence<'_, '_>,
        limit: Option<Limit>,
        own: Duration,
    ) -> End {
        let all = sequence.plan.steps();
        let ordinary = all.iter().take_while(|step| step.phase != Some(Phase::Fail)).count();
        match self.within(limit, sequence, ordinary).await {
            End::Complete => {}
            End::TimedOut if !self.stop.is_cancelled() => sequence.skip_after_timeout(ordinary),
            End::TimedOut | End::Stopped => return End::Stopped,
        }
        let limit = Limit {
            left: own,
            reason: format!(
                "the hooks for failures have exceeded their timeout of {own:?} (behavior.fail_hooks_timeout)"
            ),
            timed_out: sequence.extras.journal.and_then(|journal| journal.renew_timeout()),
        };
        self.within(Some(limit), sequence, all.len()).await
    }

    /// Goes on until the first `count` steps have ended, or the time is up.
    async fn within(&self, limit: Option<Limit>, sequence: &mut Sequence<'_, '_>, count: usize) -> End {
        let run = Run { directory: self.directory.clone(), stop: self.stop.child_token(), ..*self };
        let mut steps = Box::pin(run.steps(sequence, count));
        let Some(Limit { left, reason, timed_out }) = limit else { return steps.await };
        if !left.is_zero()
            && let Ok(end) = tokio::time::timeout(left, &mut steps).await
        {
            return end;
        }
        if self.stop.is_cancelled() {
            return steps.await;
        }
        run.stop.cancel();
        timed_out.iter().for_each(CancellationToken::cancel);
        let end = steps.await;
        let Some(last) = sequence.steps.last_mut().filter(|_| end == End::Stopped) else { return end };
        (self.tell)(&reason);
        sequence.extras.mark(&last.step, &format!("was stopped: {reason}"));
        last.error = Some(last.error.iter().fold(reason, |reason, error| format!("{reason}; {error}")));
        End::TimedOut
    }

    async fn steps(&self, sequence: &mut Sequence<'_, '_>, count: usize) -> End {
        while sequence.steps.len() < count {
            let outcomes: Vec<_> = sequence.steps.iter().map(|report| report.outcome.clone()).collect();
            let report = match sequence.plan.next(&outcomes) {
                Next::End => break,
                Next::Skip(step, why) => {
                    if let Skip::Needs(need) = &why {
                        self.tell(step, &format!("does not run, as {need} did not succeed"));
                    }
                    StepReport::new(step, Outcome::Skipped(why), Attempts::default())
                }
                Next::Run(step) => {
                    let mut extras = sequence.extras.clone();
                    if let (Some(Phase::Fail), Some(failed)) = (step.phase, sequence.first_failure()) {
                        extras.variables.extend(variables_of(failed));
                    }
                    self.step((step, outcomes.len()), &extras, &mut sequence.mask).await
                }
            };
            if report.outcome == Outcome::Failed && self.stop.is_cancelled() {
                // The journal does not get it, so that a later attempt repeats it.
                sequence.steps.push(report);
                return End::Stopped;
            }
            sequence.finish(report);
        }
        End::Complete
    }
}

impl Sequence<'_, '_> {
    fn first_failure(&self) -> Option<&StepReport> {
        self.steps.iter().find(|report| report.outcome == Outcome::Failed)
    }

    fn finish(&mut self, report: StepReport) {
        if let Outcome::Skipped(Skip::Needs(need)) = &report.outcome {
            self.extras.mark(&report.step, &format!("is skipped, as {need} did not succeed"));
        }
        self.extras.journal.iter().for_each(|journal| journal.finish(&report));
        self.steps.push(report);
    }

    /// Makes the failure of the stopped step final, and skips the others of the first `count`.
    fn skip_after_timeout(&mut self, count: usize) {
        let Some(stopped) = self.steps.pop() else { return };
        let skipped = Outcome::Skipped(Skip::Needs(stopped.step.name.clone()));
        self.finish(stopped);
        for step in self.plan.steps().iter().take(count).skip(self.steps.len()) {
            self.finish(StepReport::new(step, skipped.clone(), Attempts::default()));
        }
    }
}

/// What a hook for failures is told about the first step that has failed.
fn variables_of(failed: &StepReport) -> [(String, String); 4] {
    let reason = failed.error.clone().or(failed.exit.map(|exit| exit.to_string())).unwrap_or_default();
    let code = match failed.exit.map(|exit| exit.ended) {
        Some(Ended::Code(code)) => code.to_string(),
        Some(Ended::Signal(_) | Ended::Unseen) | None => String::new(),
    };
    let variables = [
        ("STEP", failed.step.name.to_string()),
        ("KIND", failed.step.kind.to_string()),
        ("EXIT_CODE", code),
        ("REASON", reason.replace(char::is_control, " ").chars().take(REASON_CHARS_MAX).collect()),
    ];
    variables.map(|(name, value)| (format!("GOSSAMER_FAILED_{name}"), value))
}

//! What is recorded of a run's steps, so that any owner can continue it.

use std::collections::BTreeSet;
use std::time::Duration;

use gossamer_drivers::Exit;
use gossamer_jobs::plan::{Next, Outcome, Plan, Skip};
use gossamer_jobs::run::StepReport;
use gossamer_sdk::Digest;
use serde::{Deserialize, Serialize};
use time::OffsetDateTime;

/// Of a reason, which is part of a manifest.
const REASON_CHARS_MAX: usize = 1000;

/// A task or hook that has ended or was skipped.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct FinishedStep {
    /// `task` or `hook`.
    pub kind: String,
    pub name: String,
    pub outcome: StepOutcome,
    /// How often it ran.
    pub runs: u32,
    /// How its last run ended.
    pub exit: Option<Exit>,
    /// Why it has failed, if its exit does not say it all.
    pub error: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum StepOutcome {
    Succeeded,
    Failed,
    Skipped,
}

/// Of a run that has begun and not ended.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Progress {
    /// The blob of the project that it began with, and its size.
    pub(crate) bundle: Option<(Digest, u64)>,
    /// As the state of the project said of that bundle.
    #[serde(default)]
    pub(crate) honours_empty_truncation: bool,
    /// The step after the finished ones, if a provider may have it.
    pub(crate) submitted: Option<Submitted>,
    /// The names of the secrets that its steps have had at a provider.
    pub(crate) secrets: BTreeSet<String>,
    /// Identifies the shared directory, if finished steps have left something there.
    pub(crate) shared: Option<String>,
    /// The attempts that began by following a submitted step.
    pub(crate) resumptions: u32,
    /// Whether the last attempt has stored all its output.
    pub(crate) is_log_whole: bool,
    /// When a version that recorded no steps began it. None once the provider has been asked for them.
    #[serde(with = "time::serde::rfc3339::option", skip_serializing_if = "Option::is_none")]
    pub(crate) unrecorded_since: Option<OffsetDateTime>,
    /// The first steps of the plan, as far as that version has come.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) adopted: Vec<Adopted>,
}

/// A step that must not be started, as a version that recorded no steps may have done so.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Adopted {
    Found(Submitted),
    /// The provider has forgotten it, but has a step that needs its success.
    Succeeded,
    Unknown,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Submitted {
    pub(crate) provider: String,
    /// The name of its manifest.
    pub(crate) manifest: String,
    /// It had not been started before this time.
    #[serde(with = "time::serde::rfc3339")]
    pub(crate) at: OffsetDateTime,
    /// The provider's name for it, once that has answered.
    pub(crate) run: Option<String>,
    /// Its `execution_timeout`, if the provider was not told of that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) timeout: Option<Duration>,
}

impl FinishedStep {
    pub(crate) fn of(report: &StepReport) -> Self {
        Self {
            kind: report.step.kind.to_string(),
            name: report.step.name.to_string(),
            outcome: match report.outcome {
                Outcome::Succeeded => StepOutcome::Succeeded,
                Outcome::Failed => StepOutcome::Failed,
                Outcome::Skipped(_) => StepOutcome::Skipped,
            },
            runs: report.runs,
            exit: report.exit,
            error: report.error.as_deref().map(shortened),
        }
    }

    pub(crate) fn failure(&self) -> Option<String> {
        let what = self.error.clone().or(self.exit.map(|exit| exit.to_string()))?;
        (self.outcome == StepOutcome::Failed).then(|| format!("{} {}: {what}", self.kind, self.name))
    }
}

/// None unless `plan` begins with these steps.
pub(crate) fn reports(finished: &[FinishedStep], plan: &Plan) -> Option<Vec<StepReport>> {
    let mut outcomes = Vec::new();
    let report = |known: &FinishedStep| {
        let (step, outcome) = match plan.next(&outcomes) {
            Next::Run(step) if known.outcome == StepOutcome::Succeeded => (step, Outcome::Succeeded),
            // A timeout skips steps that could have run.
            Next::Run(step) if known.outcome == StepOutcome::Skipped => {
                let failed = outcomes.iter().rposition(|outcome| *outcome == Outcome::Failed)?;
                (step, Outcome::Skipped(Skip::Needs(plan.steps().get(failed)?.name.clone())))
            }
            Next::Run(step) => (step, Outcome::Failed),
            Next::Skip(step, why) => (step, Outcome::Skipped(why)),
            Next::End => return None,
        };
        outcomes.push(outcome.clone());
        let FinishedStep { runs, exit, error, .. } = known.clone();
        let report = StepReport { step: step.clone(), outcome, runs, exit, error, output: String::new() };
        (FinishedStep::of(&report) == *known).then_some(report)
    };
    finished.iter().map(report).collect()
}

/// `found` has what the provider knows of each step of `plan`. The result ends with the last that it knows.
pub(crate) fn adopted(found: &[Option<Submitted>], plan: &Plan) -> Vec<Adopted> {
    let count = found.iter().rposition(Option::is_some).map_or(0, |last| last + 1);
    let adopt = |(position, step): (usize, &Option<Submitted>)| match step {
        Some(step) => Adopted::Found(step.clone()),
        None if is_needed(position, found, plan) => Adopted::Succeeded,
        None => Adopted::Unknown,
    };
    found.iter().take(count).enumerate().map(adopt).collect()
}

/// Whether a step that was found would have been skipped after a failure at this position.
fn is_needed(position: usize, found: &[Option<Submitted>], plan: &Plan) -> bool {
    let mut outcomes = vec![Outcome::Succeeded; position];
    outcomes.push(Outcome::Failed);
    for later in found.iter().skip(position + 1) {
        outcomes.push(match plan.next(&outcomes) {
            Next::Skip(..) if later.is_some() => return true,
            Next::Skip(_, why) => Outcome::Skipped(why),
            Next::Run(_) | Next::End => Outcome::Succeeded,
        });
    }
    false
}

pub(crate) fn shortened(reason: &str) -> String {
    reason.chars().take(REASON_CHARS_MAX).collect()
}

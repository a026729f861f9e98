//! A sweep runs a job for pushes over what the registry already holds.

use gossamer_jobs::job::Spec;
use gossamer_sdk::RepositoryName;
use gossamer_sdk::feed::Push;
use serde::{Deserialize, Serialize};
use time::OffsetDateTime;

use super::{History, Job, Jobs, batch_id};
use crate::record::{Run, State};
use crate::types::SweepStatus;

/// The runs of a project's sweeps that are recorded before their turn.
const AHEAD_MAX: usize = 2000;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Sweep {
    pub(crate) id: String,
    /// All its runs have this time.
    #[serde(with = "time::serde::rfc3339")]
    started_at: OffsetDateTime,
    /// None once all repositories are listed.
    pub(crate) position: Option<Position>,
    pub(crate) found: usize,
    pub(crate) unreadable: usize,
    pub(crate) is_cancelled: bool,
}

/// Where the listing goes on.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Position {
    /// With the first repository after this name.
    After(String),
    Within {
        repository: RepositoryName,
        cursor: String,
    },
}

impl Sweep {
    pub(crate) fn new(job: &str, previous: Option<&Self>, now: OffsetDateTime) -> Self {
        // The IDs of runs have whole seconds.
        let second = now.truncate_to_second();
        let is_taken = |time: &OffsetDateTime| (second..second + time::Duration::MINUTE).contains(time);
        let taken = previous.map(|previous| previous.started_at).filter(is_taken);
        Self {
            id: batch_id("sweep", job, now),
            started_at: taken.map_or(second, |taken| taken + time::Duration::SECOND),
            position: Some(Position::After(String::new())),
            found: 0,
            unreadable: 0,
            is_cancelled: false,
        }
    }

    pub(crate) fn run(&self, job: &str, stored: Push, now: OffsetDateTime) -> Run {
        Run {
            batch: Some(self.id.clone()),
            is_swept: true,
            ..Run::new(job, self.started_at, Some(stored), now)
        }
    }

    pub(crate) fn is_listing(&self) -> bool {
        self.position.is_some() && !self.is_cancelled
    }

    /// When the following sweep is due. A clock that was ahead does not put that off.
    fn next(&self, spec: &Spec, now: OffsetDateTime) -> Option<OffsetDateTime> {
        let interval = spec.on.as_ref()?.sweep_interval()?;
        if self.started_at > now + time::Duration::HOUR {
            return Some(now);
        }
        interval.next(self.started_at.to_utc()).map(Into::into)
    }
}

/// The error says why a job cannot sweep.
pub(crate) fn check_sweepable(job: &Job, jobs: &Jobs) -> Result<(), String> {
    let name = &job.spec.job.name;
    if job.spec.on.is_none() {
        return Err(format!("{name} has no key `on`, so no artifact starts it"));
    }
    // It would run without the result that the other job has for the same artifact.
    let may_follow_pushes = |upstream: &&String| jobs.get(*upstream).is_none_or(|job| job.spec.on.is_some());
    match job.upstream.iter().find(may_follow_pushes) {
        Some(upstream) => Err(format!(
            "{name} cannot sweep, as it depends on {upstream}, which pushes may start; make it a hook of that job"
        )),
        None => Ok(()),
    }
}

impl History {
    pub(crate) fn is_sweep_due(&self, spec: &Spec, last: Option<&Sweep>, now: OffsetDateTime) -> bool {
        let name = spec.job.name.as_str();
        let is_over = |last: &Sweep| {
            last.next(spec, now).is_some_and(|next| next <= now) && !self.is_sweeping(name, last)
        };
        spec.on.as_ref().is_some_and(|on| on.sweep_interval().is_some())
            && spec.job.schedule.includes(now.to_utc())
            && !self.paused.contains(name)
            && last.is_none_or(is_over)
    }

    pub(crate) fn is_sweeping(&self, job: &str, sweep: &Sweep) -> bool {
        let series = self.series(job);
        sweep.is_listing() || series.waiting().chain(series.begun()).any(|run| run.is_part_of(&sweep.id))
    }

    /// Whether a sweep is to find further artifacts now. One whose queue is empty always is, so that no other holds it up.
    pub(crate) fn wants_artifacts(&self, job: &str) -> bool {
        !self.paused.contains(job)
            && (self.series(job).waiting_count() == 0 || self.waiting_count() < AHEAD_MAX)
    }

    pub(super) fn sweep_limit(&self, spec: &Spec) -> Option<String> {
        let limit = spec.on.as_ref()?.sweep_concurrency();
        let begun = self.series(spec.job.name.as_str()).begun().filter(|run| run.is_swept).count();
        (begun >= limit.into())
            .then(|| format!("waits for another run of its sweep: on.sweep.concurrency is {limit}"))
    }

    pub(crate) fn sweep_status(&self, spec: &Spec, sweep: &Sweep, now: OffsetDateTime) -> SweepStatus {
        let keys = (sweep.started_at, 0)..=(sweep.started_at, u64::MAX);
        let runs = self.series(spec.job.name.as_str()).range(keys).filter(|run| run.is_swept);
        // Runs that have succeeded may be forgotten already.
        let found = sweep.found.max(runs.clone().count());
        let open = runs.clone().filter(|run| !run.state.has_ended()).count();
        let unsuccessful = runs
            .filter(|run| run.state.has_ended() && run.state != State::Success && !run.is_skipped)
            .count();
        let state = if sweep.is_listing() || open > 0 {
            State::Running
        } else if sweep.is_cancelled {
            State::Cancelled
        } else if unsuccessful > 0 || sweep.unreadable > 0 {
            State::Failed
        } else {
            State::Success
        };
        SweepStatus {
            id: sweep.id.clone(),
            state,
            started_at: sweep.started_at,
            found,
            is_listed: sweep.position.is_none(),
            ended: found - open,
            unsuccessful,
            unreadable: sweep.unreadable,
            next: sweep.next(spec, now),
        }
    }
}

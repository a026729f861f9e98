//! The brake on jobs that start each other without end.
//!
//! A step that pushes with a password of its own looks like any other user, so only time tells: the pushes of a loop come
//! while its runs go on, and at no other time. After a chain of such pushes, the next runs wait. A push that comes while
//! the suspected job is idle is someone else's, and clears them. If none comes, several times in a row, they are held.

use std::collections::BTreeMap;

use gossamer_sdk::feed::Push;
use time::{Duration, OffsetDateTime};

use super::{History, Jobs};
use crate::record::{Cause, Run};

/// The depth from which runs wait, besides one for each job that follows pushes, as those may be a pipeline.
const SUSPECTED: u32 = 5;
/// How often the runs of a chain wait before they are held.
const WAITS: u32 = 4;
const WAIT_MIN: Duration = Duration::SECOND;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Brake {
    Waits,
    Holds,
}

impl History {
    /// Of the jobs that were running at the time of a push, the one with the longest chain.
    pub(super) fn cause_at(&self, time: OffsetDateTime) -> Option<Cause> {
        let chains = self
            .jobs
            .iter()
            .filter_map(|(job, series)| Some((series.going_on_at(time).map(depth).min()?, job)));
        let (depth, job) = chains.max()?;
        Some(Cause { job: job.clone(), depth: depth.saturating_add(1), has_waited: false })
    }

    /// The waiting runs whose suspected cause was idle at the time of a push for it or for their own job.
    pub(super) fn cleared_by(&self, push: &Push, jobs: &Jobs) -> Vec<Run> {
        let mut idle = BTreeMap::new();
        let was_idle = |job: &str| self.series(job).going_on_at(push.time).next().is_none();
        let is_started = |job: &str| jobs.get(job).is_some_and(|job| super::starts(push, &job.spec));
        braked(self.waiting(), jobs, Brake::Waits)
            .filter(|(run, cause)| is_started(&run.job) || is_started(&cause.job))
            .filter(|(_, cause)| *idle.entry(cause.job.as_str()).or_insert_with(|| was_idle(&cause.job)))
            .map(|(run, _)| with_cause(run, None))
            .collect()
    }

    /// The runs whose suspected cause has been idle for twice as long as its last run took, or has begun a new chain.
    pub(crate) fn waited_enough(&self, jobs: &Jobs, now: OffsetDateTime) -> Vec<Run> {
        let has_been_idle = |job: &str| {
            let series = self.series(job);
            let last = series.last_ended(now).and_then(|run| run.started_at.zip(run.ended_at));
            series.begun().all(|run| run.push.is_none())
                && last.is_none_or(|(start, end)| now - end >= (end - start).saturating_mul(2).max(WAIT_MIN))
        };
        let released = |(run, cause): (&Run, &Cause)| {
            if self.series(&cause.job).begun().any(|run| run.push.is_some() && depth(run) < SUSPECTED) {
                return Some(with_cause(run, None));
            }
            has_been_idle(&cause.job)
                .then(|| with_cause(run, Some(Cause { has_waited: true, ..cause.clone() })))
        };
        braked(self.waiting(), jobs, Brake::Waits).filter_map(released).collect()
    }

    /// The runs of a job that the brake keeps from starting, as they are once a user has let them go on.
    pub(crate) fn resumed(&self, job: &str, jobs: &Jobs) -> Vec<Run> {
        let braked = self.series(job).waiting().filter(|run| brake(run, jobs).is_some());
        braked.map(|run| with_cause(run, None)).collect()
    }

    pub(crate) fn loop_problem(&self, jobs: &Jobs) -> Option<String> {
        let (run, _) = braked(self.waiting(), jobs, Brake::Holds).next()?;
        Some(format!("{} {}", run.id, brake(run, jobs)?))
    }
}

/// Why the brake keeps a run from starting.
pub(super) fn brake(run: &Run, jobs: &Jobs) -> Option<String> {
    let cause = run.scheduling.cause.as_ref().filter(|cause| cause.depth >= SUSPECTED)?;
    let Cause { job, depth, .. } = cause;
    Some(match Brake::of(cause, suspected_depth(jobs))? {
        Brake::Waits => {
            format!("waits to see whether pushes come while {job} is idle, as it may be in a loop")
        }
        Brake::Holds => format!(
            "is held as part of a loop: {depth} times in a row, a push came only during the run before, last of {job}. \
             Mend the job and cancel this run, or go on with `gossamer job resume {}`",
            run.job
        ),
    })
}

impl Brake {
    fn of(cause: &Cause, suspected: u32) -> Option<Self> {
        match cause.depth.checked_sub(suspected)? {
            WAITS.. => Some(Self::Holds),
            _ => (!cause.has_waited).then_some(Self::Waits),
        }
    }
}

fn depth(run: &Run) -> u32 {
    run.scheduling.cause.as_ref().map_or(0, |cause| cause.depth)
}

fn suspected_depth(jobs: &Jobs) -> u32 {
    jobs.values().fold(SUSPECTED, |depth, job| depth + u32::from(job.spec.on.is_some()))
}

fn braked<'a>(
    runs: impl Iterator<Item = &'a Run>,
    jobs: &Jobs,
    brake: Brake,
) -> impl Iterator<Item = (&'a Run, &'a Cause)> {
    let suspected = suspected_depth(jobs);
    runs.filter(|run| !run.is_interrupted())
        .filter_map(|run| Some((run, run.scheduling.cause.as_ref()?)))
        .filter(move |(_, cause)| Brake::of(cause, suspected) == Some(brake))
}

fn with_cause(run: &Run, cause: Option<Cause>) -> Run {
    let mut run = run.clone();
    run.scheduling.cause = cause;
    run
}

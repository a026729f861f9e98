//! The runs of a project, and what follows from them: which slots are due, what may start, what is forgotten. Pure.

mod downstream;
mod loops;
mod queue;
mod replays;
mod series;
mod skipping;
mod slots;
mod sweeps;
#[cfg(test)]
mod tests;
mod upstream;
mod warnings;
mod windows;

use std::collections::{BTreeMap, BTreeSet};

use gossamer_jobs::job::Spec;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use crate::record::{Key, Run, State};
pub(crate) use queue::starts;
pub(crate) use series::Series;
pub(crate) use slots::set_window;
pub(crate) use sweeps::{Position, Sweep, check_sweepable};
pub(crate) use warnings::{late_upstream, unwritten};

/// Ended runs of one project. Its jobs share them evenly, but each keeps at least `KEPT_MIN`.
const KEPT: usize = 100_000;
const KEPT_MIN: usize = 300;
/// The most slots of one replay.
pub(crate) const REPLAYED_MAX: usize = 1000;

static NO_RUNS: Series = Series::new();

/// What matters of a deployed job.
#[derive(Clone, Debug)]
pub(crate) struct Job {
    pub(crate) spec: Spec,
    pub(crate) upstream: BTreeSet<String>,
}

pub(crate) type Jobs = BTreeMap<String, Job>;

#[derive(Debug, Default)]
pub(crate) struct History {
    jobs: BTreeMap<String, Series>,
    /// The runs of the jobs of other projects that ours depend on, as last read.
    pub(crate) foreign: BTreeMap<String, Series>,
    pub(crate) foreign_read_at: Option<OffsetDateTime>,
    /// The pushes up to this time have their runs.
    pub(crate) feed_read_until: Option<OffsetDateTime>,
    pub(crate) paused: BTreeSet<String>,
}

/// What becomes of a waiting run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Decision {
    Start,
    Wait(String),
    End(State, String),
}

impl History {
    pub(crate) fn insert(&mut self, run: Run) {
        self.jobs.entry(run.job.clone()).or_default().insert(run);
    }

    pub(crate) fn remove(&mut self, run: &Run) {
        if let Some(series) = self.jobs.get_mut(&run.job) {
            series.remove(run.key());
        }
    }

    fn series(&self, job: &str) -> &Series {
        self.jobs.get(job).unwrap_or(&NO_RUNS)
    }

    pub(crate) fn get(&self, job: &str, key: Key) -> Option<&Run> {
        self.series(job).get(key)
    }

    pub(crate) fn all(&self) -> impl Iterator<Item = &Run> {
        self.jobs.values().flat_map(|series| series.range(..))
    }

    /// The oldest first, and without those that an edit of the schedule has withdrawn.
    pub(crate) fn of_job(&self, job: &str) -> impl DoubleEndedIterator<Item = &Run> + Clone + use<'_> {
        self.series(job).range(..).filter(|run| !run.scheduling.is_withdrawn)
    }

    pub(crate) fn find(&self, id: &str) -> Option<&Run> {
        self.all().find(|run| run.id == id)
    }

    pub(crate) fn waiting(&self) -> impl Iterator<Item = &Run> {
        self.jobs.values().flat_map(Series::waiting)
    }

    pub(crate) fn waiting_count(&self) -> usize {
        self.jobs.values().map(Series::waiting_count).sum()
    }

    /// Those that go on or were interrupted.
    pub(crate) fn begun(&self) -> impl Iterator<Item = &Run> {
        self.jobs.values().flat_map(Series::begun)
    }

    pub(crate) fn running(&self) -> impl Iterator<Item = &Run> {
        self.begun().filter(|run| run.state == State::Running)
    }

    /// The ended runs beyond what is kept. A job's last slot stays, as the next follows from it. Unsuccessful slots stay
    /// longer, as jobs downstream take a slot that is forgotten for a success.
    pub(crate) fn expired(&self) -> Vec<Run> {
        let kept = (KEPT / self.jobs.len().max(1)).max(KEPT_MIN);
        let mut expired = Vec::new();
        for series in self.jobs.values().filter(|series| series.len() > kept) {
            let last = series.slots(..).next_back().map(Run::key);
            let old = series.range(..).rev().filter(|run| run.state.has_ended()).skip(kept);
            let (unsuccessful, others): (Vec<_>, Vec<_>) =
                old.filter(|run| Some(run.key()) != last).partition(|run| {
                    // A sweep is judged by these.
                    if run.is_swept {
                        return run.state != State::Success && !run.is_skipped;
                    }
                    // The slot after a failure stays with it, or the failure would seem to be the last result for long.
                    run.is_slot()
                        && series
                            .slots(..=run.scheduled_at)
                            .rev()
                            .take(2)
                            .any(|run| run.state.has_ended() && run.state != State::Success)
                });
            expired.extend(others.into_iter().chain(unsuccessful.into_iter().skip(KEPT_MIN)).cloned());
        }
        expired
    }
}

/// The ID of a replay or sweep. Unlike that of a run, it has no dot.
pub(crate) fn batch_id(kind: &str, name: &str, now: OffsetDateTime) -> String {
    let hash = gossamer_sdk::Digest::sha256(format!("{name} {}", now.unix_timestamp_nanos()).as_bytes());
    format!("{kind}-{:.10}", hex::encode(hash.as_bytes()))
}

/// A time as the commands take it.
fn written(time: OffsetDateTime) -> String {
    time.truncate_to_second().format(&Rfc3339).unwrap_or_default()
}

/// The command that runs the slots of a job, which may be `PROJECT/NAME`, from one time to another.
fn replay_command(job: &str, from: OffsetDateTime, to: OffsetDateTime) -> String {
    let job =
        job.split_once('/').map_or(job.to_owned(), |(project, job)| format!("{job} --project {project}"));
    format!("`gossamer job replay {job} --from {} --to {}`", written(from), written(to))
}

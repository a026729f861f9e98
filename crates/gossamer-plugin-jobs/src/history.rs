//! The runs of a project, and what follows from them: which slots are due, what may start, what is forgotten. Pure.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use gossamer_jobs::job::Spec;
use time::{Duration, OffsetDateTime};

use crate::record::{Key, Run, State};

/// Slots of one job that are recorded ahead of their runs while it catches up.
const AHEAD_MAX: usize = 100;

/// Ended runs of one project. Its jobs share them evenly, but each keeps at least `KEPT_MIN`.
const KEPT: usize = 100_000;
const KEPT_MIN: usize = 300;

/// The most slots of one replay.
pub(crate) const REPLAYED_MAX: usize = 1000;

pub(crate) type Series = BTreeMap<Key, Run>;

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
    waiting: BTreeSet<(Key, String)>,
    running: BTreeSet<(Key, String)>,
    /// The runs of the jobs of other projects that ours depend on, as last read.
    pub(crate) foreign: BTreeMap<String, Series>,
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
        let entry = (run.key(), run.job.clone());
        for (state, set) in [(State::Waiting, &mut self.waiting), (State::Running, &mut self.running)] {
            if run.state == state {
                set.insert(entry.clone())
            } else {
                set.remove(&entry)
            };
        }
        self.jobs.entry(entry.1).or_default().insert(entry.0, run);
    }

    /// For runs that have ended.
    pub(crate) fn remove(&mut self, run: &Run) {
        self.jobs.get_mut(&run.job).and_then(|runs| runs.remove(&run.key()));
    }

    pub(crate) fn get(&self, job: &str, key: Key) -> Option<&Run> {
        self.jobs.get(job)?.get(&key)
    }

    pub(crate) fn all(&self) -> impl Iterator<Item = &Run> {
        self.jobs.values().flat_map(Series::values)
    }

    pub(crate) fn find(&self, id: &str) -> Option<&Run> {
        self.all().find(|run| run.id == id)
    }

    /// The oldest first.
    pub(crate) fn waiting(&self) -> impl Iterator<Item = &Run> {
        self.waiting.iter().filter_map(|(key, job)| self.get(job, *key))
    }

    pub(crate) fn waiting_count(&self) -> usize {
        self.waiting.len()
    }

    fn slots(&self, job: &str) -> impl DoubleEndedIterator<Item = &Run> {
        self.jobs.get(job).into_iter().flat_map(Series::values).filter(|run| run.push.is_none())
    }

    /// The first slot that has no run and will get one. It may lie ahead.
    pub(crate) fn next_slot(&self, spec: &Spec, now: OffsetDateTime) -> Option<OffsetDateTime> {
        let last = spec.has_schedule.then(|| self.slots(spec.job.name.as_str()).next_back())?;
        let next = slot_after(spec, last.map_or(OffsetDateTime::UNIX_EPOCH, |last| last.scheduled_at))?;
        if spec.job.behavior.catch_up || next > now {
            return Some(next);
        }
        let schedule = &spec.job.schedule;
        schedule.interval.latest(now.to_utc()).filter(|latest| schedule.includes(*latest)).map(Into::into)
    }

    /// The run for the next slot of a job, if that is due.
    pub(crate) fn due(&self, spec: &Spec, now: OffsetDateTime) -> Option<Run> {
        let (slot, name) = (self.next_slot(spec, now).filter(|slot| *slot <= now)?, spec.job.name.as_str());
        let ahead = self.slots(name).rev().take_while(|run| run.state == State::Waiting).count();
        (ahead < if spec.job.behavior.catch_up { AHEAD_MAX } else { 1 }).then(|| of_slot(spec, slot, now))
    }

    pub(crate) fn decide(&self, run: &Run, jobs: &Jobs, now: OffsetDateTime) -> Decision {
        let Some(Job { spec, upstream }) = jobs.get(&run.job) else {
            return undeployed();
        };
        let obstacles = upstream.iter().filter_map(|name| self.obstacle(run, name, jobs, now));
        if let Some(decision) = obstacles.min_by_key(|decision| matches!(decision, Decision::Wait(_))) {
            return decision;
        }
        if run.push.is_some() {
            return Decision::Start;
        }
        let running = self
            .running
            .iter()
            .filter(|((_, sequence), job)| *sequence == 0 && *job == run.job)
            .find_map(|(key, job)| self.get(job, *key));
        let previous = || {
            self.jobs
                .get(&run.job)?
                .range(..run.key())
                .rev()
                .map(|(_, run)| run)
                .find(|run| run.push.is_none())
        };
        let unsuccessful = || {
            previous()
                .filter(|previous| spec.job.behavior.depends_on_past && previous.state != State::Success)
        };
        running
            .or_else(unsuccessful)
            .map_or(Decision::Start, |other| Decision::Wait(format!("waits for {}", other.id)))
    }

    /// Why an upstream job keeps a run from starting.
    fn obstacle(&self, run: &Run, name: &str, jobs: &Jobs, now: OffsetDateTime) -> Option<Decision> {
        let Some(Job { spec, .. }) = jobs.get(&run.job) else { return Some(undeployed()) };
        let (series, pending) = match jobs.get(name) {
            Some(job) => (self.jobs.get(name), self.next_slot(&job.spec, now)),
            None => {
                let series = self.foreign.get(name).filter(|series| !series.is_empty());
                let newest = |series: &Series| series.values().rfind(|run| run.push.is_none())?.next_slot;
                (series, series.map_or(Some(OffsetDateTime::UNIX_EPOCH), newest))
            }
        };
        if pending.is_some_and(|pending| pending <= run.scheduled_at) {
            return Some(Decision::Wait(format!("waits for a run of {name}")));
        }
        let since = run
            .push
            .is_none()
            .then(|| spec.job.schedule.interval.latest((run.scheduled_at - Duration::SECOND).to_utc()))
            .flatten();
        let mut earlier = series?.range(..=run.key()).rev().map(|(_, run)| run);
        let newest = earlier.next();
        let needed = newest
            .into_iter()
            .chain(earlier.take_while(|other| since.is_some_and(|since| other.scheduled_at > since)));
        let worst = needed
            .filter(|other| other.state != State::Success)
            .min_by_key(|other| !other.state.has_ended())?;
        Some(if worst.state.has_ended() {
            Decision::End(State::UpstreamFailed, format!("{} has not succeeded", worst.id))
        } else {
            Decision::Wait(format!("waits for {}", worst.id))
        })
    }

    /// The slots of a job from one time to another, as they are to be run again. None if there are too many.
    pub(crate) fn replay(
        &self,
        spec: &Spec,
        (from, to): (OffsetDateTime, OffsetDateTime),
        now: OffsetDateTime,
    ) -> Option<Vec<Run>> {
        let first = from.checked_sub(Duration::NANOSECOND).and_then(|before| slot_after(spec, before));
        let slots = std::iter::successors(first, |slot| slot_after(spec, *slot));
        // Later ones get their runs anyway, and a record among them would hide those before it.
        let pending = self.next_slot(spec, now);
        let slots =
            slots.take_while(|slot| *slot <= to.min(now) && pending.is_none_or(|pending| *slot < pending));
        let slots: Vec<_> = slots.take(REPLAYED_MAX + 1).collect();
        let again = |slot: &OffsetDateTime| match self.get(spec.job.name.as_str(), (*slot, 0)) {
            Some(known) => known.state.has_ended().then(|| known.replayed(now)),
            None => Some(of_slot(spec, *slot, now)),
        };
        (slots.len() <= REPLAYED_MAX).then(|| slots.iter().filter_map(again).collect())
    }

    /// The runs that did not start because of an upstream job and would not be refused now.
    pub(crate) fn unblocked(&self, jobs: &Jobs, now: OffsetDateTime) -> Vec<Run> {
        let blocked = self.all().filter(|run| run.state == State::UpstreamFailed);
        blocked
            .filter(|run| !matches!(self.decide(run, jobs, now), Decision::End(..)))
            .map(|run| run.replayed(now))
            .collect()
    }

    /// The ended runs beyond what is kept. A job's last slot stays, as the next follows from it.
    pub(crate) fn expired(&self) -> Vec<Run> {
        let kept = (KEPT / self.jobs.len().max(1)).max(KEPT_MIN);
        let of_job = |(job, runs): (&String, &Series)| {
            let last = self.slots(job).next_back().map(Run::key);
            let ended = runs.values().rev().filter(|run| run.state.has_ended()).skip(kept);
            ended.filter(|run| Some(run.key()) != last).cloned().collect::<Vec<_>>()
        };
        self.jobs.iter().filter(|(_, runs)| runs.len() > kept).flat_map(of_job).collect()
    }
}

fn slot_after(spec: &Spec, time: OffsetDateTime) -> Option<OffsetDateTime> {
    let schedule = &spec.job.schedule;
    let before_start = schedule.start_date.midnight().as_utc().checked_sub(Duration::SECOND)?;
    let next = schedule.interval.next(time.checked_to_utc()?.max(before_start))?;
    (spec.has_schedule && schedule.includes(next)).then(|| next.into())
}

fn of_slot(spec: &Spec, slot: OffsetDateTime, now: OffsetDateTime) -> Run {
    Run { next_slot: slot_after(spec, slot), ..Run::new(spec.job.name.as_str(), slot, None, now) }
}

/// What becomes of a run whose job is unknown.
fn undeployed() -> Decision {
    Decision::End(State::Cancelled, "its job is no longer deployed".to_owned())
}

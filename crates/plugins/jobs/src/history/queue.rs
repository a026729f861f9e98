//! Which waiting run may start: order, limits of concurrency, and turns among the jobs of a project.

use gossamer_jobs::job::Spec;
use gossamer_sdk::feed::Push;
use time::OffsetDateTime;

use super::slots::is_within_dates;
use super::{Decision, History, Jobs, Series, loops};
use crate::record::{Run, State};

impl History {
    /// The runs that a push starts, and the waiting runs that it releases.
    pub(crate) fn pushed(&self, push: &Push, jobs: &Jobs, now: OffsetDateTime) -> Vec<Run> {
        let mut changed = Vec::new();
        for (name, _) in jobs.iter().filter(|(_, job)| starts(push, &job.spec)) {
            let mut run = Run::new(name, push.time, Some(push.clone()), now);
            if self.get(name, run.key()).is_none() {
                run.scheduling.cause = self.cause_at(push.time);
                changed.push(run);
            }
        }
        if !changed.is_empty() {
            changed.extend(self.cleared_by(push, jobs));
        }
        changed
    }

    /// A run that need wait no longer. Live runs go before replays and sweeps. The job with the fewest runs going on has
    /// its turn, and then the one that has waited longest, so that a job's backlog does not hold back the others.
    pub(crate) fn next(
        &self,
        jobs: &Jobs,
        now: OffsetDateTime,
        with_pushes: bool,
    ) -> Option<(&Run, Decision)> {
        let is_wanted = |run: &&Run| with_pushes || run.push.is_none();
        if let Some(interrupted) = self.begun().filter(is_wanted).find(|run| run.is_interrupted()) {
            return Some((interrupted, Decision::Start));
        }
        let ready =
            self.jobs.iter().filter(|(_, series)| series.waiting_count() > 0).filter_map(|(name, series)| {
                // This saves looking at each run of a long queue.
                if jobs.get(name).is_some_and(|job| self.limit(&job.spec, jobs).is_some()) {
                    return None;
                }
                let is_full = jobs.get(name).is_some_and(|job| self.sweep_limit(&job.spec).is_some());
                let live = series.waiting().filter(|run| run.is_live());
                let others = series.waiting().filter(|run| !(run.is_live() || (run.is_swept && is_full)));
                let mut decided =
                    live.chain(others).filter(is_wanted).map(|run| (run, self.decide(run, jobs, now)));
                decided.find(|(_, decision)| !matches!(decision, Decision::Wait(_)))
            });
        ready.min_by_key(|(run, decision)| {
            (
                *decision == Decision::Start,
                !run.is_live(),
                self.series(&run.job).begun().count(),
                self.waits_since(run, now),
                run.key(),
            )
        })
    }

    /// When a run was queued, or if that is later, when its job last had a turn.
    fn waits_since(&self, run: &Run, now: OffsetDateTime) -> OffsetDateTime {
        let previous = self.series(&run.job).range(..run.key()).next_back();
        let turn = previous.and_then(|previous| previous.started_at).filter(|start| *start <= now);
        turn.map_or(run.queued_at, |turn| turn.max(run.queued_at))
    }

    /// Whether a job should leave its project's last permit to another. It should if it has a run going on,
    /// which may hang, and states no limit.
    pub(crate) fn must_leave_room(&self, job: &str, jobs: &Jobs) -> bool {
        let is_idle = |job: &str| self.series(job).begun().next().is_none();
        !is_idle(job)
            && jobs.get(job).is_some_and(|job| job.spec.concurrency.is_none())
            && jobs.keys().any(|job| is_idle(job))
    }

    pub(crate) fn decide(&self, run: &Run, jobs: &Jobs, now: OffsetDateTime) -> Decision {
        if run.is_interrupted() {
            return Decision::Start;
        }
        let Some(job) = jobs.get(&run.job) else {
            return Decision::End(State::Cancelled, "its job is no longer deployed".to_owned());
        };
        let series = self.series(&run.job);
        let waits_for = |other: &Run| {
            let advice =
                if other.state.has_ended() { ", which has not succeeded and needs a replay" } else { "" };
            format!("waits for {}{advice}", other.id)
        };
        let held = if self.paused.contains(&run.job) && !run.is_on_demand {
            Some("its job is paused".to_owned())
        } else if run.is_slot() && run.scheduled_at > now {
            Some("its time has not come".to_owned())
        } else {
            loops::brake(run, jobs).or_else(|| ahead_of(run, &job.spec, series).map(waits_for))
        };
        let limited = || {
            unsuccessful_past(run, &job.spec, series)
                .map(waits_for)
                .or_else(|| self.limit(&job.spec, jobs))
                .or_else(|| self.sweep_limit(&job.spec).filter(|_| run.is_swept))
        };
        held.map(Decision::Wait)
            .or_else(|| self.obstacle(run, jobs, now))
            .or_else(|| limited().map(Decision::Wait))
            .unwrap_or(Decision::Start)
    }

    /// The limit that a job or its project has reached.
    fn limit(&self, spec: &Spec, jobs: &Jobs) -> Option<String> {
        let series = self.series(spec.job.name.as_str());
        if let Some(limit) = spec.concurrency.filter(|limit| series.begun().count() >= limit.get().into()) {
            return Some(format!("waits for another run of its job: behavior.concurrency is {limit}"));
        }
        let left = || usize::from(self.must_leave_room(spec.job.name.as_str(), jobs));
        let limit =
            spec.project_concurrency.filter(|limit| self.begun().count() + left() >= limit.get().into())?;
        Some(format!("waits for another run of its project: project.concurrency is {limit}"))
    }
}

pub(crate) fn starts(push: &Push, spec: &Spec) -> bool {
    spec.on.as_ref().is_some_and(|on| on.matches(&push.repository, push.media_type.as_ref()))
        && spec.job.schedule.includes(push.time.to_utc())
}

/// Slots start in their order, and one at a time unless the job says otherwise. A replay that waits holds back nothing.
fn ahead_of<'a>(run: &Run, spec: &Spec, series: &'a Series) -> Option<&'a Run> {
    if run.push.is_some() {
        return None;
    }
    let going_on = series.begun().find(|other| other.push.is_none() && spec.concurrency.is_none());
    let previous = series.slots(..run.scheduled_at).rfind(|other| other.state != State::Cancelled);
    going_on.or(previous.filter(|previous| run.is_slot() && previous.is_queued_by_schedule()))
}

fn unsuccessful_past<'a>(run: &Run, spec: &Spec, series: &'a Series) -> Option<&'a Run> {
    let previous = series.slots(..run.scheduled_at).next_back()?;
    let counts =
        spec.job.behavior.depends_on_past && run.is_slot() && is_within_dates(spec, previous.scheduled_at);
    (counts && previous.state_for(run) != State::Success).then_some(previous)
}

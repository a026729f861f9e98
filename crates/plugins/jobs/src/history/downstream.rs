//! What a replay means for the runs of the jobs downstream.

use std::collections::{BTreeMap, BTreeSet};

use gossamer_jobs::job::Spec;
use time::OffsetDateTime;

use super::slots::{set_window, used_window};
use super::windows::overlap;
use super::{History, Jobs};
use crate::record::{Run, State};

impl History {
    /// These runs, followed by those that had not started because of them. Leaves the history as it was.
    pub(crate) fn with_unblocked(
        &mut self,
        mut next: Vec<Run>,
        jobs: &Jobs,
        now: OffsetDateTime,
    ) -> Vec<Run> {
        let mut changed = Vec::new();
        let mut replaced = Vec::new();
        while !next.is_empty() {
            let queued = next.iter().filter(|run| run.state == State::Waiting && !run.is_on_demand);
            let names: BTreeSet<_> = queued.map(|run| run.job.clone()).collect();
            for run in next {
                replaced.push(self.get(&run.job, run.key()).cloned());
                self.insert(run.clone());
                changed.push(run);
            }
            next = self.unblocked(jobs, &names, now);
        }
        for (run, before) in changed.iter().zip(replaced).rev() {
            match before {
                Some(before) => self.insert(before),
                None => self.remove(run),
            }
        }
        changed
    }

    /// The replays of the runs that have worked with the results of these.
    pub(crate) fn replay_dependents(&self, runs: &[Run], jobs: &Jobs, now: OffsetDateTime) -> Vec<Run> {
        let ended =
            self.dependents(runs, jobs).filter(|run| matches!(run.state, State::Success | State::Failed));
        let mut again = BTreeMap::new();
        for run in ended {
            let Some(job) = jobs.get(&run.job) else { continue };
            let alone = |_| {
                let mut alone = run.replayed(now);
                set_window(&mut alone, &job.spec);
                vec![alone]
            };
            let replayed = self.replay_run(&job.spec, run, now).unwrap_or_else(alone);
            again.extend(replayed.into_iter().map(|run| (run.id.clone(), run)));
        }
        again.into_values().collect()
    }

    /// The runs that depend on these, directly or through others.
    pub(crate) fn dependents<'a>(&'a self, runs: &'a [Run], jobs: &'a Jobs) -> impl Iterator<Item = &'a Run> {
        let mut found = BTreeMap::new();
        let mut open: Vec<_> = runs.iter().collect();
        while let Some(upstream) = open.pop() {
            for job in jobs.values().filter(|job| job.upstream.contains(&upstream.job)) {
                let direct = self.needing(upstream, &job.spec).into_iter();
                open.extend(direct.filter(|run| found.insert(&run.id, *run).is_none()));
            }
        }
        found.into_values()
    }

    /// The replay that has made one of the inputs of this run stale. Repeating the run alone does not change that.
    pub(crate) fn stale_input(&self, run: &Run, jobs: &Jobs) -> Option<String> {
        let job = jobs.get(&run.job).filter(|_| !run.is_live() && !run.is_swept)?;
        let upstream = job.upstream.iter().flat_map(|name| self.of_job(name));
        let mut stale = upstream.filter(|upstream| upstream.stale_after.is_some());
        let is_input =
            |upstream: &&Run| self.needing(upstream, &job.spec).iter().any(|other| other.id == run.id);
        stale.find(is_input)?.stale_after.clone()
    }

    /// The runs of a job that need a run upstream: as the latest, as one since their previous slot, or for its window.
    fn needing(&self, upstream: &Run, spec: &Spec) -> Vec<&Run> {
        let is_needed = |run: &Run| run.is_slot() || (run.push.is_some() && !run.is_swept);
        if !is_needed(upstream) {
            return Vec::new();
        }
        let key = upstream.key();
        let series = self.series(spec.job.name.as_str());
        let following = self.series(&upstream.job).range(key..).find(|run| run.key() > key && is_needed(run));
        let as_latest =
            series.range(key..).take_while(|run| following.is_none_or(|next| run.key() < next.key()));
        let next_slot =
            spec.job.schedule.interval.next((upstream.scheduled_at - time::Duration::SECOND).to_utc());
        let mut runs: Vec<_> = as_latest.chain(next_slot.and_then(|slot| series.slot(slot.into()))).collect();
        if let Some(written) = upstream.window.filter(|_| upstream.is_slot()) {
            // The slot before may have waited for it, as a report at 03:00 does for a load at 05:00.
            let before = series.slots(..upstream.scheduled_at).next_back();
            let later = series.slots(upstream.scheduled_at..);
            let later = later.take_while(|run| run.window.is_none_or(|window| window.start < written.end));
            let has_waited =
                |run: &&Run| run.standing().unwrap_or(run).started_at >= Some(upstream.scheduled_at);
            let reads = |run: &&Run| {
                run.window.is_some_and(|window| overlap(window, written))
                    && used_window(spec, run.scheduled_at).is_some()
            };
            runs.extend(before.filter(has_waited).into_iter().chain(later).filter(reads));
        }
        runs.retain(|run| !run.scheduling.is_withdrawn && !run.is_swept);
        runs
    }
}

//! Whether a job upstream has done all that a run needs.

mod coverage;

use std::collections::BTreeSet;

use gossamer_jobs::job::Spec;
use time::{Duration, OffsetDateTime};

use super::slots::{latest, successor, used_window};
use super::windows::is_mostly_within;
use super::{Decision, History, Jobs, KEPT_MIN, NO_RUNS, REPLAYED_MAX, Series, replay_command, written};
use crate::record::{Before, Run, State, Window};

/// How long another project is given to record the run for a push.
const RECORDED_WITHIN: Duration = Duration::seconds(5);

/// A run, and one of the jobs that it depends on.
struct Dependency<'a> {
    run: &'a Run,
    spec: &'a Spec,
    name: &'a str,
    /// Unknown for a job of another project.
    upstream: Option<&'a Spec>,
    series: &'a Series,
    /// False for an upstream that will record no further slot.
    has_more_slots: bool,
    is_paused: bool,
    /// The time up to which the upstream's runs for pushes are known.
    pushes_known_until: Option<OffsetDateTime>,
    now: OffsetDateTime,
}

/// The times after one and up to another.
#[derive(Clone, Copy)]
struct Times {
    after: OffsetDateTime,
    until: OffsetDateTime,
}

impl History {
    /// Why the jobs upstream keep a run from starting.
    pub(super) fn obstacle(&self, run: &Run, jobs: &Jobs, now: OffsetDateTime) -> Option<Decision> {
        let job = jobs.get(&run.job)?;
        // Whoever asks for a run may have replayed its upstream just before.
        let is_requested =
            run.replays > 0 || run.is_on_demand || (run.is_slot() && run.scheduling.interval.is_none());
        let is_stale = is_requested
            && self.foreign_read_at.is_some_and(|read| read < run.queued_at && run.queued_at <= now);
        worst(job.upstream.iter().filter_map(|name| {
            let upstream = jobs.get(name).map(|job| &job.spec);
            if upstream.is_none() && is_stale {
                return Some(Decision::Wait(format!("waits until the runs of {name} have been read")));
            }
            let series = if upstream.is_some() { self.jobs.get(name) } else { self.foreign.get(name) };
            // The type `extra` may name something that no project has.
            let has_no_runs =
                upstream.is_none() && series.is_some_and(|runs| runs.range(..).next().is_none());
            if has_no_runs && gossamer_jobs::dependencies::is_extra(&job.spec, name) {
                return None;
            }
            let dependency = Dependency {
                run,
                spec: &job.spec,
                name,
                upstream,
                series: series.unwrap_or(&NO_RUNS),
                has_more_slots: upstream.is_none_or(|spec| self.next_slot(spec, now).is_some()),
                is_paused: self.paused.contains(name),
                pushes_known_until: if upstream.is_some() {
                    self.feed_read_until
                } else {
                    self.foreign_read_at.map(|time| time - RECORDED_WITHIN)
                },
                now,
            };
            dependency.obstacle()
        }))
    }

    /// The runs that did not start because of one of the `changed` jobs: queued again, or with what else they lack.
    pub(crate) fn unblocked(&self, jobs: &Jobs, changed: &BTreeSet<String>, now: OffsetDateTime) -> Vec<Run> {
        let downstream = jobs.iter().filter(|(_, job)| !job.upstream.is_disjoint(changed));
        let mut runs = Vec::new();
        for (name, job) in downstream {
            for run in self.of_job(name).filter(|run| run.state == State::UpstreamFailed) {
                let again = match self.obstacle(run, jobs, now) {
                    Some(Decision::End(_, reason)) => Err(reason),
                    Some(Decision::Start | Decision::Wait(_)) | None => {
                        self.replay_run(&job.spec, run, now).map_err(|error| error.to_string())
                    }
                };
                let again = again.and_then(|again| match again.len() {
                    2.. if runs.len() + again.len() > REPLAYED_MAX => Err(format!(
                        "an edit has split its window, and too many runs were queued with it; `gossamer job replay {}` runs it",
                        run.id
                    )),
                    _ => Ok(again),
                });
                match again {
                    Ok(again) => runs.extend(again),
                    Err(reason) if run.reason.as_ref() == Some(&reason) => {}
                    Err(reason) => runs.push(Run { reason: Some(reason), ..run.clone() }),
                }
            }
        }
        // Windows that overlap share the slots of their rests.
        let mut seen = BTreeSet::new();
        runs.retain(|run| seen.insert(run.id.clone()));
        runs
    }
}

impl Dependency<'_> {
    fn obstacle(&self) -> Option<Decision> {
        if self.run.push.is_some() {
            if let Some(same) = self.series.get(self.run.key()) {
                return self.unsuccessful(same);
            }
            if self.awaits_same_push() {
                return Some(self.wait());
            }
        }
        if self.may_lack_pushes() {
            return Some(Decision::Wait(format!("waits until the pushes for {} have been read", self.name)));
        }
        let last = self.runs_until(self.run.key()).next();
        let recent = self.since_previous_slot();
        let of_window = self.times_of_window();
        let within = |times: Times| {
            self.runs_until((times.until, 0)).take_while(move |run| run.scheduled_at > times.after)
        };
        // Slots with a window are judged by what they cover.
        let lacks_window = |run: &&Run| {
            !run.is_slot() || self.window_of(run).is_none_or(|window| window.start >= window.end)
        };
        let runs = within(recent).chain(of_window.into_iter().flat_map(within).filter(lacks_window));
        let unsuccessful = runs.chain(last).filter_map(|run| self.unsuccessful(run));
        // As one where they touch, so that one replay closes the gap.
        let needed = match of_window {
            Some(times) if times.until >= recent.after => {
                [Some(Times { after: times.after.min(recent.after), ..recent }), None]
            }
            Some(_) | None => [Some(recent), of_window],
        };
        let gaps = needed.into_iter().flatten().filter_map(|times| self.gaps(times));
        worst(unsuccessful.chain(gaps).chain(self.unrecorded()).chain(self.uncovered()))
            .or_else(|| last.is_none().then(|| self.without_earlier_run()).flatten())
    }

    fn may_lack_pushes(&self) -> bool {
        let has_pushes = || match self.upstream {
            // The feed has been read up to a run's own push.
            Some(spec) => spec.on.is_some() && self.run.push.is_none(),
            None => self.series.range(..).rev().any(|run| run.push.is_some()),
        };
        let time = if self.upstream.is_some() { self.run.scheduled_at } else { self.run.queued_at };
        self.pushes_known_until < Some(time) && has_pushes()
    }

    /// The newest first.
    fn runs_until(&self, key: crate::record::Key) -> impl Iterator<Item = &Run> {
        self.series.range(..=key).rev().filter(|run| run.is_slot() || (run.push.is_some() && !run.is_swept))
    }

    /// Whether the upstream follows such pushes too, and has not come to this one.
    fn awaits_same_push(&self) -> bool {
        let Some(push) = self.run.push.as_ref().filter(|_| self.run.is_live()) else { return false };
        let mut pushes =
            self.series.range(..).rev().filter(|run| !run.is_swept).filter_map(|run| run.push.as_ref());
        let is_behind = pushes.clone().next().is_none_or(|newest| newest.sequence < push.sequence);
        is_behind
            && match self.upstream {
                Some(spec) => super::starts(push, spec),
                None => pushes
                    .any(|other| other.repository == push.repository && other.media_type == push.media_type),
            }
    }

    fn since_previous_slot(&self) -> Times {
        let until = self.run.scheduled_at;
        let just_before = until - Duration::SECOND;
        let previous = self.run.is_slot().then(|| latest(self.spec, just_before)).flatten();
        Times { after: previous.unwrap_or(just_before), until }
    }

    /// The times at which the upstream writes the run's window.
    fn times_of_window(&self) -> Option<Times> {
        let window = self.used_window()?;
        let lag = self.lag().unwrap_or(self.run.scheduled_at - window.end).max(Duration::ZERO);
        let after = window.start.saturating_add(lag);
        let until = window.end.saturating_add(lag).min(self.run.scheduled_at);
        (after < until).then_some(Times { after, until })
    }

    fn used_window(&self) -> Option<Window> {
        self.run.push.is_none().then(|| used_window(self.spec, self.run.scheduled_at)).flatten()
    }

    fn window(&self) -> Option<Window> {
        Window::of(self.spec, self.run.scheduled_at)
    }

    fn window_of(&self, run: &Run) -> Option<Window> {
        run.window.or_else(|| Window::of(self.upstream?, run.scheduled_at))
    }

    /// How long after the end of a window the upstream runs it.
    fn lag(&self) -> Option<Duration> {
        let time = self.run.scheduled_at;
        let nearest = self.series.slots(..=time).next_back().or_else(|| self.series.slots(..).next())?;
        Some(nearest.scheduled_at - self.window_of(nearest)?.end)
    }

    /// The upstream's runs of later slots. Those that a wrong clock has recorded say nothing about the slots before them.
    fn slots_after(&self, time: OffsetDateTime) -> impl Iterator<Item = &Run> {
        self.series.slots_after(time).take_while(|run| run.scheduled_at <= self.now)
    }

    /// Looks for slots that the upstream has skipped.
    fn gaps(&self, times: Times) -> Option<Decision> {
        let mut previous = self.series.slots(..=times.after).next_back();
        let mut found = Vec::new();
        for next in self.slots_after(times.after) {
            found.extend(self.gap(previous, next, times));
            previous = Some(next);
            if next.scheduled_at >= times.until {
                break;
            }
        }
        // The last one, as earlier runs name those before it.
        worst(found.into_iter().rev())
    }

    fn gap(&self, previous: Option<&Run>, next: &Run, times: Times) -> Option<Decision> {
        let Before::Missed(last) = next.scheduling.before else { return None };
        let first = match previous {
            Some(previous) => Some(first_missed(previous, last)?),
            None => None,
        };
        // A run needs the upstream's last slot however long ago that was.
        let lacks_last_slot =
            next.scheduled_at > self.run.scheduled_at && times.until == self.run.scheduled_at;
        if first.is_some_and(|first| first > times.until) || (last <= times.after && !lacks_last_slot) {
            return None;
        }
        if self.makes_up_for_gap(previous, next) {
            return self.unsuccessful(next);
        }
        let to = (next.scheduled_at - Duration::SECOND).min(times.until);
        let last_slot = self.upstream.and_then(|spec| latest(spec, to)).unwrap_or(last);
        let from = (times.after + Duration::SECOND).min(last_slot);
        let from = previous.map_or(from, |previous| from.max(previous.scheduled_at + Duration::SECOND));
        Some(self.missing(from, to))
    }

    /// Whether the window of `next` reaches back over all that the run would have needed of the skipped slots.
    fn makes_up_for_gap(&self, previous: Option<&Run>, next: &Run) -> bool {
        let covered = previous.filter(|run| run.state == State::Success).and_then(|run| self.window_of(run));
        let needed_from = covered.map(|window| window.end).max(self.window().map(|window| window.start));
        self.window_of(next).zip(needed_from).is_some_and(|(window, from)| window.start <= from)
    }

    /// Looks for a slot that is due and follows the upstream's last record.
    fn unrecorded(&self) -> Option<Decision> {
        let time = self.run.scheduled_at;
        if self.slots_after(time).next().is_some() {
            return None;
        }
        let last = self.series.slots(..=time).next_back();
        let next = match self.upstream {
            Some(spec) => successor(spec, last),
            None => last?.next_slot,
        };
        let next = next.filter(|next| *next <= time)?;
        Some(if self.has_more_slots { self.wait() } else { self.missing(next, time) })
    }

    fn without_earlier_run(&self) -> Option<Decision> {
        let writes_window = |run| {
            self.window_of(run)
                .zip(self.window())
                .is_some_and(|(window, own)| is_mostly_within(own, own.end, None, window))
        };
        let may_have_expired = |first: &Run| {
            first.scheduling.before == Before::Run
                && self.series.len() >= KEPT_MIN
                && self.upstream.is_none_or(|spec| spec.job.schedule.start() <= self.run.scheduled_at)
        };
        match self.series.slots(..).next() {
            Some(first) if may_have_expired(first) => return None,
            Some(first) if writes_window(first) || self.makes_up_for_gap(None, first) => {
                return self.unsuccessful(first);
            }
            None if self.has_more_slots && self.series.range(..).all(|run| run.push.is_none()) => {
                return Some(self.wait());
            }
            Some(_) | None => {}
        }
        let reason = format!(
            "{} had never run by {}; if this job needs no such early run, move its start_date",
            self.name,
            written(self.run.scheduled_at)
        );
        Some(Decision::End(State::UpstreamFailed, reason))
    }

    fn unsuccessful(&self, run: &Run) -> Option<Decision> {
        let name = || match self.name.split_once('/') {
            Some((project, _)) => format!("{} of the project {project}", run.id),
            None => run.id.clone(),
        };
        match run.state_for(self.run) {
            State::Success => None,
            State::Waiting | State::Running => Some(Decision::Wait(format!("waits for {}", name()))),
            State::Failed | State::UpstreamFailed | State::Cancelled => {
                Some(Decision::End(State::UpstreamFailed, format!("{} has not succeeded", name())))
            }
        }
    }

    fn wait(&self) -> Decision {
        let paused = if self.is_paused { ", which is paused" } else { "" };
        Decision::Wait(format!("waits for a run of {}{paused}", self.name))
    }

    fn missing(&self, from: OffsetDateTime, to: OffsetDateTime) -> Decision {
        let command = replay_command(self.name, from, to);
        let reason =
            format!("{} has skipped slots, as it does without catch_up; {command} runs them", self.name);
        Decision::End(State::UpstreamFailed, reason)
    }
}

/// The first slot between a run and the slot `last` that has no run. None if replays have closed that gap.
fn first_missed(previous: &Run, last: OffsetDateTime) -> Option<OffsetDateTime> {
    if previous.scheduled_at >= last {
        return None;
    }
    let next = previous.next_slot.filter(|next| *next <= last);
    // After an edit, `next_slot` and `last` are of different schedules. The later one counts, which is that of a replay.
    next.or(previous.scheduling.interval.is_some().then_some(last))
}

/// An end, before a reason to wait.
fn worst(obstacles: impl Iterator<Item = Decision>) -> Option<Decision> {
    obstacles.min_by_key(|decision| matches!(decision, Decision::Wait(_)))
}

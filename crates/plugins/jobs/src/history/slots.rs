//! Which slots get runs, so that each window has one although schedules are edited and clocks jump.

use gossamer_jobs::job::Spec;
use time::{Duration, OffsetDateTime};

use super::windows::without;
use super::{History, Jobs, Series, replay_command, written};
use crate::record::{Before, Run, Scheduling, State, Window};

/// Slots of one job that are recorded ahead of their runs while it catches up.
const AHEAD_MAX: usize = 100;
/// The clocks of two owners may differ by this much without anybody being told.
const SKEW_MAX: Duration = Duration::MINUTE;
/// The jobs that a problem names.
const NAMED_MAX: usize = 10;

impl History {
    /// The first slot that has no run and will get one. It may lie ahead.
    pub(crate) fn next_slot(&self, spec: &Spec, now: OffsetDateTime) -> Option<OffsetDateTime> {
        let series = self.series(spec.job.name.as_str());
        let last = series.slots(..=now).next_back();
        // Records lie ahead if the clock is or was wrong. Which of the two is unknown, so they count, and only the slots
        // that they have skipped get runs.
        if let Some(early) = series.slots_after(now).next() {
            let skipped = latest_open(spec, last, now).filter(|slot| {
                matches!(early.scheduling.before, Before::Missed(missed) if *slot <= missed)
                    && !has_same_window(spec, early, *slot)
            });
            return skipped.or_else(|| successor(spec, series.slots(..).next_back()));
        }
        if spec.job.behavior.catch_up || self.makes_up_for_delay(spec, now) {
            successor(spec, last)
        } else {
            latest_open(spec, last, now)
        }
    }

    /// The next record that the schedule of a job calls for: the run of a slot that is due, or the withdrawal of one
    /// that was queued by another schedule.
    pub(crate) fn due(&self, spec: &Spec, now: OffsetDateTime) -> Option<Run> {
        let name = spec.job.name.as_str();
        let series = self.series(name);
        let last = series.slots(..).next_back().filter(|run| is_outdated(spec, run));
        let is_too_early =
            |run: &&Run| run.is_queued_by_schedule() && !is_within_dates(spec, run.scheduled_at);
        if let Some(outdated) = last.or_else(|| series.waiting().take(AHEAD_MAX).find(is_too_early)) {
            return Some(withdrawn(outdated, "the schedule was edited before it began", now));
        }
        if let Some(delayed) = self.delayed(spec, now) {
            return Some(delayed);
        }
        let ahead_max = if spec.job.behavior.catch_up { AHEAD_MAX } else { 1 };
        let mut ahead =
            series.slots(..=now).rev().take_while(|run| run.state == State::Waiting && run.is_live());
        if self.paused.contains(name) || ahead.nth(ahead_max - 1).is_some() {
            return None;
        }
        let slot = self.next_slot(spec, now).filter(|slot| *slot <= now)?;
        let mut run = of_slot(spec, series, slot, now);
        run.scheduling.interval = Some(spec.job.schedule.interval.to_string());
        run.scheduling.is_delayed = self.makes_up_for_delay(spec, now);
        Some(run)
    }

    /// The withdrawal of a queued slot whose job is no longer deployed. It is due again if the job comes back.
    pub(crate) fn undeployed(&self, jobs: &Jobs, now: OffsetDateTime) -> Option<Run> {
        let gone = self.jobs.iter().filter(|(name, _)| !jobs.contains_key(*name));
        let run =
            gone.filter_map(|(_, series)| series.slots(..).next_back()).find(|run| may_be_withdrawn(run))?;
        Some(withdrawn(run, "its job is no longer deployed", now))
    }

    /// Tells of the time that an edit of a job leaves between two windows, or puts into both.
    pub(crate) fn left_out(&self, old: &Spec, new: &Spec) -> Option<String> {
        let series = self.series(new.job.name.as_str());
        let last = series.slots(..).rfind(|run| !is_outdated(new, run))?;
        let window = last.window.or_else(|| Window::of(old, last.scheduled_at))?;
        // A run that has not begun gets its window from the new schedule.
        let lost = Window::of(new, last.scheduled_at)
            .filter(|_| last.state == State::Waiting && last.attempts == 0)
            .and_then(|shorter| {
                without(window, vec![shorter]).into_iter().find(|part| part.end <= shorter.start)
            });
        if let Some(lost) = lost.filter(|_| Window::of(old, last.scheduled_at) == Some(window)) {
            return Some(format!(
                "after this edit, the waiting run {} no longer has the time from {} to {}; `gossamer job replay` runs earlier slots",
                last.id,
                written(lost.start),
                written(lost.end)
            ));
        }
        let covered = window.end;
        let next_start = |spec| Some(Window::of(spec, successor(spec, Some(last))?)?.start);
        let start = next_start(new)?;
        if start < covered && next_start(old)? >= covered {
            let (from, to) = (written(start), written(covered));
            return Some(format!(
                "after this edit, the next window of {} repeats the time from {from} to {to}",
                last.job
            ));
        }
        (start > covered && next_start(old)? <= covered).then(|| {
            let advice = if is_within_dates(new, last.scheduled_at) {
                "`gossamer job replay` runs earlier slots"
            } else {
                "slots before start_date never run"
            };
            format!(
                "after this edit, no window of {} has the time from {} to {}; {advice}",
                last.job,
                written(covered),
                written(start)
            )
        })
    }

    /// Tells of the jobs with runs that have begun although their slots lie ahead.
    pub(crate) fn clock_problem(&self, jobs: &Jobs, now: OffsetDateTime) -> Option<String> {
        let early = |job: &String| {
            let mut ahead = self.series(job).slots_after(now.saturating_add(SKEW_MAX));
            ahead.rfind(|run| run.state != State::Waiting)
        };
        let early: Vec<_> = jobs.keys().filter_map(early).collect();
        let (first, others) = early.split_first()?;
        let until = early.iter().map(|run| run.scheduled_at).max()?;
        let problem = format!(
            "{} ran before its time, unless this machine's clock is behind. If the clock is right, {} runs such slots again when they are due",
            first.id,
            replay_command(&first.job, now, until)
        );
        let names: Vec<_> = others.iter().take(NAMED_MAX).map(|run| run.job.as_str()).collect();
        Some(match others.len() {
            0 => problem,
            1..=NAMED_MAX => format!("{problem}. Do the same for {}", names.join(", ")),
            count => {
                format!("{problem}. Do the same for {} and {} more", names.join(", "), count - NAMED_MAX)
            }
        })
    }
}

/// The slot that follows the run of a slot, or else the first.
pub(super) fn successor(spec: &Spec, last: Option<&Run>) -> Option<OffsetDateTime> {
    let next = slot_after(spec, last.map_or(OffsetDateTime::UNIX_EPOCH, |last| last.scheduled_at))?;
    if last.is_some_and(|last| has_same_window(spec, last, next)) {
        slot_after(spec, next)
    } else {
        Some(next)
    }
}

/// Of the slots after `last`, the latest that is due, or else the first.
fn latest_open(spec: &Spec, last: Option<&Run>, now: OffsetDateTime) -> Option<OffsetDateTime> {
    let next = successor(spec, last)?;
    if next > now { Some(next) } else { latest(spec, now).filter(|slot| is_within_dates(spec, *slot)) }
}

/// The last time at which the interval was due, whatever the job's dates.
pub(super) fn latest(spec: &Spec, time: OffsetDateTime) -> Option<OffsetDateTime> {
    spec.job.schedule.interval.latest(time.checked_to_utc()?).map(Into::into)
}

pub(super) fn is_within_dates(spec: &Spec, time: OffsetDateTime) -> bool {
    spec.has_schedule && spec.job.schedule.includes(time.to_utc())
}

pub(super) fn slot_after(spec: &Spec, time: OffsetDateTime) -> Option<OffsetDateTime> {
    let schedule = &spec.job.schedule;
    let before_start = schedule.start().checked_sub(Duration::SECOND)?;
    let next = schedule.interval.next(time.checked_to_utc()?.max(before_start))?.into();
    is_within_dates(spec, next).then_some(next)
}

/// False for an hourly job with a window of whole days, for example, which is meant to run each window again and again.
pub(super) fn has_own_window(spec: &Spec, slot: OffsetDateTime) -> bool {
    let next = spec.job.schedule.interval.next(slot.to_utc()).map(Into::into);
    let window = Window::of(spec, slot);
    [latest(spec, slot - Duration::SECOND), next]
        .into_iter()
        .flatten()
        .all(|other| Window::of(spec, other) != window)
}

/// Jobs that run many times a day mostly keep the default window, which is yesterday, and do not use it.
pub(super) fn used_window(spec: &Spec, time: OffsetDateTime) -> Option<Window> {
    let window = Window::of(spec, time)?;
    let is_yesterday = (23..=25).contains(&(window.end - window.start).whole_hours())
        && (Duration::ZERO..Duration::hours(25)).contains(&(time - window.end));
    (!is_yesterday || has_own_window(spec, time)).then_some(window)
}

/// Whether a run that an earlier schedule made has the window of this slot.
fn has_same_window(spec: &Spec, run: &Run, slot: OffsetDateTime) -> bool {
    let covered = run.window.filter(|_| run.attempts > 0).or_else(|| Window::of(spec, run.scheduled_at));
    // A run in the middle of its window has had only a part of it.
    covered.is_some_and(|covered| covered.end <= run.scheduled_at || slot < covered.end)
        && covered == Window::of(spec, slot)
        && has_own_window(spec, slot)
}

/// The run of a slot, or that which has had its window at another time.
pub(super) fn run_for<'a>(spec: &Spec, series: &'a Series, slot: OffsetDateTime) -> Option<&'a Run> {
    let neighbours = [series.slots(..slot).next_back(), series.slots_after(slot).next()];
    series
        .slot(slot)
        .or_else(|| neighbours.into_iter().flatten().find(|run| has_same_window(spec, run, slot)))
}

fn is_outdated(spec: &Spec, run: &Run) -> bool {
    (may_be_withdrawn(run) && is_of_other_interval(spec, run))
        || (run.is_queued_by_schedule() && !is_within_dates(spec, run.scheduled_at))
}

/// Without the run that follows skipped slots, turning on `catch_up` would bring them back.
fn may_be_withdrawn(run: &Run) -> bool {
    run.is_queued_by_schedule() && !matches!(run.scheduling.before, Before::Missed(_))
}

fn withdrawn(run: &Run, reason: &str, now: OffsetDateTime) -> Run {
    let mut withdrawn = run.clone().ended(State::Cancelled, Some(reason.to_owned()), now);
    withdrawn.scheduling.is_withdrawn = true;
    withdrawn
}

pub(super) fn is_of_other_interval(spec: &Spec, run: &Run) -> bool {
    run.scheduling
        .interval
        .as_ref()
        .is_some_and(|interval| *interval != spec.job.schedule.interval.to_string())
}

pub(super) fn of_slot(spec: &Spec, series: &Series, slot: OffsetDateTime, now: OffsetDateTime) -> Run {
    let last = series.slots(..slot).next_back();
    let before =
        match latest(spec, slot - Duration::SECOND).filter(|previous| is_within_dates(spec, *previous)) {
            None => Before::Nothing,
            Some(_) if successor(spec, last) == Some(slot) => Before::Run,
            Some(previous) => Before::Missed(previous),
        };
    let mut run = Run {
        next_slot: slot_after(spec, slot),
        scheduling: Scheduling { before, ..Scheduling::default() },
        ..Run::new(spec.job.name.as_str(), slot, None, now)
    };
    set_window(&mut run, spec);
    run
}

/// Again when the run starts, as its job may have been edited since.
pub(crate) fn set_window(run: &mut Run, spec: &Spec) {
    run.window = Window::of(spec, run.scheduled_at);
    run.scheduling.next_window = run.next_slot.and_then(|slot| Window::of(spec, slot));
    let previous = latest(spec, run.scheduled_at - Duration::SECOND).and_then(|slot| Window::of(spec, slot));
    run.scheduling.adjoins =
        previous.zip(run.window).is_some_and(|(previous, own)| own.start <= previous.end);
}

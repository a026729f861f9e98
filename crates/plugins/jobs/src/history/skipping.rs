//! A job without `catch_up` skips the slots that it has missed. Each has a row, and none is skipped for a replay.

use std::iter::successors;

use gossamer_jobs::job::Spec;
use time::OffsetDateTime;

use super::slots::{is_of_other_interval, slot_after, successor};
use super::{History, replay_command, written};
use crate::record::Run;

/// The rows for one gap. The last of them also stands for the rest.
const ROWS_MAX: usize = 100;

impl History {
    /// The waiting slot of a job, if it has to be marked as delayed, or no longer is.
    pub(super) fn delayed(&self, spec: &Spec, now: OffsetDateTime) -> Option<Run> {
        let name = spec.job.name.as_str();
        let last = self.series(name).slots(..=now).next_back()?;
        if spec.job.behavior.catch_up || !last.is_queued_by_schedule() {
            return None;
        }
        // A replay is not the cause if the job was a slot behind before it began.
        let may_delay = |run: &Run| !run.is_live() && run.started_at <= last.next_slot;
        let was_delayed = last.scheduling.is_delayed;
        let is_delayed = !self.paused.contains(name) && (was_delayed || self.begun().any(may_delay));
        (is_delayed != was_delayed).then(|| {
            let mut run = last.clone();
            run.scheduling.is_delayed = is_delayed;
            run
        })
    }

    /// Whether the job's next slot became due before a delayed one had ended.
    pub(super) fn makes_up_for_delay(&self, spec: &Spec, now: OffsetDateTime) -> bool {
        let mut slots = self.series(spec.job.name.as_str()).slots(..=now).rev();
        let Some(last) = slots.next().filter(|last| last.scheduling.is_delayed) else { return false };
        let Some(next) = successor(spec, Some(last)) else { return false };
        // A job whose own runs outlast its interval would never be on time again.
        let is_slow = |run: &Run| {
            let took = run.started_at.zip(run.ended_at).map(|(start, end)| end - start);
            run.scheduling.is_delayed && took > Some(next - last.scheduled_at)
        };
        let falls_behind = slots.take(3).filter(|run| is_slow(run)).count() == 3;
        last.ended_at.is_none_or(|end| next <= end) && !falls_behind
    }

    /// The rows that are missing for the slots between a job's last run and `due`, the run that is about to be recorded.
    /// If no run is due, they are for the slots that a job has missed before its `end_date`. The newest comes first, so
    /// that after a crash the row of the oldest proves that all are recorded.
    pub(crate) fn skipped(&self, spec: &Spec, due: Option<&Run>, now: OffsetDateTime) -> Vec<Run> {
        let name = spec.job.name.as_str();
        let series = self.series(name);
        let has_row = |slot| series.get((slot, 0)).is_some();
        let until = match due {
            Some(run) if run.is_slot() && series.slot(run.scheduled_at).is_none() => run.scheduled_at,
            None if spec.job.schedule.end_date.is_some() && self.next_slot(spec, now).is_none() => now,
            Some(_) | None => return Vec::new(),
        };
        let Some(last) = series.slots(..until).next_back() else { return Vec::new() };
        let first = successor(spec, Some(last));
        let first = first.filter(|first| due.is_some() || !has_row(*first));
        let mut slots = successors(first, |slot| slot_after(spec, *slot)).take_while(|slot| *slot < until);
        let listed: Vec<_> = slots.by_ref().take(ROWS_MAX).filter(|slot| !has_row(*slot)).collect();
        let mut has_more = slots.next().is_some();
        let row = |slot| {
            let cause =
                if is_of_other_interval(spec, last) { "had another schedule" } else { "could not run" };
            let mut reason = format!("the job has no catch_up, and {cause} until {}", written(now));
            if std::mem::take(&mut has_more) {
                let command = replay_command(name, slot, until - time::Duration::SECOND);
                reason.push_str(&format!(". The slots after this one were skipped too; {command} runs them"));
            }
            Run::new(name, slot, None, now).skipped(reason, now)
        };
        listed.into_iter().rev().map(row).collect()
    }

    /// How many slots are due and will get a run, up to `limit`.
    pub(crate) fn backlog(&self, spec: &Spec, now: OffsetDateTime, limit: usize) -> usize {
        if self.paused.contains(spec.job.name.as_str()) {
            return 0;
        }
        let slots = successors(self.next_slot(spec, now), |slot| slot_after(spec, *slot));
        slots.take_while(|slot| *slot <= now).take(limit).count()
    }
}

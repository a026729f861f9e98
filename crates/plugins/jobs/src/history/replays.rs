//! Which runs a replay queues, so that an edit of the schedule loses no window that has not succeeded.

use std::collections::BTreeMap;

use gossamer_jobs::job::Spec;
use time::{Duration, OffsetDateTime};

use super::slots::{of_slot, run_for, set_window, slot_after};
use super::windows::{overlap, without};
use super::{History, REPLAYED_MAX, written};
use crate::record::{Run, State, Window};

/// Why a replay is refused.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum TooMany {
    #[error("{0} has more than {REPLAYED_MAX} slots in that time; replay a shorter one")]
    Slots(String),
    #[error(
        "an edit has split the window of {id} among more than {REPLAYED_MAX} slots; first replay some of those from {} to {} with --from",
        written(times.0),
        written(times.1)
    )]
    Parts { id: String, times: (OffsetDateTime, OffsetDateTime) },
}

impl History {
    /// The slots of a job from one time to another as they are to be run again, after those that now have the rest of
    /// their unsuccessful windows.
    pub(crate) fn replay(
        &self,
        spec: &Spec,
        times: (OffsetDateTime, OffsetDateTime),
        now: OffsetDateTime,
    ) -> Result<Vec<Run>, TooMany> {
        let too_many = || TooMany::Slots(spec.job.name.as_str().to_owned());
        let asked = self.slots_again(spec, times, now).ok_or_else(too_many)?;
        let recorded = asked.iter().filter_map(|run| self.get(&run.job, run.key()));
        let mut rest = BTreeMap::new();
        for run in recorded.filter(|run| run.state != State::Success) {
            rest.extend(self.rest_of_window(spec, run, now)?.into_iter().map(|run| (run.key(), run)));
            if rest.len() > REPLAYED_MAX {
                return Err(too_many());
            }
        }
        for run in &asked {
            rest.remove(&run.key());
        }
        // The failures are replaced last, so that a command that fails halfway can be repeated.
        let is_failure =
            |run: &Run| self.get(&run.job, run.key()).is_some_and(|run| run.state != State::Success);
        let (failures, others): (Vec<_>, Vec<_>) =
            asked.into_iter().partition(|run| !rest.is_empty() && is_failure(run));
        Ok(rest.into_values().chain(others).chain(failures).collect())
    }

    /// A run as it is to be run again, after the slots that now have the rest of its window.
    pub(crate) fn replay_run(
        &self,
        spec: &Spec,
        run: &Run,
        now: OffsetDateTime,
    ) -> Result<Vec<Run>, TooMany> {
        let mut runs = self.rest_of_window(spec, run, now)?;
        // Jobs downstream judge it by the window that it will have.
        let mut again = run.replayed(now);
        set_window(&mut again, spec);
        runs.push(again);
        Ok(runs)
    }

    /// The runs that a job lacks before `until`, which was its start before an edit. None if there are too many.
    pub(crate) fn backfill(
        &self,
        spec: &Spec,
        until: OffsetDateTime,
        now: OffsetDateTime,
    ) -> Option<Vec<Run>> {
        let mut runs =
            self.slots_again(spec, (spec.job.schedule.start().into(), until - Duration::SECOND), now)?;
        runs.retain(|run| run.replays == 0);
        Some(runs)
    }

    /// None if there are too many.
    fn slots_again(
        &self,
        spec: &Spec,
        (from, to): (OffsetDateTime, OffsetDateTime),
        now: OffsetDateTime,
    ) -> Option<Vec<Run>> {
        let series = self.series(spec.job.name.as_str());
        let first = from.checked_sub(Duration::NANOSECOND).and_then(|before| slot_after(spec, before));
        let slots = std::iter::successors(first, |slot| slot_after(spec, *slot));
        // Later ones get their runs anyway, and a record among them would hide those before it.
        let pending = self.next_slot(spec, now);
        let slots =
            slots.take_while(|slot| *slot <= to.min(now) && pending.is_none_or(|pending| *slot < pending));
        let slots: Vec<_> = slots.take(REPLAYED_MAX + 1).collect();
        if slots.len() > REPLAYED_MAX {
            return None;
        }
        let again = |known: &Run| {
            known.state.has_ended().then(|| {
                let mut run = known.replayed(now);
                set_window(&mut run, spec);
                run
            })
        };
        let of_schedule = slots.into_iter().filter_map(|slot| match run_for(spec, series, slot) {
            Some(known) => again(known),
            None => Some(of_slot(spec, series, slot, now)),
        });
        // What has failed under an earlier schedule still holds back other jobs.
        let recorded = series.slots(from..).take_while(|run| run.scheduled_at <= to);
        let others = recorded.filter(|run| run.state != State::Success || run.scheduled_at > now);
        let all = of_schedule.chain(others.filter_map(again));
        Some(all.map(|run| (run.key(), run)).collect::<BTreeMap<_, _>>().into_values().collect())
    }

    /// The other slots that an edit has given parts of the window of `run`, unless a run has succeeded with these parts.
    fn rest_of_window(&self, spec: &Spec, run: &Run, now: OffsetDateTime) -> Result<Vec<Run>, TooMany> {
        let Some((old, new)) = run.window.zip(Window::of(spec, run.scheduled_at)) else {
            return Ok(Vec::new());
        };
        if !run.is_slot() || without(old, vec![new]).is_empty() {
            return Ok(Vec::new());
        }
        // An offset can put the slot of a part before the old window, or after the run.
        let times_of = |part: Window| {
            (
                part.start.saturating_add(run.scheduled_at - new.end),
                part.end.saturating_add(run.scheduled_at - new.start),
            )
        };
        let (series, (from, to), length) = (self.series(&run.job), times_of(old), old.end - old.start);
        let near = from.min(run.scheduled_at.saturating_sub(length))
            ..=to.max(run.scheduled_at.saturating_add(length));
        let succeeded = series.slots(near).filter(|other| other.key() != run.key()).flat_map(|other| {
            [other.window.filter(|_| other.state == State::Success), other.scheduling.succeeded_with]
        });
        let mut runs = BTreeMap::new();
        for part in without(old, succeeded.flatten().chain([new]).collect()) {
            let too_many = || TooMany::Parts { id: run.id.clone(), times: times_of(part) };
            // A slot may have succeeded with another window. One that has failed keeps its window for its own replay.
            let is_needed = |slot: &Run| {
                slot.window.is_some_and(|window| overlap(part, window))
                    && series
                        .slot(slot.scheduled_at)
                        .is_none_or(|known| known.state == State::Success && known.window.is_some())
            };
            let slots = self.slots_again(spec, times_of(part), now).ok_or_else(too_many)?;
            runs.extend(slots.into_iter().filter(is_needed).map(|slot| (slot.key(), slot)));
            if runs.len() > REPLAYED_MAX {
                return Err(too_many());
            }
        }
        runs.remove(&run.key());
        Ok(runs.into_values().collect())
    }
}

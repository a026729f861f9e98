//! Whether the windows of an upstream's runs cover that of a run, wherever their slots lie.

use time::{Duration, OffsetDateTime};

use super::super::slots::{is_of_other_interval, of_slot, slot_after, successor};
use super::super::windows::{is_mostly_within, overlap, without};
use super::super::{Decision, replay_command, written};
use super::{Dependency, worst};
use crate::record::{Before, Run, State, Window};

impl Dependency<'_> {
    pub(super) fn uncovered(&self) -> Option<Decision> {
        let own = self.used_window()?;
        let past = Window { end: own.end.min(self.run.scheduled_at), ..own };
        let writers = self.writers(own);
        let succeeded = writers.iter().flat_map(|(run, window)| {
            let earlier = run.scheduling.succeeded_with.filter(|earlier| earlier != window);
            [(run.state_for(self.run) == State::Success).then_some(*window), earlier]
        });
        let open = without(past, succeeded.flatten().collect());
        let pending: Vec<_> =
            writers.iter().filter(|(run, _)| !run.state.has_ended()).map(|(_, window)| *window).collect();
        // A failure counts only where no other run may yet make up for it.
        let unclaimed: Vec<_> = open.iter().flat_map(|open| without(*open, pending.clone())).collect();
        let unfinished = writers.iter().filter(|(run, window)| {
            let parts = if run.state.has_ended() { &unclaimed } else { &open };
            parts.iter().any(|part| overlap(*part, *window))
        });
        worst(unfinished.filter_map(|(run, _)| self.unsuccessful(run)))
            .or_else(|| open.iter().find_map(|hole| self.hole(*hole, &writers)))
            .or_else(|| self.unrecorded_writer(own, &open))
    }

    /// The upstream's runs from the last before a window on, with their windows.
    fn writers(&self, own: Window) -> Vec<(&Run, Window)> {
        let time = self.run.scheduled_at;
        let with_window = |run| Some((run, self.window_of(run)?));
        let mut writers = Vec::new();
        for (run, window) in self.series.slots(..=time).rev().filter_map(with_window) {
            writers.push((run, window));
            if window.end <= own.start {
                break;
            }
        }
        writers.reverse();
        for (run, window) in self.series.slots_after(time).filter_map(with_window) {
            let covered = writers.last().map(|(_, previous)| previous.end);
            if !is_mostly_within(own, time, covered, window) || !self.is_awaited(run.scheduled_at) {
                break;
            }
            writers.push((run, window));
        }
        writers
    }

    /// A run waits for later slots of the upstream only up to its own next one, or its job would fall behind for good.
    fn is_awaited(&self, slot: OffsetDateTime) -> bool {
        let next = if is_of_other_interval(self.spec, self.run) {
            successor(self.spec, Some(self.run))
        } else {
            None
        };
        let next = next
            .or_else(|| self.spec.job.schedule.interval.next(self.run.scheduled_at.to_utc()).map(Into::into));
        self.run.is_slot() && next.is_some_and(|next| slot < next)
    }

    /// Time between two windows of an upstream whose windows adjoin otherwise, as an edit can leave it.
    fn hole(&self, hole: Window, writers: &[(&Run, Window)]) -> Option<Decision> {
        let (previous, _) = writers.iter().rfind(|(_, window)| window.end <= hole.start)?;
        let coming = self.coming_after(previous);
        let next = self.slots_after(previous.scheduled_at).next().or(coming.as_ref())?;
        let window = next.window.filter(|window| window.start > hole.start)?;
        // An edit to a longer interval leaves out slots, too. A record expires only after many later ones.
        let intervals = [*previous, next].map(|run| run.scheduling.interval.as_ref());
        let is_edited = matches!(intervals, [Some(one), Some(other)] if one != other);
        let have_expired = self.series.range(previous.key()..).nth(super::KEPT_MIN).is_some()
            && next.scheduling.before == Before::Run
            && !is_edited
            && previous.next_slot.is_some_and(|slot| slot < next.scheduled_at);
        if !next.scheduling.adjoins || have_expired {
            return None;
        }
        let hole = Window { end: hole.end.min(window.start), ..hole };
        // A slot that the run would not wait for may have that time by now, after a further edit.
        let later = self
            .slots_after(self.run.scheduled_at)
            .filter(|run| !run.state.has_ended() || run.state == State::Success);
        let (later, windows): (Vec<_>, Vec<_>) =
            later.filter_map(|run| Some((run, run.window.filter(|window| overlap(hole, *window))?))).unzip();
        if without(hole, windows).is_empty() {
            return worst(later.into_iter().filter_map(|run| self.unsuccessful(run)));
        }
        let lag = next.scheduled_at - window.end;
        let (from, to) = self
            .slots_of(hole)
            .unwrap_or((hole.start.saturating_add(lag + Duration::SECOND), window.start.saturating_add(lag)));
        let advice = if to <= self.now || self.upstream.is_none() {
            format!("{} runs it", replay_command(self.name, from, to))
        } else {
            let earlier = (from <= self.now)
                .then(|| format!(", and {} the earlier ones", replay_command(self.name, from, to)));
            format!(
                "its slot at {} will run it{}. Replay this run after that",
                written(to),
                earlier.unwrap_or_default()
            )
        };
        let (start, end) = (written(hole.start), written(hole.end));
        let reason = format!("no window of {} has the time from {start} to {end}; {advice}", self.name);
        Some(Decision::End(State::UpstreamFailed, reason))
    }

    /// The first and the last slot that have a part of this time by the upstream's present schedule.
    fn slots_of(&self, time: Window) -> Option<(OffsetDateTime, OffsetDateTime)> {
        let spec = self.upstream?;
        let any = slot_after(spec, time.start)?;
        let lag = any - Window::of(spec, any)?.end;
        let first = slot_after(spec, time.start.saturating_add(lag))?;
        Some((first, slot_after(spec, time.end.saturating_add(lag - Duration::SECOND))?))
    }

    /// The run that the upstream will record next, if `run` is its last. Unknown for another project.
    fn coming_after(&self, run: &Run) -> Option<Run> {
        let is_last = self.has_more_slots && self.series.slots_after(run.scheduled_at).next().is_none();
        let spec = self.upstream.filter(|spec| is_last && spec.job.schedule.start() <= run.scheduled_at)?;
        Some(of_slot(spec, self.series, successor(spec, Some(run))?, self.now))
    }

    /// Waits for a slot that is yet to come, as that of a load at 05:00 is for a report at 03:00.
    fn unrecorded_writer(&self, own: Window, open: &[Window]) -> Option<Decision> {
        let last = self.series.slots(..).next_back().filter(|_| self.has_more_slots)?;
        let (slot, window) = match self.upstream {
            Some(spec) => {
                successor(spec, Some(last)).and_then(|slot| Some((slot, Window::of(spec, slot)?)))?
            }
            None => last.next_slot.zip(last.scheduling.next_window)?,
        };
        let covered = self.window_of(last).map(|previous| previous.end);
        let adds = is_mostly_within(own, self.run.scheduled_at, covered, window)
            && open.iter().any(|open| overlap(*open, window));
        (adds && self.is_awaited(slot)).then(|| self.wait())
    }
}

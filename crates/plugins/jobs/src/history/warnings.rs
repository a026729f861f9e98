//! What a deployment is told about schedules that do not fit those of their upstream jobs.

use std::iter::successors;

use gossamer_jobs::job::Spec;
use time::{Duration, OffsetDateTime};

use super::slots::{has_own_window, latest, slot_after, used_window};
use super::windows::{is_mostly_within, without};
use super::written;
use crate::record::Window;

/// The slots of a week are examined, within these bounds.
const EXAMINED_MIN: usize = 7;
const EXAMINED_MAX: usize = 7 * 24;
/// The upstream's slots that are examined for all of them together.
const WRITERS_MAX: usize = 2_000;

/// Tells of a job that is due before the upstream slot that writes its window.
pub(crate) fn late_upstream(spec: &Spec, upstream: &Spec, now: OffsetDateTime) -> Option<String> {
    examined(spec, now).find_map(|slot| late_for(spec, upstream, slot))
}

fn examined(spec: &Spec, now: OffsetDateTime) -> impl Iterator<Item = OffsetDateTime> {
    successors(slot_after(spec, now), |slot| slot_after(spec, *slot))
        .take(EXAMINED_MAX)
        .enumerate()
        .take_while(move |(number, slot)| *number < EXAMINED_MIN || *slot - now <= Duration::WEEK)
        .map(|(_, slot)| slot)
}

fn late_for(spec: &Spec, upstream: &Spec, slot: OffsetDateTime) -> Option<String> {
    let later = slot_after(upstream, slot).filter(|later| Some(*later) < slot_after(spec, slot))?;
    let own = Window::of(spec, slot).filter(|_| has_own_window(spec, slot))?;
    let covered = Window::of(upstream, latest(upstream, slot)?)?.end.max(own.start);
    let window = Window::of(upstream, later)?;
    (covered < window.end && is_mostly_within(own, slot, Some(covered), window)).then(|| {
        format!(
            "{} at {} will wait for {} at {}, which writes its window; schedule it later, or move its window back",
            spec.job.name, written(slot), upstream.job.name, written(later)
        )
    })
}

/// Tells of a job that runs although its upstream writes a part of its window too late, or never.
pub(crate) fn unwritten(spec: &Spec, upstream: &Spec, now: OffsetDateTime) -> Option<String> {
    let mut budget = WRITERS_MAX;
    for slot in examined(spec, now) {
        // A window that ends after its slot is meant to be incomplete.
        let own = used_window(spec, slot).filter(|own| own.end <= slot)?;
        let last_awaited = slot_after(spec, slot)? - Duration::SECOND;
        let windows = awaited_windows(upstream, own, slot, last_awaited, budget)?;
        budget -= windows.len();
        if let Some(part) = without(own, windows).first() {
            return Some(format!(
                "{} at {} will run although {} has not written the time from {} to {} of its window; compare their \
                 windows, intervals and time zones",
                spec.job.name,
                written(slot),
                upstream.job.name,
                written(part.start),
                written(part.end)
            ));
        }
    }
    None
}

/// The upstream's windows that a slot waits for. None if it uses no windows, or more than `budget`.
fn awaited_windows(
    upstream: &Spec,
    own: Window,
    slot: OffsetDateTime,
    last_awaited: OffsetDateTime,
    budget: usize,
) -> Option<Vec<Window>> {
    used_window(upstream, slot_after(upstream, slot)?).filter(|window| window.start < window.end)?;
    let later = successors(slot_after(upstream, slot), |time| slot_after(upstream, *time));
    let mut covered = Some(Window::of(upstream, latest(upstream, slot)?)?.end);
    let mut windows: Vec<_> = later
        .take(budget)
        .take_while(|time| *time <= last_awaited)
        .map_while(|time| Window::of(upstream, time))
        .take_while(|window| is_mostly_within(own, slot, covered.replace(window.end), *window))
        .collect();
    let earlier = successors(latest(upstream, slot), |time| latest(upstream, *time - Duration::SECOND));
    for time in earlier.take(budget - windows.len()) {
        let window = Window::of(upstream, time)?;
        windows.push(window);
        if window.start <= own.start {
            return Some(windows);
        }
    }
    None
}

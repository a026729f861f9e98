//! Arithmetic of windows.

use time::OffsetDateTime;

use crate::record::Window;

/// Whether what an upstream's window adds to the time before `covered` has all of `own`, or lies mostly before its end.
///
/// Only such a window is waited for. Else a report at 03:00 of the last 24 hours would always wait for the next day's
/// load at 02:00. What `own` has after `slot` does not count.
pub(super) fn is_mostly_within(
    own: Window,
    slot: OffsetDateTime,
    covered: Option<OffsetDateTime>,
    window: Window,
) -> bool {
    let start = covered.unwrap_or(own.start).max(window.start).max(own.start);
    let end = own.end.min(slot);
    let has_all = start == own.start && end == own.end;
    has_all || window.end <= end || window.end - end < end - start
}

pub(super) fn overlap(one: Window, other: Window) -> bool {
    one.start.max(other.start) < one.end.min(other.end)
}

/// The parts of a window that none of the others has.
pub(super) fn without(whole: Window, mut others: Vec<Window>) -> Vec<Window> {
    others.sort_by_key(|window| window.start);
    let mut parts = Vec::new();
    let mut start = whole.start;
    for other in others {
        parts.push(Window { start, end: other.start.min(whole.end) });
        start = start.max(other.end);
    }
    parts.push(Window { start, ..whole });
    parts.retain(|part| part.start < part.end);
    parts
}

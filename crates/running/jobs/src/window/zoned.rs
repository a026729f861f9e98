//! Windows in the zone of a schedule. They are computed in local time, so that those which adjoin on ordinary days also do
//! when the clock changes.

use time::{Duration, UtcDateTime};

use super::Period;
use crate::interval::Interval;

/// Applies `window`, which knows only UTC, in the zone of `interval`. `is_by_day` says that it truncates to days or more.
pub(crate) fn period(
    scheduled_at: UtcDateTime,
    interval: &Interval,
    is_by_day: bool,
    window: impl Fn(UtcDateTime) -> Option<Period>,
) -> Option<Period> {
    let Some(clock) = interval.window_clock() else { return window(scheduled_at) };
    if interval.is_hourly() && !is_by_day {
        // A repeated hour has runs of its own, so these windows are in elapsed time.
        let offset = Duration::seconds(clock.offset(scheduled_at.unix_timestamp()));
        let Period { start, end } = window(scheduled_at.checked_add(offset)?)?;
        return Some(Period { start: start.checked_sub(offset)?, end: end.checked_sub(offset)? });
    }
    let moment = |local: UtcDateTime| {
        let whole = UtcDateTime::from_unix_timestamp(clock.first(local.unix_timestamp())).ok()?;
        whole.replace_nanosecond(local.nanosecond()).ok()
    };
    let (first, last) = interval.local_times(scheduled_at)?;
    Some(Period { start: moment(window(first)?.start)?, end: moment(window(last)?.end)? })
}

//! Which runs count as failed, and which as overdue. Pure.

#[cfg(test)]
mod tests;

use time::{Duration, OffsetDateTime};

use crate::record::{Run, State};

/// How long a failure counts although later runs succeed: its window is still missing.
const FAILED_FOR: Duration = Duration::DAY;

/// A run that is queued later than this after its slot is a backfill, as in Optimus.
const BACKFILL_AFTER: Duration = Duration::hours(12);

/// The most time that a slot gets without an SLA.
const SLOT_WITHIN: Duration = Duration::DAY;

/// The time that a run for a push gets without an SLA.
const PUSH_WITHIN: Duration = Duration::HOUR;

type Sla = Option<std::time::Duration>;

/// Of one job.
#[derive(Debug, Default)]
pub(crate) struct Health<'a> {
    /// The newest run that does not wait.
    pub(crate) last: Option<&'a Run>,
    pub(crate) failed: usize,
    pub(crate) newest_failed: Option<&'a Run>,
    pub(crate) overdue: usize,
    pub(crate) oldest_overdue: Option<&'a Run>,
    pub(crate) stale: usize,
    pub(crate) oldest_stale: Option<&'a Run>,
}

impl<'a> Health<'a> {
    /// One pass over the job's runs, the oldest first, which allocates nothing.
    pub(crate) fn of(
        runs: impl Iterator<Item = &'a Run>,
        sla: Sla,
        is_paused: bool,
        now: OffsetDateTime,
    ) -> Self {
        let since = now.saturating_sub(FAILED_FOR);
        let is_recent = |run: &Run| run.ended_at.is_some_and(|ended| ended > since);
        let mut health = Self::default();
        let mut last_ended = None;
        for run in runs.filter(|run| !run.scheduling.is_withdrawn) {
            if run.state != State::Waiting {
                health.last = Some(run);
            }
            if run.state.has_ended() {
                last_ended = Some(run);
            } else if !is_paused && deadline(run, sla) < now {
                health.overdue += 1;
                health.oldest_overdue.get_or_insert(run);
            }
            if run.stale_after.is_some() {
                health.stale += 1;
                health.oldest_stale.get_or_insert(run);
            }
            if is_failure(run.state) && is_recent(run) {
                health.failed += 1;
                health.newest_failed = Some(run);
            }
        }
        // A monthly job is still broken after a day. A push may be one for which no replay can succeed.
        let lasting = last_ended.filter(|run| is_failure(run.state) && !is_recent(run) && run.is_slot());
        health.failed += usize::from(lasting.is_some());
        health.newest_failed = lasting.or(health.newest_failed);
        health
    }
}

pub(crate) fn is_failure(state: State) -> bool {
    matches!(state, State::Failed | State::UpstreamFailed)
}

/// When a run misses its SLA. For one that never could be on time, the duration counts from its start.
pub(crate) fn sla_deadline(run: &Run, sla: Sla) -> Option<OffsetDateTime> {
    let sla = Duration::try_from(sla?).ok()?;
    let is_backfill = !run.is_live() || run.is_on_demand || run.queued_at - run.scheduled_at > BACKFILL_AFTER;
    let from = if is_backfill { run.started_at? } else { run.scheduled_at };
    Some(from.saturating_add(sla))
}

/// When a run that has not ended is overdue.
fn deadline(run: &Run, sla: Sla) -> OffsetDateTime {
    let within = match (&run.push, run.next_slot) {
        // It waits for the rest of its sweep.
        (Some(_), _) if run.is_swept => SLOT_WITHIN,
        (Some(_), _) => PUSH_WITHIN,
        (None, Some(next)) => (next - run.scheduled_at).min(SLOT_WITHIN),
        (None, None) => SLOT_WITHIN,
    };
    sla_deadline(run, sla).unwrap_or_else(|| run.queued_at.saturating_add(within))
}

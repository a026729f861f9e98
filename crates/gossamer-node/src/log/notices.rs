//! Says what is missing from the log: in later lines, in metrics and to `gossamer doctor`.

use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use gossamer_wire::Finding;
use metrics::{counter, gauge};
use tracing::field::display;
use tracing::{Level, error, info, warn};

use super::queue::{Dropped, Queue};
use super::repeats::{LeftOut, Source};
use super::{AUDIT, Stream, limit, now};

/// The lines of this module are notices.
pub(super) const MODULE: &str = module_path!();

/// How often the repeats that were left out are summed up.
const SUMMARY_EVERY: Duration = Duration::from_secs(10);

/// A stream counts as stalled once a line has waited this long.
const STALLED_AFTER: Duration = Duration::from_secs(5);

/// Dropped audit records are a problem for this long. After that they are only part of a warning.
const AUDIT_ALARM: Duration = Duration::from_secs(60 * 60);

static REPORTED: Mutex<Reported> =
    Mutex::new(Reported { dropped: Dropped { ordinary: 0, audit: 0 }, last_summary: None });

/// What the notices have said so far.
struct Reported {
    dropped: Dropped,
    last_summary: Option<Instant>,
}

/// Logs what has gone missing, unless earlier notices still wait.
pub(super) fn upkeep() {
    meter();
    if Stream::Stderr.outlet().inspect(|queue| queue.notices == 0) {
        report(SUMMARY_EVERY);
    }
}

/// Logs what was dropped since the last call, and what was left out unless a summary is younger than `summary_age`.
pub(super) fn report(summary_age: Duration) {
    let mut reported = REPORTED.lock().unwrap_or_else(PoisonError::into_inner);
    let total = dropped();
    let before = std::mem::replace(&mut reported.dropped, total);
    if total.ordinary > before.ordinary {
        error!(
            lines = total.ordinary - before.ordinary,
            "Dropped lines that could not be written to the log"
        );
    }
    if total.audit > before.audit {
        let records = total.audit - before.audit;
        error!(target: AUDIT, records, "Dropped audit records that could not be written to the log");
    }
    if reported.last_summary.is_none_or(|last| last.elapsed() >= summary_age) {
        let left_out = limit::repeats().take_left_out(now());
        reported.last_summary = (!left_out.is_empty()).then(now);
        left_out.iter().for_each(sum_up);
    }
}

/// The summary passes the filters that the lines would have passed, as far as level and audit go.
fn sum_up(LeftOut { source, message, lines }: &LeftOut) {
    let Source { callsite: _, level, is_audit, status, principal, client } = source;
    let client = client.map(display);
    if *is_audit {
        info!(target: AUDIT, lines, like = message, status, principal, client, "Left out repeated lines");
    } else if *level == Level::ERROR {
        error!(lines, like = message, status, principal, client, "Left out repeated lines");
    } else {
        warn!(lines, like = message, status, principal, client, "Left out repeated lines");
    }
}

/// Brings the metrics up to date. It sets totals, because the recorder may be installed after the first drop.
pub(super) fn meter() {
    let Dropped { ordinary, audit } = dropped();
    counter!("gossamer_log_lines_dropped_total").absolute(ordinary);
    counter!("gossamer_log_audit_dropped_total").absolute(audit);
    let waiting = Stream::Stderr.outlet().inspect(|queue| queue.audit_records);
    gauge!("gossamer_log_audit_waiting").set(u32::try_from(waiting).unwrap_or(u32::MAX));
}

fn dropped() -> Dropped {
    let mut total = Dropped::default();
    for (_, outlet) in Stream::opened() {
        let Dropped { ordinary, audit } = outlet.inspect(|queue| queue.dropped);
        total.ordinary += ordinary;
        total.audit += audit;
    }
    total
}

/// What is wrong with the log of this process.
pub fn findings() -> Vec<Finding> {
    let of_streams =
        Stream::opened().map(|(stream, outlet)| outlet.inspect(|queue| examine(stream, queue, now())));
    of_streams.flatten().collect()
}

fn examine(stream: Stream, queue: &Queue, now: Instant) -> Vec<Finding> {
    let mut findings = Vec::new();
    let Dropped { ordinary, audit } = queue.dropped;
    let is_stalled = queue.waiting_since().is_some_and(|since| now - since >= STALLED_AFTER);
    let trouble = queue.failure.as_deref().or(is_stalled.then_some("its reader does not keep up"));
    // Standard output may never be written to again, so that its last failure says nothing about the present.
    if let Some(reason) = trouble.filter(|_| stream == Stream::Stderr) {
        let mut evidence = vec![format!("cannot write to {stream}: {reason}")];
        if queue.audit_records > 0 {
            evidence.push(format!("{} audit records wait in memory", queue.audit_records));
        }
        let advice =
            "Free the log's disk, or restart what reads it. Restarting this process loses what waits.";
        // Fault `log-unwritable`: A node cannot write its log.
        findings.push(Finding::new("log-unwritable", evidence, advice));
    }
    if ordinary + audit > 0 {
        let is_alarming = queue.last_audit_drop.is_some_and(|last| now - last < AUDIT_ALARM);
        // Fault `audit-dropped`: A core has dropped audit records within the last hour.
        // Warning `log-dropped`: A node has dropped lines of its log since it started.
        let cause = if is_alarming { "audit-dropped" } else { "log-dropped" };
        let evidence = format!(
            "{stream} lacks {audit} audit records and {ordinary} other lines since the process started"
        );
        let advice =
            "See that the log has room and is read. `gossamer events list` has the changes of repositories.";
        findings.push(Finding::new(cause, vec![evidence], advice));
    }
    findings
}

#[cfg(test)]
mod tests {
    use std::io;

    use super::*;
    use crate::log::queue::Kind;

    #[test]
    fn doctor_hears_of_a_stall_while_it_lasts_and_of_lost_audit_records_for_an_hour() {
        let began = now();
        let causes = |queue: &Queue, later: Duration| {
            let findings = examine(Stream::Stderr, queue, began + later);
            findings.iter().map(Finding::cause).collect::<Vec<_>>().join(" ")
        };
        let mut queue = Queue::default();
        queue.push(Kind::Audit, b"lost\n", began);
        assert_eq!(causes(&queue, Duration::ZERO), "");
        assert_eq!(causes(&queue, STALLED_AFTER), "log-unwritable");
        let line = queue.begin().unwrap();
        queue.end(line, Err(io::ErrorKind::BrokenPipe.into()), began);
        assert_eq!(causes(&queue, Duration::ZERO), "log-unwritable audit-dropped");
        queue.push(Kind::Ordinary, b"written\n", began);
        let line = queue.begin().unwrap();
        queue.end(line, Ok(()), began);
        assert_eq!(causes(&queue, STALLED_AFTER), "audit-dropped");
        assert_eq!(causes(&queue, AUDIT_ALARM), "log-dropped");
    }
}

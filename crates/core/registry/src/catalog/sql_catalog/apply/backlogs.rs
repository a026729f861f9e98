//! Keeps the backlogs of plugin instances beside their receipts. Reports and receipts arrive in any order.

use gossamer_events::backlog::{BacklogReport, LaneStarts, Range};
use gossamer_events::{Owner, Sequence, SubscriberName};

use crate::catalog::column::signed;
use crate::catalog::sql::{self, Connection, params};

/// Does nothing if a report has covered this receipt already.
pub(super) fn widen(
    connection: &Connection,
    (subscriber, instance): (&SubscriberName, Owner),
    receipt: u64,
    Range { first, last }: Range,
) -> sql::Result<()> {
    let sql = "UPDATE receipts SET first = CASE WHEN first < ?4 THEN first ELSE ?4 END,
            last = CASE WHEN last > ?5 THEN last ELSE ?5 END, rest = CASE WHEN rest > ?4 THEN ?4 ELSE rest END
        WHERE subscriber = ?1 AND instance = ?2 AND (reported IS NULL OR reported < ?3)";
    let [receipt, first, last] = [receipt, first.get(), last.get()].map(signed);
    connection
        .prepare_cached(sql)?
        .execute(params![subscriber.as_str(), instance.to_string(), receipt, first, last])
        .map(drop)
}

/// Keeps the range if the instance has stored another batch since the report.
pub(super) fn replace(
    connection: &Connection,
    subscriber: &SubscriberName,
    report: &BacklogReport,
    starts: Option<&LaneStarts>,
) -> sql::Result<()> {
    let sql = "UPDATE receipts SET first = CASE WHEN receipt = ?3 THEN ?4 ELSE first END,
            last = CASE WHEN receipt = ?3 THEN ?5 ELSE last END,
            lanes = CASE WHEN receipt = ?3 THEN ?6 ELSE lanes END,
            rest = CASE WHEN receipt = ?3 THEN ?7 ELSE rest END,
            covered = CASE WHEN receipt = ?3 THEN receipt ELSE covered END,
            stranded = CASE WHEN receipt = ?3 AND (?8 = receipt OR ?4 > stranded) THEN NULL ELSE stranded END,
            succeeded = CASE WHEN receipt = ?8 THEN receipt ELSE succeeded END,
            reported = CASE WHEN receipt = ?3 THEN receipt ELSE coalesce(reported, 0) END
        WHERE subscriber = ?1 AND instance = ?2";
    let (first, last) =
        report.range.map(|range| (signed(range.first.get()), signed(range.last.get()))).unzip();
    let (instance, receipt) = (report.instance.to_string(), signed(report.receipt));
    let lanes = starts.and_then(|starts| serde_json::to_string(&starts.oldest).ok());
    let rest = starts.map(|starts| signed(starts.rest.get()));
    // Without a backlog, the instance can only leave batches whose receipt never came. No cursor has passed those.
    let succeeded = report.range.is_none().then_some(receipt);
    connection
        .prepare_cached(sql)?
        .execute(params![subscriber.as_str(), instance, receipt, first, last, lanes, rest, succeeded])
        .map(drop)
}

/// Keeps a backlog that is `stranded`: 0.2.0 and earlier have moved repositories without their events. Only the instance
/// has those, so it must handle them when it returns, and `doctor` names them until then.
pub(super) fn clear(
    connection: &Connection,
    (subscriber, instance): (&SubscriberName, Owner),
    Range { first, last }: Range,
    first_of_others: Option<Sequence>,
) -> sql::Result<()> {
    let sql = "UPDATE receipts SET first = NULL, last = NULL, lanes = NULL, rest = NULL, succeeded = covered
        WHERE subscriber = ?1 AND instance = ?2 AND first >= ?3 AND last <= ?4
            AND (stranded IS NULL OR stranded < ?5)";
    let first_of_others = first_of_others.map_or(i64::MAX, |first| signed(first.get()));
    let [first, last] = [first.get(), last.get()].map(signed);
    connection
        .prepare_cached(sql)?
        .execute(params![subscriber.as_str(), instance.to_string(), first, last, first_of_others])
        .map(drop)
}

pub(super) fn shorten(
    connection: &Connection,
    subscriber: &SubscriberName,
    replayed: Range,
) -> sql::Result<()> {
    let sql = "UPDATE receipts SET first = CASE WHEN last >= ?3 THEN ?3 END, last = CASE WHEN last >= ?3 THEN last END
        WHERE subscriber = ?1 AND first >= ?2 AND first < ?3";
    let [first, next] = [replayed.first.get(), replayed.last.next().get()].map(signed);
    connection.prepare_cached(sql)?.execute(params![subscriber.as_str(), first, next]).map(drop)
}

//! Reads timelines, and receipts with their backlogs.

use gossamer_events::backlog::{Backlog, LaneStarts, Range};
use gossamer_events::{EventId, History, LogId, Owner, Sequence, SubscriberName, TimelineId};

use crate::catalog::column::{invalid, limit, parsed, signed, unsigned};
use crate::catalog::sql::{self, Connection, Optional, Row, params};

pub(in crate::catalog::sql_catalog) fn timeline(
    connection: &Connection,
    log: LogId,
    sequence: Sequence,
) -> sql::Result<TimelineId> {
    let sql = "SELECT id FROM timelines WHERE first <= ?1 ORDER BY first DESC LIMIT 1";
    let found = connection.query_row(sql, [signed(sequence.get())], |row| parsed(row, "id")).optional()?;
    Ok(found.unwrap_or(TimelineId::first_of(log)))
}

pub(in crate::catalog::sql_catalog) fn history(connection: &Connection, log: LogId) -> sql::Result<History> {
    // The head is read first, so that it is not in a timeline that begins between the two reads.
    let head = super::newest(connection)?;
    let beginnings = connection
        .prepare_cached("SELECT id, first FROM timelines ORDER BY first")?
        .query_map(params![], |row| {
            Ok(EventId::new(parsed(row, "id")?, Sequence::new(unsigned(row, "first")?)))
        })?
        .collect::<sql::Result<Vec<_>>>()?;
    Ok(History::of_log(log, &beginnings, head))
}

pub(in crate::catalog::sql_catalog) fn receipt(
    connection: &Connection,
    subscriber: &SubscriberName,
    instance: Owner,
) -> sql::Result<u64> {
    let sql = "SELECT receipt FROM receipts WHERE subscriber = ?1 AND instance = ?2";
    let found = connection
        .query_row(sql, params![subscriber.as_str(), instance.to_string()], |row| unsigned(row, "receipt"));
    Ok(found.optional()?.unwrap_or_default())
}

pub(in crate::catalog::sql_catalog) fn has_reported_no_backlog(
    connection: &Connection,
    subscriber: &SubscriberName,
    instance: Owner,
) -> sql::Result<bool> {
    let sql = "SELECT 1 FROM receipts
        WHERE subscriber = ?1 AND instance = ?2 AND reported = receipt AND first IS NULL";
    let instance = instance.to_string();
    connection.prepare_cached(sql)?.exists(params![subscriber.as_str(), instance])
}

pub(in crate::catalog::sql_catalog) fn backlogs(
    connection: &Connection,
    rows: usize,
) -> sql::Result<Vec<Backlog>> {
    let sql = "SELECT subscriber, instance, first, last FROM receipts
        WHERE first IS NOT NULL AND reported IS NOT NULL ORDER BY first LIMIT ?1";
    let backlog = |row: &Row<'_>| {
        let instance: String = row.get("instance")?;
        Ok(Backlog {
            subscriber: parsed(row, "subscriber")?,
            instance: Owner::parse(&instance).ok_or_else(|| invalid("not the ID of a node".into()))?,
            range: Range {
                first: Sequence::new(unsigned(row, "first")?),
                last: Sequence::new(unsigned(row, "last")?),
            },
        })
    };
    connection.prepare_cached(sql)?.query_map([limit(rows)], backlog)?.collect()
}

/// A list that cannot be read counts as unknown, so that the whole backlog is in doubt.
pub(in crate::catalog::sql_catalog) fn lane_starts(
    connection: &Connection,
    subscriber: &SubscriberName,
    instance: Owner,
) -> sql::Result<Option<LaneStarts>> {
    let sql = "SELECT lanes, rest FROM receipts
        WHERE subscriber = ?1 AND instance = ?2 AND covered = receipt AND lanes IS NOT NULL AND rest IS NOT NULL";
    let starts = |row: &Row<'_>| {
        let rest = Sequence::new(unsigned(row, "rest")?);
        let oldest = serde_json::from_str(&row.get::<String>("lanes")?).ok();
        Ok(oldest.map(|oldest| LaneStarts { oldest, rest }))
    };
    let instance = instance.to_string();
    let found = connection
        .prepare_cached(sql)?
        .query_row([subscriber.as_str(), instance.as_str()], starts)
        .optional()?;
    Ok(found.flatten())
}

pub(in crate::catalog::sql_catalog) fn is_succeeded(
    connection: &Connection,
    subscriber: &SubscriberName,
    instance: Owner,
) -> sql::Result<bool> {
    let sql = "SELECT 1 FROM receipts WHERE subscriber = ?1 AND instance = ?2 AND succeeded = receipt";
    let instance = instance.to_string();
    connection.prepare_cached(sql)?.exists(params![subscriber.as_str(), instance])
}

//! Reads timelines and receipts.

use gossamer_events::{EventId, History, LogId, Owner, Sequence, SubscriberName, TimelineId};

use crate::catalog::column::{parsed, signed, unsigned};
use crate::catalog::sql::{self, Connection, Optional, params};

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

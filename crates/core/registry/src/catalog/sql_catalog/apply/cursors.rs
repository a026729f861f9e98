//! How far each subscriber has come in the log.

use gossamer_events::{Lane, Sequence, SubscriberName};

use crate::catalog::column::signed;
use crate::catalog::sql::{self, Connection, params};

pub(super) fn commit_cursor(connection: &Connection, lane: &Lane, cursor: Sequence) -> sql::Result<()> {
    let sql = "INSERT INTO lane_cursors (plugin, repository, sequence) VALUES (?1, ?2, ?3)
        ON CONFLICT (plugin, repository) DO UPDATE SET sequence = excluded.sequence
        WHERE excluded.sequence > lane_cursors.sequence";
    let subscriber = lane.subscriber.as_str();
    let repository = lane.repository.as_str();
    connection.prepare_cached(sql)?.execute(params![subscriber, repository, signed(cursor.get())]).map(drop)
}

pub(super) fn commit_low(
    connection: &Connection,
    subscriber: &SubscriberName,
    low: Sequence,
) -> sql::Result<()> {
    let sql = "INSERT INTO low_water_marks (plugin, sequence) VALUES (?1, ?2)
        ON CONFLICT (plugin) DO UPDATE SET sequence = excluded.sequence
        WHERE excluded.sequence > low_water_marks.sequence";
    connection.prepare_cached(sql)?.execute(params![subscriber.as_str(), signed(low.get())])?;
    let sql = "DELETE FROM lane_cursors WHERE plugin = ?1
        AND sequence <= (SELECT sequence FROM low_water_marks WHERE plugin = ?1)";
    connection.prepare_cached(sql)?.execute([subscriber.as_str()]).map(drop)
}

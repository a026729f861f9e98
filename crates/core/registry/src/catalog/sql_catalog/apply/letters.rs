//! Letters, which are events outside the regular order, and the backfills that create many of them.

use gossamer_events::{Backfill, DeadLetter, Lane, LetterCause, Sequence, SubscriberName};
use time::OffsetDateTime;

use super::cursors::commit_cursor;
use crate::catalog::LettersFilter;
use crate::catalog::column::{microseconds, signed};
use crate::catalog::sql::{self, Connection, Optional, ValueRef, params};

/// The conditions of a filter on `letters`; see [`parameters`].
const MATCHING: &str = "(?1 IS NULL OR subscriber = ?1) AND (?2 IS NULL OR repository = ?2)
    AND (?3 IS NULL OR sequence = ?3) AND state = 'parked'";

/// Moves the lane's cursor to the event only if that was delivered in turn. An event delivered out of turn already
/// has a letter, and one given up by its handler may have had one: earlier events of the lane may still be
/// undelivered.
pub(super) fn park(connection: &Connection, letter: &DeadLetter) -> sql::Result<()> {
    let was_in_turn = letter.cause != LetterCause::Handler && !exists(connection, letter)?;
    put(
        connection,
        letter,
        "ON CONFLICT (subscriber, sequence) DO UPDATE SET state = excluded.state, cause = excluded.cause,
        attempts = excluded.attempts, reason = excluded.reason, since = excluded.since",
    )?;
    if was_in_turn { commit_cursor(connection, &letter.lane, letter.sequence) } else { Ok(()) }
}

fn exists(connection: &Connection, letter: &DeadLetter) -> sql::Result<bool> {
    let DeadLetter { lane, sequence, .. } = letter;
    let found = connection
        .prepare_cached("SELECT sequence FROM letters WHERE subscriber = ?1 AND sequence = ?2")?
        .query_row(params![lane.subscriber.as_str(), signed(sequence.get())], |_| Ok(()))
        .optional()?;
    Ok(found.is_some())
}

/// A parked letter stays: the handler gave the event up after it was delivered.
pub(super) fn settle(connection: &Connection, lane: &Lane, sequence: Sequence) -> sql::Result<()> {
    connection
        .prepare_cached("DELETE FROM letters WHERE subscriber = ?1 AND sequence = ?2 AND state = 'due'")?
        .execute(params![lane.subscriber.as_str(), signed(sequence.get())])
        .map(drop)
}

pub(super) fn redrive(
    connection: &Connection,
    filter: &LettersFilter,
    at: OffsetDateTime,
) -> sql::Result<usize> {
    let [subscriber, repository, sequence] = parameters(filter);
    // To its inbox, an event that its handler gave up is handled: the plugin must be able to see that it is delivered
    // again.
    let sql = format!(
        "UPDATE letters SET state = 'due', since = ?4,
            cause = CASE WHEN cause IN ('delivery', 'backfill') THEN cause ELSE 'replay' END
        WHERE {MATCHING}"
    );
    connection.prepare_cached(&sql)?.execute(params![subscriber, repository, sequence, microseconds(at)])
}

pub(super) fn discard(connection: &Connection, filter: &LettersFilter) -> sql::Result<usize> {
    let sql = format!("DELETE FROM letters WHERE {MATCHING}");
    connection.prepare_cached(&sql)?.execute(parameters(filter))
}

/// Letters that are already due are left unchanged. A change of owner does not undo that an event was given up.
pub(super) fn make_due(connection: &Connection, letters: &[DeadLetter]) -> sql::Result<usize> {
    let mut rows = 0;
    for letter in letters {
        rows += put(
            connection,
            letter,
            "ON CONFLICT (subscriber, sequence) DO UPDATE SET state = excluded.state, cause = excluded.cause,
            since = excluded.since WHERE letters.state = 'parked' AND excluded.cause <> 'handed-back'",
        )?;
    }
    Ok(rows)
}

fn put(connection: &Connection, letter: &DeadLetter, conflict: &str) -> sql::Result<usize> {
    let DeadLetter { lane, sequence, state, cause, attempts, reason, since } = letter;
    let sql = format!(
        "INSERT INTO letters (subscriber, sequence, repository, state, cause, attempts, reason, since)
        VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8) {conflict}"
    );
    connection.prepare_cached(&sql)?.execute(params![
        lane.subscriber.as_str(),
        signed(sequence.get()),
        lane.repository.as_str(),
        state.as_str(),
        cause.as_str(),
        attempts,
        reason,
        microseconds(*since),
    ])
}

/// An operator's filter only selects parked letters.
fn parameters(filter: &LettersFilter) -> [ValueRef<'_>; 3] {
    let LettersFilter { subscriber, repository, sequence, parked: _, after: _ } = filter;
    [
        subscriber.as_ref().map_or(ValueRef::Null, |name| ValueRef::Text(name.as_str())),
        repository.as_ref().map_or(ValueRef::Null, |name| ValueRef::Text(name.as_str())),
        sequence.map_or(ValueRef::Null, |sequence| ValueRef::Integer(signed(sequence.get()))),
    ]
}

pub(super) fn begin_backfill(connection: &Connection, subscriber: &SubscriberName) -> sql::Result<()> {
    let sql = "INSERT INTO low_water_marks (plugin, sequence) SELECT ?1, head FROM log WHERE NOT EXISTS
        (SELECT 1 FROM low_water_marks WHERE plugin = ?1) AND NOT EXISTS
        (SELECT 1 FROM lane_cursors WHERE plugin = ?1)";
    let is_new = connection.prepare_cached(sql)?.execute([subscriber.as_str()])? > 0;
    if is_new {
        let sql = "INSERT INTO backfills (subscriber, through) SELECT ?1, head FROM log";
        connection.prepare_cached(sql)?.execute([subscriber.as_str()])?;
    }
    Ok(())
}

pub(super) fn advance_backfill(
    connection: &Connection,
    subscriber: &SubscriberName,
    reached: Option<&Backfill>,
) -> sql::Result<()> {
    let Some(Backfill { through: _, reached: Some((repository, sequence)) }) = reached else {
        let sql = "DELETE FROM backfills WHERE subscriber = ?1";
        return connection.prepare_cached(sql)?.execute([subscriber.as_str()]).map(drop);
    };
    connection
        .prepare_cached("UPDATE backfills SET repository = ?2, sequence = ?3 WHERE subscriber = ?1")?
        .execute(params![subscriber.as_str(), repository.as_str(), signed(sequence.get())])
        .map(drop)
}

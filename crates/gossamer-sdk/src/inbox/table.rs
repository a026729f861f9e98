//! The inbox's table of events, and every statement on it.

use bytes::Bytes;
use gossamer_events::backlog::{Attempted, CRASHED, LANE_STARTS_MAX, LaneStart, LaneStarts, Range};
use gossamer_events::{LogId, Position, Sequence, owner_key};
use gossamer_oci::{Digest, RepositoryName};
use rusqlite::{Connection, OptionalExtension, params};

use super::failed::Failed;
use super::{migrations, owned, recovery};

/// A handled event keeps its row, without the bytes, until this many more events have been handled, so that a second
/// delivery is recognised. Counted in the order of handling, because a repository may lag far behind the end of the
/// log. A redriven event that is older is handled again.
pub(super) const REMEMBERED_MAX: i64 = 65_536;

/// A group of events ends with the one that makes it this large.
const GROUP_BYTES: usize = 256 << 10;

/// An unhandled event, as received.
#[derive(Clone, Debug)]
pub(super) struct Pending {
    pub(super) position: Position,
    pub(super) encoded: Bytes,
    /// The fences under which this instance owns the repository, for the handler's writes.
    pub(super) fences: String,
    /// Its effect was committed when it was handled before.
    pub(super) is_rerun: bool,
    pub(super) failed: Failed,
    /// Its repository had no later event when it was read.
    pub(super) is_last: bool,
}

/// What storing an event changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stored {
    /// One more event is pending.
    New,
    /// This event replaced a pending one.
    Replaced,
    /// It was stored already, pending or handled.
    Known,
}

/// The outcome of an event that is no longer pending.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    Handled,
    /// It had no effect and is a dead letter on the core.
    GivenUp,
}

/// Runs inside a transaction.
pub(super) fn create(connection: &Connection) -> rusqlite::Result<()> {
    migrations::SCHEMA.migrate(connection)?;
    recovery::SCHEMA.migrate(connection)?;
    // The last run had no confirmation that the log keeps them.
    connection.execute_batch("UPDATE inbox_events SET handed_back = 0 WHERE handed_back = 1")?;
    owned::create(connection)
}

/// Stores an event, unless it is stored already.
///
/// A different event at a known position replaces the old one: the log was restored or recreated.
pub(super) fn insert(
    connection: &Connection,
    position: Position,
    repository: &RepositoryName,
    fingerprint: &Digest,
    encoded: &Bytes,
) -> rusqlite::Result<Stored> {
    let select = "SELECT fingerprint, event IS NOT NULL, rerun FROM inbox_events
        WHERE log = ?1 AND sequence = ?2";
    let read = |row: &rusqlite::Row<'_>| {
        Ok((row.get::<_, String>(0)?, row.get::<_, bool>(1)?, row.get::<_, bool>(2)?))
    };
    let known = connection.prepare_cached(select)?.query_row(key(position), read).optional()?;
    let fingerprint = fingerprint.to_string();
    let stored = match known {
        Some((_, false, true)) => {
            let rerun = "UPDATE inbox_events SET event = ?3, fingerprint = ?4, handled = NULL
                WHERE log = ?1 AND sequence = ?2";
            let (log, sequence) = key(position);
            connection.prepare_cached(rerun)?.execute(params![
                log,
                sequence,
                encoded.as_ref(),
                fingerprint
            ])?;
            return Ok(Stored::New);
        }
        Some((known, ..)) if known == fingerprint => return Ok(Stored::Known),
        Some((_, true, _)) => Stored::Replaced,
        Some((_, false, _)) | None => Stored::New,
    };
    let upsert = "INSERT OR REPLACE INTO inbox_events (log, sequence, repository, fingerprint, event, key)
        VALUES (?1, ?2, ?3, ?4, ?5, ?6)";
    let (log, sequence) = key(position);
    let holding = owner_key(repository);
    let row = params![log, sequence, repository.as_str(), fingerprint, encoded.as_ref(), holding];
    connection.prepare_cached(upsert)?.execute(row)?;
    Ok(stored)
}

pub(super) fn count_pending(connection: &Connection) -> rusqlite::Result<u64> {
    let count = "SELECT count(*) FROM inbox_events WHERE event IS NOT NULL AND handed_back = 0";
    let pending: i64 = connection.query_row(count, [], |row| row.get(0))?;
    Ok(pending.unsigned_abs())
}

/// Repositories with pending events, longest waiting first.
pub(super) fn waiting(connection: &Connection) -> rusqlite::Result<Vec<RepositoryName>> {
    let select = "SELECT repository FROM inbox_events WHERE event IS NOT NULL AND handed_back = 0
        GROUP BY repository ORDER BY min(sequence)";
    let mut statement = connection.prepare(select)?;
    let names = statement.query_map([], |row| row.get::<_, String>(0))?;
    let parsed = names.map(|name| name?.parse().map_err(|error| mistyped(Box::new(error))));
    parsed.collect()
}

/// The next events of a repository, at most `limit`. Events of one log come in their order. There is no order between logs; any fixed
/// choice will do.
pub(super) fn next(
    connection: &Connection,
    repository: &RepositoryName,
    limit: usize,
) -> rusqlite::Result<Vec<Pending>> {
    let select = "SELECT log, sequence, event, rerun, attempts, crashes, reason FROM inbox_events
        WHERE repository = ?1 AND event IS NOT NULL AND handed_back = 0 ORDER BY sequence, log";
    let fences = owned::last_fences(connection, owner_key(repository))?;
    let read = |row: &rusqlite::Row<'_>| -> rusqlite::Result<Pending> {
        let log: LogId = row.get::<_, String>(0)?.parse().map_err(|error| mistyped(Box::new(error)))?;
        let sequence = sequence(row.get(1)?);
        let (position, encoded) = (Position { log, sequence }, row.get::<_, Vec<u8>>(2)?.into());
        Ok(Pending {
            position,
            encoded,
            fences: fences.clone(),
            is_rerun: row.get(3)?,
            failed: read_failed(row)?,
            is_last: false,
        })
    };
    let mut statement = connection.prepare_cached(select)?;
    let mut rows = statement.query([repository.as_str()])?;
    let mut group = Vec::new();
    let mut bytes = 0;
    while let Some(row) = rows.next()? {
        if group.len() >= limit || bytes >= GROUP_BYTES {
            return Ok(group);
        }
        let pending = read(row)?;
        bytes += pending.encoded.len();
        group.push(pending);
    }
    if let Some(last) = group.last_mut() {
        last.is_last = true;
    }
    Ok(group)
}

pub(super) fn failed(connection: &Connection, position: Position) -> rusqlite::Result<Failed> {
    let select = "SELECT attempts, crashes, reason FROM inbox_events WHERE log = ?1 AND sequence = ?2";
    connection.query_row(select, key(position), read_failed).optional().map(Option::unwrap_or_default)
}

fn read_failed(row: &rusqlite::Row<'_>) -> rusqlite::Result<Failed> {
    Ok(Failed { attempts: row.get("attempts")?, crashes: row.get("crashes")?, reason: row.get("reason")? })
}

/// Never lowers the attempts: a delivery that is repeated has those of the former owner.
pub(super) fn note_failed(
    connection: &Connection,
    position: Position,
    failed: &Failed,
) -> rusqlite::Result<()> {
    let note = "UPDATE inbox_events SET attempts = ?3, crashes = ?4, reason = substr(?5, 1, 1024)
        WHERE log = ?1 AND sequence = ?2 AND event IS NOT NULL AND attempts <= ?3";
    let (log, sequence) = key(position);
    connection
        .prepare_cached(note)?
        .execute((log, sequence, failed.attempts, failed.crashes, &failed.reason))
        .map(drop)
}

/// The unhandled events under an owner's key that have failed.
pub(super) fn attempted(connection: &Connection, log: LogId, key: &str) -> rusqlite::Result<Vec<Attempted>> {
    let select = "SELECT sequence, attempts, reason FROM inbox_events INDEXED BY inbox_by_key
        WHERE log = ?1 AND key = ?2 AND event IS NOT NULL AND (attempts > 0 OR reason <> '') ORDER BY sequence";
    let read = |row: &rusqlite::Row<'_>| {
        Ok(Attempted { sequence: sequence(row.get(0)?), attempts: row.get(1)?, reason: row.get(2)? })
    };
    connection.prepare_cached(select)?.query_map([log.to_string().as_str(), key], read)?.collect()
}

/// The receipt for each log, and the range of its unhandled events. Those that were handed back count until the log has them.
pub(super) fn backlogs(connection: &Connection) -> rusqlite::Result<Vec<(LogId, u64, Option<Range>)>> {
    let select = "SELECT log, receipt, first, last FROM inbox_logs LEFT JOIN
        (SELECT log, min(sequence) AS first, max(sequence) AS last FROM inbox_events INDEXED BY inbox_by_key
            WHERE event IS NOT NULL GROUP BY log) USING (log)";
    let read = |row: &rusqlite::Row<'_>| {
        let (log, receipt, first, last): (String, i64, Option<i64>, Option<i64>) = row.try_into()?;
        let range =
            first.zip(last).map(|(first, last)| Range { first: sequence(first), last: sequence(last) });
        Ok((log.parse().map_err(|error| mistyped(Box::new(error)))?, receipt.cast_unsigned(), range))
    };
    connection.prepare_cached(select)?.query_map([], read)?.collect()
}

/// Where the lanes begin in the log's range of unhandled events.
pub(super) fn lane_starts(connection: &Connection, log: LogId, range: Range) -> rusqlite::Result<LaneStarts> {
    let select = "SELECT sequence, attempts, reason = ?2 FROM inbox_events WHERE log = ?1 AND sequence IN
        (SELECT min(sequence) FROM inbox_events INDEXED BY inbox_pending
            WHERE log = ?1 AND event IS NOT NULL GROUP BY repository)
        ORDER BY sequence";
    let read = |row: &rusqlite::Row<'_>| {
        Ok(LaneStart {
            sequence: row.get::<_, i64>(0)?.cast_unsigned(),
            attempts: row.get(1)?,
            has_crashed: row.get(2)?,
        })
    };
    let mut statement = connection.prepare_cached(select)?;
    let starts = statement.query_map([log.to_string().as_str(), CRASHED], read)?.take(LANE_STARTS_MAX + 1);
    let mut oldest: Vec<_> = starts.collect::<Result<_, _>>()?;
    let unlisted = if oldest.len() > LANE_STARTS_MAX { oldest.pop() } else { None };
    Ok(LaneStarts { oldest, rest: unlisted.map_or(range.last.next(), |start| Sequence::new(start.sequence)) })
}

/// None if the event is pending, unknown or forgotten.
pub(super) fn outcome(connection: &Connection, position: Position) -> rusqlite::Result<Option<Outcome>> {
    let select = "SELECT given_up FROM inbox_events WHERE log = ?1 AND sequence = ?2 AND event IS NULL";
    let read = |row: &rusqlite::Row<'_>| {
        Ok(if row.get::<_, bool>(0)? { Outcome::GivenUp } else { Outcome::Handled })
    };
    connection.prepare_cached(select)?.query_row(key(position), read).optional()
}

/// Marks an event as no longer pending and forgets events that were handled too long ago. Fails if the event has been
/// handed back.
pub(super) fn settle(connection: &Connection, position: Position, outcome: Outcome) -> rusqlite::Result<()> {
    let mark = "UPDATE inbox_events SET event = NULL, given_up = ?3, handled = 1 + coalesce(
            (SELECT handled FROM inbox_events WHERE handled IS NOT NULL ORDER BY handled DESC LIMIT 1), 0),
            attempts = 0, crashes = 0, reason = '',
            rerun = 0, written = coalesce((SELECT written FROM inbox_logs WHERE log = ?1), 0)
        WHERE log = ?1 AND sequence = ?2 AND handed_back = 0 RETURNING handled";
    let (log, sequence) = key(position);
    let row = (log, sequence, outcome == Outcome::GivenUp);
    let place: i64 = connection.prepare_cached(mark)?.query_row(row, |row| row.get(0))?;
    let forget = "DELETE FROM inbox_events WHERE handled <= ?1";
    connection.prepare_cached(forget)?.execute([place.saturating_sub(REMEMBERED_MAX)]).map(drop)
}

/// SQLite's integers are signed; a sequence is stored with the same bits.
fn key(position: Position) -> (String, i64) {
    (position.log.to_string(), position.sequence.get().cast_signed())
}

fn sequence(stored: i64) -> Sequence {
    Sequence::new(stored.cast_unsigned())
}

fn mistyped(error: Box<dyn std::error::Error + Send + Sync>) -> rusqlite::Error {
    rusqlite::Error::FromSqlConversionFailure(0, rusqlite::types::Type::Text, error)
}

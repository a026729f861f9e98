//! The inbox's side of the handshake: what it reports, and what it discards when it or a log went back in time.

use std::collections::{BTreeSet, HashMap};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use gossamer_events::recovery::{Finding, Status};
use gossamer_events::{LogId, Position, Sequence, TimelineId};
use gossamer_oci::RepositoryName;
use gossamer_wire::handshake::split_timeline;
use rusqlite::{Connection, OptionalExtension as _, params};
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};
use tracing::warn;

use super::table::REMEMBERED_MAX;
use super::{Inbox, owned};
use crate::{DatabaseError, Migration, Schema, seen};

/// How long after its start an instance waits for a handshake before it assumes that none will come.
const HANDSHAKE_WITHIN: Duration = Duration::from_secs(3);

pub(super) const SCHEMA: Schema = Schema::new("sdk.recovery", &[Migration::Sql(TABLES)]);

const TABLES: &str = "
    CREATE TABLE inbox_logs (
        log        TEXT PRIMARY KEY,
        receipt    INTEGER NOT NULL DEFAULT 0,
        written    INTEGER NOT NULL DEFAULT 0,  -- the newest event that this instance has caused
        recovering INTEGER NOT NULL DEFAULT 0
    ) STRICT, WITHOUT ROWID;
    CREATE TABLE inbox_seen (
        log      TEXT NOT NULL,
        timeline TEXT NOT NULL,
        first    INTEGER NOT NULL,
        last     INTEGER NOT NULL,
        PRIMARY KEY (log, timeline)
    ) STRICT, WITHOUT ROWID;
    -- Distinguishes the tenures of a key, whose fences repeat when the log goes back.
    CREATE TABLE inbox_revoked (
        key   TEXT PRIMARY KEY,
        times INTEGER NOT NULL
    ) STRICT, WITHOUT ROWID;
    -- inbox_logs.written when the event was handled.
    ALTER TABLE inbox_events ADD COLUMN written INTEGER NOT NULL DEFAULT 0;
    -- 1: its effect is here, but the registry may have lost what its handler wrote.
    ALTER TABLE inbox_events ADD COLUMN rerun INTEGER NOT NULL DEFAULT 0;
";

/// The handshakes of this run.
#[derive(Debug)]
pub(super) struct Handshakes {
    confirmed: watch::Sender<BTreeSet<LogId>>,
    expected_by: Instant,
    recoveries: AtomicU64,
}

// === impl Handshakes ===

impl Handshakes {
    pub(super) fn new() -> Self {
        Self {
            confirmed: watch::Sender::default(),
            expected_by: Instant::now() + HANDSHAKE_WITHIN,
            recoveries: AtomicU64::new(0),
        }
    }

    pub(super) fn is_confirmed(&self, log: LogId) -> bool {
        self.confirmed.borrow().contains(&log)
    }

    pub(super) fn recoveries(&self) -> u64 {
        self.recoveries.load(Ordering::SeqCst)
    }
}

// === impl Inbox ===

impl Inbox {
    /// The timeline of an event that is being handled. Together with the sequence, it identifies the event even if the
    /// log goes back in time. None if the event is no longer to be handled.
    pub async fn timeline(&self, event: Position) -> Result<Option<TimelineId>, DatabaseError> {
        let select = "SELECT event FROM inbox_events WHERE log = ?1 AND sequence = ?2 AND event IS NOT NULL";
        let key = (event.log.to_string(), event.sequence.get().cast_signed());
        let timeline_of = move |encoded: &[u8]| {
            let named = split_timeline(encoded).ok().and_then(|(_, timeline)| timeline);
            named.unwrap_or(TimelineId::first_of(event.log))
        };
        if let Some(pending) = self.prefetched.at(event, self.database.version()) {
            return Ok(Some(timeline_of(&pending.encoded)));
        }
        let timeline = move |row: &rusqlite::Row<'_>| Ok(timeline_of(row.get_ref(0)?.as_blob()?));
        self.database.read(move |c| c.prepare_cached(select)?.query_row(key, timeline).optional()).await
    }

    /// Changes with every recovery in this run.
    pub(crate) fn recoveries(&self) -> u64 {
        self.handshakes.recoveries()
    }

    /// Whether a core has compared this inbox with its log in this run.
    pub(crate) fn is_confirmed(&self) -> bool {
        !self.handshakes.confirmed.borrow().is_empty()
    }

    /// The same, but waits if the run has only just begun.
    pub(crate) async fn until_confirmed(&self) -> bool {
        let mut confirmed = self.handshakes.confirmed.subscribe();
        timeout_at(self.handshakes.expected_by, confirmed.wait_for(|logs| !logs.is_empty())).await.is_ok()
    }

    pub(crate) async fn status(&self, log: LogId) -> Result<Status, DatabaseError> {
        self.database.write(move |c| status(c, log)).await
    }

    /// Runs to completion even if the core goes away.
    pub(crate) async fn confirm(&self, log: LogId, finding: Finding) -> Result<(), DatabaseError> {
        match finding.lost_after {
            Some(after) => warn!(%log, %after, "The registry went back in time, reconciling with it"),
            None if finding.must_recover => {
                warn!(%log, "This instance's data is behind what it has acknowledged, reconciling with the registry")
            }
            None => {}
        }
        let (inbox, handshakes) = (self.clone(), self.handshakes.clone());
        let confirming = async move {
            let recoveries = u64::from(finding.must_recover);
            // Counted before and after the commit, so that no lane settles what it has read from the old state.
            let dropped = inbox.database.write(move |c| {
                handshakes.recoveries.fetch_add(recoveries, Ordering::SeqCst);
                confirm(c, log, &finding)
            });
            inbox.pending.fetch_sub(dropped.await?, Ordering::Relaxed);
            inbox.handshakes.recoveries.fetch_add(recoveries, Ordering::SeqCst);
            inbox.handshakes.confirmed.send_if_modified(|logs| logs.insert(log));
            inbox.note_change();
            Ok(())
        };
        self.storing.spawn(confirming).await.unwrap_or(Err(DatabaseError::Closed))
    }

    /// Those of the events that have to be delivered again.
    pub(crate) async fn missing(
        &self,
        log: LogId,
        offered: Vec<(RepositoryName, Sequence)>,
    ) -> Result<Vec<(RepositoryName, Sequence)>, DatabaseError> {
        self.database.read(move |c| missing(c, log, offered)).await
    }

    pub(crate) async fn finish_recovery(&self, log: LogId) -> Result<(), DatabaseError> {
        let finish = "UPDATE inbox_logs SET recovering = 0 WHERE log = ?1";
        self.database.write(move |c| c.execute(finish, [log.to_string()]).map(drop)).await
    }
}

/// Counts a batch that was stored, and returns the receipt for it.
pub(super) fn count_batch(connection: &Connection, log: LogId) -> rusqlite::Result<u64> {
    let count = "INSERT INTO inbox_logs (log, receipt) VALUES (?1, 1)
        ON CONFLICT (log) DO UPDATE SET receipt = receipt + 1 RETURNING receipt";
    connection.prepare_cached(count)?.query_row([log.to_string()], |row| row.get(0)).map(i64::cast_unsigned)
}

fn status(connection: &Connection, log: LogId) -> rusqlite::Result<Status> {
    let mut status = Status::default();
    status.seen = seen::trimmed(connection, log)?;
    let select = "SELECT receipt, recovering FROM inbox_logs WHERE log = ?1";
    let read = |row: &rusqlite::Row<'_>| Ok((row.get::<_, i64>(0)?.cast_unsigned(), row.get(1)?));
    (status.receipt, status.is_recovering) =
        connection.query_row(select, [log.to_string()], read).optional()?.unwrap_or_default();
    let select = "SELECT coalesce(max(sequence), 0) FROM inbox_events WHERE log = ?1";
    let newest: i64 = connection.query_row(select, [log.to_string()], |row| row.get(0))?;
    status.newest = Sequence::new(newest.cast_unsigned());
    Ok(status)
}

/// Returns the number of pending events that were dropped.
fn confirm(connection: &Connection, log: LogId, finding: &Finding) -> rusqlite::Result<u64> {
    let put = "INSERT INTO inbox_logs (log, receipt, recovering) VALUES (?1, ?2, ?3)
        ON CONFLICT (log) DO UPDATE SET receipt = max(receipt, ?2), recovering = max(recovering, ?3)";
    connection.execute(put, params![log.to_string(), finding.receipt.cast_signed(), finding.must_recover])?;
    if finding.must_recover {
        owned::revoke_all(connection, log)?;
    }
    let dropped = finding.lost_after.map_or(Ok(0), |kept| drop_lost(connection, log, kept))?;
    finding.history.spans().iter().try_for_each(|span| seen::add(connection, log, *span))?;
    Ok(dropped)
}

/// The sequences after `kept` mean other events now.
fn drop_lost(connection: &Connection, log: LogId, kept: Sequence) -> rusqlite::Result<u64> {
    let place = params![log.to_string(), kept.get().cast_signed()];
    let count = "SELECT count(*) FROM inbox_events
        WHERE log = ?1 AND sequence > ?2 AND event IS NOT NULL AND handed_back = 0";
    let pending: i64 = connection.query_row(count, place, |row| row.get(0))?;
    for statement in [
        "DELETE FROM inbox_events WHERE log = ?1 AND sequence > ?2",
        "UPDATE inbox_events SET rerun = 1 WHERE log = ?1 AND written > ?2 AND given_up = 0",
        "UPDATE inbox_logs SET written = min(written, ?2) WHERE log = ?1",
    ] {
        connection.execute(statement, place)?;
    }
    connection.execute("DELETE FROM inbox_seen WHERE log = ?1", [log.to_string()])?;
    Ok(pending.unsigned_abs())
}

/// A repository's events arrive in order, so it lacks those after the last one that it has.
fn missing(
    connection: &Connection,
    log: LogId,
    mut offered: Vec<(RepositoryName, Sequence)>,
) -> rusqlite::Result<Vec<(RepositoryName, Sequence)>> {
    let select = "SELECT repository, coalesce(min(sequence) FILTER (WHERE rerun = 1) - 1, max(sequence))
        FROM inbox_events WHERE log = ?1 GROUP BY repository";
    let mut statement = connection.prepare(select)?;
    let lasts = statement.query_map([log.to_string()], |row| Ok((row.get(0)?, row.get(1)?)))?;
    let lasts: HashMap<String, i64> = lasts.collect::<Result<_, _>>()?;
    // Once events are forgotten, a repository without any may have had some, up to the oldest that is remembered.
    let select = "SELECT sequence FROM inbox_events WHERE log = ?1 AND handled IS NOT NULL
        AND (SELECT max(handled) FROM inbox_events) > ?2 ORDER BY handled LIMIT 1";
    let forgotten = connection.query_row(select, params![log.to_string(), REMEMBERED_MAX], |row| row.get(0));
    let forgotten: i64 = forgotten.optional()?.unwrap_or_default();
    offered.retain(|(repository, sequence)| {
        sequence.get().cast_signed() > *lasts.get(repository.as_str()).unwrap_or(&forgotten)
    });
    Ok(offered)
}

#[cfg(test)]
mod tests;

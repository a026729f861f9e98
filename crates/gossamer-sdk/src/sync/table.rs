//! Mirrors, and the results of their last syncs.

use rusqlite::{Connection, OptionalExtension as _, Row, params};
use serde::{Deserialize, Serialize};
use time::OffsetDateTime;
use time::serde::timestamp;

use super::Unreadable;
use crate::files::table::time;
use crate::{Digest, Migration, Schema};

pub(super) const SCHEMA: Schema =
    Schema::new("sdk.sync", &[Migration::Sql(TABLES), Migration::Code(upgrade), Migration::Sql(NOTES)]);

/// Up to 0.4.0, a schema of its own has created it.
const NOTES: &str =
    "CREATE TABLE IF NOT EXISTS sync_notes (repository TEXT PRIMARY KEY, notes TEXT NOT NULL) STRICT";

const TABLES: &str = "
    CREATE TABLE IF NOT EXISTS mirrors (
        repository TEXT PRIMARY KEY,
        manifest   TEXT NOT NULL,     -- digest of the properties that make it a mirror
        every      INTEGER NOT NULL,  -- seconds from one sync to the next; 0 without a schedule
        next       INTEGER,           -- when the next sync is due: seconds since 1970, UTC
        started    INTEGER,           -- start of the last sync, likewise
        ended      INTEGER,
        succeeded  INTEGER,           -- end of the last sync that succeeded
        total      INTEGER NOT NULL,  -- files of the upstream
        synced     INTEGER NOT NULL,  -- files stored here
        error      TEXT NOT NULL,     -- why it failed; empty if it did not
        known      INTEGER NOT NULL   -- 0 if another instance may have synced it since, or it may not be a mirror
    ) STRICT, WITHOUT ROWID;
    CREATE INDEX IF NOT EXISTS mirrors_by_next ON mirrors (next);
";

/// How long after a failed sync the next one begins, in seconds, unless it is scheduled earlier.
const AGAIN_AFTER: u64 = 600;

/// When the next sync is due, by the other columns and the time `?2`. One that was interrupted continues at once.
const NEXT: &str = "CASE WHEN started IS NOT NULL AND ended IS NULL THEN ?2
    WHEN every = 0 THEN NULL
    WHEN ended IS NULL THEN ?2
    WHEN error = '' THEN ended + every
    ELSE ended + min(every, ?3) END";

/// The last sync of a mirror.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct LastSync {
    #[serde(with = "timestamp::option")]
    pub started: Option<OffsetDateTime>,
    /// None while it runs, and after an interruption until it has continued.
    #[serde(with = "timestamp::option")]
    pub ended: Option<OffsetDateTime>,
    /// The end of the last sync that succeeded, which may be an earlier one.
    #[serde(with = "timestamp::option")]
    pub succeeded: Option<OffsetDateTime>,
    pub total: u64,
    pub synced: u64,
    /// Why it failed; empty if it did not.
    pub error: String,
    pub(super) notes: Notes,
}

/// What still holds while the next sync runs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Notes {
    /// The error of the last sync that has ended.
    pub(super) failure: String,
    /// By the last sync that succeeded.
    pub(super) skipped: Unreadable,
    /// A sync has begun to publish in several steps, and none has succeeded since.
    pub(super) is_partly_published: bool,
}

/// How a sync has ended.
#[derive(Debug, Default)]
pub(super) struct Outcome {
    pub(super) skipped: Unreadable,
    pub(super) total: u64,
    pub(super) synced: u64,
    /// Why it failed, perhaps even to start; empty if it did not.
    pub(super) error: String,
}

/// Adds the columns that tables of earlier versions lack. Their rows are about syncs of this instance.
fn upgrade(connection: &Connection) -> rusqlite::Result<()> {
    let has = "SELECT 1 FROM pragma_table_info('mirrors') WHERE name = 'known'";
    if connection.prepare(has)?.exists([])? {
        return Ok(());
    }
    connection.execute_batch(
        "ALTER TABLE mirrors ADD COLUMN succeeded INTEGER;
        ALTER TABLE mirrors ADD COLUMN known INTEGER NOT NULL DEFAULT 1;
        UPDATE mirrors SET succeeded = ended WHERE error = '';",
    )
}

/// Records that this instance now owns the repository: it may be a mirror, which another instance may have synced.
pub(super) fn doubt(connection: &Connection, repository: &str) -> rusqlite::Result<()> {
    let put = "INSERT INTO mirrors (repository, manifest, every, total, synced, error, known)
        VALUES (?1, '', 0, 0, 0, '', 0)
        ON CONFLICT (repository) DO UPDATE SET manifest = '', known = 0";
    connection.prepare_cached(put)?.execute([repository]).map(drop)
}

/// This instance's repositories about which the registry may know more.
pub(super) fn doubtful(connection: &Connection) -> rusqlite::Result<Vec<String>> {
    let select = "SELECT repository FROM mirrors WHERE known = 0";
    connection.prepare_cached(select)?.query_map([], |row| row.get(0))?.collect()
}

pub(super) fn is_doubtful(connection: &Connection, repository: &str) -> rusqlite::Result<bool> {
    let select = "SELECT 1 FROM mirrors WHERE repository = ?1 AND known = 0";
    connection.prepare_cached(select)?.exists([repository])
}

/// Takes over what the registry knows about a doubtful repository: its properties, and its last sync.
pub(super) fn resolve(
    connection: &Connection,
    repository: &str,
    properties: Option<(Digest, u64)>,
    last: Option<&LastSync>,
    now: OffsetDateTime,
) -> rusqlite::Result<()> {
    if !is_doubtful(connection, repository)? {
        return Ok(());
    }
    // If an event has set the properties in the meantime, it is newer.
    match properties {
        Some((manifest, every)) => {
            let update =
                "UPDATE mirrors SET manifest = ?2, every = ?3 WHERE repository = ?1 AND manifest = ''";
            let every = every.cast_signed();
            let row = params![repository, manifest.to_string(), every];
            connection.prepare_cached(update)?.execute(row)?;
        }
        None => {
            let delete = "DELETE FROM mirrors WHERE repository = ?1 AND manifest = ''";
            connection.prepare_cached(delete)?.execute([repository])?;
        }
    }
    if let Some(LastSync { started, ended, succeeded, total, synced, error, notes }) = last {
        note(connection, repository, |known| known.clone_from(notes))?;
        let update =
            "UPDATE mirrors SET started = ?2, ended = ?3, succeeded = ?4, total = ?5, synced = ?6, error = ?7
            WHERE repository = ?1";
        let [started, ended, succeeded] =
            [started, ended, succeeded].map(|time| time.map(OffsetDateTime::unix_timestamp));
        let (total, synced) = (total.cast_signed(), synced.cast_signed());
        let row = params![repository, started, ended, succeeded, total, synced, error];
        connection.prepare_cached(update)?.execute(row)?;
    }
    connection.execute("UPDATE mirrors SET known = 1 WHERE repository = ?1", [repository])?;
    schedule(connection, repository, now)
}

fn schedule(connection: &Connection, repository: &str, now: OffsetDateTime) -> rusqlite::Result<()> {
    let update = format!("UPDATE mirrors SET next = {NEXT} WHERE repository = ?1");
    let row = params![repository, now.unix_timestamp(), AGAIN_AFTER.cast_signed()];
    connection.prepare_cached(&update)?.execute(row).map(drop)
}

/// Updates the schedule of a repository from its properties. With a schedule, the first sync begins at once.
pub(super) fn learn(
    connection: &Connection,
    repository: &str,
    properties: Option<(Digest, u64)>,
    now: OffsetDateTime,
) -> rusqlite::Result<()> {
    let Some((manifest, every)) = properties else { return forget(connection, repository) };
    let every = every.cast_signed();
    let next = (every > 0).then(|| now.unix_timestamp());
    // The registry may know a sync from an earlier time as a mirror.
    let put = "INSERT INTO mirrors (repository, manifest, every, next, total, synced, error, known)
        VALUES (?1, ?2, ?3, ?4, 0, 0, '', 0)
        ON CONFLICT (repository) DO UPDATE SET manifest = excluded.manifest, every = excluded.every,
            next = CASE WHEN excluded.every = every THEN next ELSE excluded.next END";
    let row = params![repository, manifest.to_string(), every, next];
    connection.prepare_cached(put)?.execute(row).map(drop)
}

pub(super) fn forget(connection: &Connection, repository: &str) -> rusqlite::Result<()> {
    connection.execute("DELETE FROM sync_notes WHERE repository = ?1", [repository])?;
    connection.execute("DELETE FROM mirrors WHERE repository = ?1", [repository]).map(drop)
}

/// This instance's mirrors whose sync is due.
pub(super) fn due(connection: &Connection, now: OffsetDateTime) -> rusqlite::Result<Vec<String>> {
    let select = "SELECT repository FROM mirrors WHERE next <= ?1 AND known = 1 ORDER BY next";
    connection.prepare_cached(select)?.query_map([now.unix_timestamp()], |row| row.get(0))?.collect()
}

/// Records that a sync has begun. It stays due until its end is recorded, so that it is repeated if the process ends
/// before.
pub(super) fn started(
    connection: &Connection,
    repository: &str,
    now: OffsetDateTime,
) -> rusqlite::Result<()> {
    let update = "UPDATE mirrors SET started = ?2, ended = NULL, total = 0, synced = 0, error = ''
        WHERE repository = ?1";
    connection.prepare_cached(update)?.execute(params![repository, now.unix_timestamp()])?;
    schedule(connection, repository, now)
}

/// Records the end of a sync.
pub(super) fn ended(
    connection: &Connection,
    repository: &str,
    Outcome { total, synced, error, skipped }: &Outcome,
    now: OffsetDateTime,
) -> rusqlite::Result<()> {
    note(connection, repository, |notes| {
        notes.failure.clone_from(error);
        if error.is_empty() {
            notes.skipped.clone_from(skipped);
            notes.is_partly_published = false;
        }
    })?;
    let update =
        "UPDATE mirrors SET started = coalesce(started, ?2), ended = ?2, total = ?3, synced = ?4, error = ?5,
        succeeded = CASE WHEN ?5 = '' THEN ?2 ELSE succeeded END
        WHERE repository = ?1";
    let (total, synced) = (total.cast_signed(), synced.cast_signed());
    let row = params![repository, now.unix_timestamp(), total, synced, error];
    connection.prepare_cached(update)?.execute(row)?;
    schedule(connection, repository, now)
}

pub(super) fn last(connection: &Connection, repository: &str) -> rusqlite::Result<Option<LastSync>> {
    let select = "SELECT started, ended, succeeded, total, synced, error FROM mirrors WHERE repository = ?1";
    let optional = |row: &Row<'_>, column| match row.get::<_, Option<i64>>(column)? {
        Some(_) => time(row, column).map(Some),
        None => Ok(None),
    };
    let read = |row: &Row<'_>| {
        Ok(LastSync {
            started: optional(row, 0)?,
            ended: optional(row, 1)?,
            succeeded: optional(row, 2)?,
            total: row.get::<_, i64>(3)?.cast_unsigned(),
            synced: row.get::<_, i64>(4)?.cast_unsigned(),
            error: row.get(5)?,
            notes: notes(connection, repository)?,
        })
    };
    connection.prepare_cached(select)?.query_row([repository], read).optional()
}

/// All mirrors, with their last syncs and the times at which their next ones are due.
pub(super) fn all(connection: &Connection) -> rusqlite::Result<Vec<(String, LastSync, Option<i64>)>> {
    let read = |row: &Row<'_>| {
        let repository: String = row.get(0)?;
        let last = last(connection, &repository)?.unwrap_or_default();
        Ok((repository, last, row.get(1)?))
    };
    connection
        .prepare_cached("SELECT repository, next FROM mirrors WHERE known = 1")?
        .query_map([], read)?
        .collect()
}

/// Changes the notes of a repository, if it is a mirror.
pub(super) fn note(
    connection: &Connection,
    repository: &str,
    change: impl FnOnce(&mut Notes),
) -> rusqlite::Result<()> {
    let mut notes = notes(connection, repository)?;
    change(&mut notes);
    let put = "REPLACE INTO sync_notes SELECT repository, ?2 FROM mirrors WHERE repository = ?1";
    connection.prepare_cached(put)?.execute([repository, &serde_json::json!(notes).to_string()]).map(drop)
}

fn notes(connection: &Connection, repository: &str) -> rusqlite::Result<Notes> {
    let select = "SELECT notes FROM sync_notes WHERE repository = ?1";
    let text: Option<String> =
        connection.prepare_cached(select)?.query_row([repository], |row| row.get(0)).optional()?;
    Ok(text.and_then(|text| serde_json::from_str(&text).ok()).unwrap_or_default())
}

//! The steps that make the inbox's table of events. No other code knows its earlier forms.

use rusqlite::Connection;

use crate::{Migration, Schema};

pub(super) const SCHEMA: Schema =
    Schema::new("sdk.inbox", &[Migration::Code(first_version), Migration::Code(add_attempts)]);

const TABLES: &str = "
    CREATE TABLE IF NOT EXISTS inbox_events (
        log         TEXT NOT NULL,
        sequence    INTEGER NOT NULL,
        repository  TEXT NOT NULL,
        fingerprint TEXT NOT NULL,
        event       BLOB,               -- NULL once it has been handled
        key         TEXT NOT NULL DEFAULT '',       -- under which the repository is owned
        handed_back INTEGER NOT NULL DEFAULT 0,     -- 1: left to the new owner
        handled     INTEGER,            -- position in the order of handling; NULL while pending
        given_up    INTEGER NOT NULL DEFAULT 0,     -- 1: given up by its handler, a dead letter on the core
        PRIMARY KEY (log, sequence)
    ) STRICT, WITHOUT ROWID;
    CREATE INDEX IF NOT EXISTS inbox_pending ON inbox_events (repository, sequence) WHERE event IS NOT NULL;
";

/// Upgrades tables from before ownership was recorded. None of the existing events can be handed back.
const OWNERLESS: &str = "
    ALTER TABLE inbox_events ADD COLUMN key TEXT NOT NULL DEFAULT '';
    ALTER TABLE inbox_events ADD COLUMN handed_back INTEGER NOT NULL DEFAULT 0;
";
/// Upgrades tables from when handled events were forgotten by sequence. Their order is unknown, so they are forgotten
/// first.
const PLACELESS: &str = "
    ALTER TABLE inbox_events ADD COLUMN handled INTEGER;
    ALTER TABLE inbox_events ADD COLUMN given_up INTEGER NOT NULL DEFAULT 0;
    UPDATE inbox_events SET handled = 0 WHERE event IS NULL;
";
/// Created once the columns exist. Statements name `inbox_by_key`, or SQLite would read all events of the log.
const INDEXES: &str = "
    CREATE INDEX IF NOT EXISTS inbox_by_key ON inbox_events (log, key, sequence) WHERE event IS NOT NULL;
    CREATE INDEX IF NOT EXISTS inbox_handled ON inbox_events (handled) WHERE handled IS NOT NULL;
";

/// Upgrades tables from when an event was identified by its sequence alone. Events handled before that are no longer
/// recognised.
const UPGRADE: &str = "
    ALTER TABLE inbox_events RENAME TO inbox_events_without_log;
    DROP INDEX IF EXISTS inbox_pending;
";
const UPGRADED: &str = "
    INSERT INTO inbox_events (log, sequence, repository, fingerprint, event)
        SELECT '00000000000000000000000000000000', sequence, repository, fingerprint, event
        FROM inbox_events_without_log WHERE event IS NOT NULL;
    DROP TABLE inbox_events_without_log;
";

const ATTEMPT_COLUMNS: &str = "
    ALTER TABLE inbox_events ADD COLUMN attempts INTEGER NOT NULL DEFAULT 0;
    ALTER TABLE inbox_events ADD COLUMN crashes INTEGER NOT NULL DEFAULT 0;
    ALTER TABLE inbox_events ADD COLUMN reason TEXT NOT NULL DEFAULT '';
";

/// Creates the table, or completes one from before schemas had versions.
fn first_version(connection: &Connection) -> rusqlite::Result<()> {
    let columns =
        "SELECT count(*), count(*) FILTER (WHERE name = 'log') FROM pragma_table_info('inbox_events')";
    let read = |row: &rusqlite::Row<'_>| Ok((row.get::<_, i64>(0)?, row.get::<_, i64>(1)?));
    let is_old = connection.query_row(columns, [], read).map(|(all, log)| all > 0 && log == 0)?;
    if is_old {
        connection.execute_batch(UPGRADE)?;
    }
    connection.execute_batch(TABLES)?;
    if is_old {
        connection.execute_batch(UPGRADED)?;
    }
    for (column, upgrade) in [("key", OWNERLESS), ("handled", PLACELESS)] {
        if !has_column(connection, column)? {
            connection.execute_batch(upgrade)?;
        }
    }
    connection.execute_batch(INDEXES)
}

/// Up to 0.4.0, a schema of its own has added these columns.
fn add_attempts(connection: &Connection) -> rusqlite::Result<()> {
    if has_column(connection, "attempts")? {
        return Ok(());
    }
    connection.execute_batch(ATTEMPT_COLUMNS)
}

fn has_column(connection: &Connection, column: &str) -> rusqlite::Result<bool> {
    connection.prepare("SELECT 1 FROM pragma_table_info('inbox_events') WHERE name = ?1")?.exists([column])
}

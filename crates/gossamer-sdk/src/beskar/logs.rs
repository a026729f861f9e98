//! The log of each repository, in the plugin's database: what was pushed or left out, and why.

use rusqlite::types::Type;
use rusqlite::{Connection, Row, params};
use serde_json::{Value, json};
use time::OffsetDateTime;

use super::{Answer, ApiError, Page, written};
use crate::{Database, Migration, Schema};

/// Entries kept per repository; the oldest are deleted first.
const ENTRIES_MAX: i64 = 1000;

const SCHEMA: Schema = Schema::new("sdk.logs", &[Migration::Sql(TABLES)]);

const TABLES: &str = "
    CREATE TABLE IF NOT EXISTS logs (
        entry      INTEGER PRIMARY KEY,
        repository TEXT NOT NULL,
        time       INTEGER NOT NULL,  -- seconds since 1970, UTC
        message    TEXT NOT NULL
    ) STRICT;
    CREATE INDEX IF NOT EXISTS logs_of_repository ON logs (repository, entry);
";

struct Entry {
    entry: i64,
    time: OffsetDateTime,
    message: String,
}

/// Creates the table if it does not exist.
pub fn create(connection: &Connection) -> rusqlite::Result<()> {
    SCHEMA.migrate(connection)
}

pub fn add(
    connection: &Connection,
    repository: &str,
    time: OffsetDateTime,
    message: &str,
) -> rusqlite::Result<()> {
    let insert = "INSERT INTO logs (repository, time, message) VALUES (?1, ?2, ?3)";
    connection.prepare_cached(insert)?.execute(params![repository, time.unix_timestamp(), message])?;
    let trim = "DELETE FROM logs WHERE repository = ?1 AND entry <=
        (SELECT entry FROM logs WHERE repository = ?1 ORDER BY entry DESC LIMIT 1 OFFSET ?2)";
    connection.prepare_cached(trim)?.execute(params![repository, ENTRIES_MAX]).map(drop)
}

/// Deletes the log of a repository.
pub fn clear(connection: &Connection, repository: &str) -> rusqlite::Result<()> {
    connection.execute("DELETE FROM logs WHERE repository = ?1", [repository]).map(drop)
}

/// One page of a repository's log, oldest entries first.
pub async fn answer(database: &Database, repository: &str, page: &Page) -> Result<Answer, ApiError> {
    let (repository, after, limit) = (repository.to_owned(), page.after()?.unwrap_or(0), page.limit());
    let mut entries = database.read(move |c| list(c, &repository, after, limit + 1)).await?;
    let next = page.cut(&mut entries, |entry| entry.entry.to_string());
    let entry = |Entry { entry: _, time, message }| json!({ "level": "error", "date": written(time), "message": message });
    let entries: Vec<Value> = entries.into_iter().map(entry).collect();
    Ok(Answer::list("logs", entries.into(), next))
}

fn list(connection: &Connection, repository: &str, after: i64, limit: u32) -> rusqlite::Result<Vec<Entry>> {
    let select = "SELECT entry, time, message FROM logs WHERE repository = ?1 AND entry > ?2
        ORDER BY entry LIMIT ?3";
    connection.prepare_cached(select)?.query_map(params![repository, after, limit], read)?.collect()
}

fn read(row: &Row<'_>) -> rusqlite::Result<Entry> {
    let time = OffsetDateTime::from_unix_timestamp(row.get(1)?)
        .map_err(|error| rusqlite::Error::FromSqlConversionFailure(1, Type::Integer, Box::new(error)))?;
    Ok(Entry { entry: row.get(0)?, time, message: row.get(2)? })
}

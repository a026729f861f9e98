//! Reads and writes the table `verdicts`.

use super::Applied;
use super::sql::{self, Batch, Connection, Optional as _, params};

pub(super) fn read(connection: &Connection, key: &str) -> sql::Result<Option<String>> {
    connection
        .query_row("SELECT record FROM verdicts WHERE key = ?1", [key], |row| row.get("record"))
        .optional()
}

pub(super) fn put(connection: &Connection, key: &str, record: &str) -> sql::Result<Applied> {
    let sql = "INSERT INTO verdicts (key, record) VALUES (?1, ?2) ON CONFLICT (key) DO UPDATE SET record = excluded.record";
    let mut writes = Batch::<()>::default();
    writes.execute(sql, params![key, record]);
    writes.run(connection)?;
    Ok(Applied::default())
}

/// The next keys, in order; empty at the end.
pub(super) fn keys(connection: &Connection, after: &str) -> sql::Result<Vec<String>> {
    let sql = "SELECT key FROM verdicts WHERE key > ?1 ORDER BY key LIMIT 4096";
    connection.prepare_cached(sql)?.query_map([after], |row| row.get("key"))?.collect()
}

pub(super) fn forget(connection: &Connection, keys: &[String]) -> sql::Result<Applied> {
    let mut writes = Batch::<()>::default();
    for key in keys {
        writes.execute("DELETE FROM verdicts WHERE key = ?1", [key.as_str()]);
    }
    writes.run(connection)?;
    Ok(Applied::default())
}

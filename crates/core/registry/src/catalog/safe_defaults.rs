//! The migration that ends the switches of 0.4.0. Where a default would delete data or widen access, it keeps what a
//! registry without that switch has had.

use serde_json::Value;

use super::sql::{self, Connection, params};

/// The kind of the row in `resources` that exempts the event log from the default limits.
pub const UNLIMITED_LOG: &str = "unlimited-log";

pub(super) fn migrate(connection: &Connection) -> sql::Result<()> {
    let has_switch = |name: &str| {
        connection
            .prepare_cached("SELECT 1 FROM resources WHERE kind = 'default' AND name = ?1")?
            .exists(params![name])
    };
    if !has_switch("robot-readers")? {
        keep_robots_out(connection)?;
    }
    if !has_switch("event-log")? {
        let sql = "INSERT INTO resources (kind, name, revision, record)
            SELECT CAST(?1 AS TEXT), '', (SELECT coalesce(max(revision), 0) + 1 FROM resources), '{}'
            WHERE EXISTS (SELECT 1 FROM events)";
        connection.prepare_cached(sql)?.execute(params![UNLIMITED_LOG])?;
    }
    if !has_switch("scans")? {
        keep_scanned_images(connection)?;
    }
    connection.prepare_cached("DELETE FROM resources WHERE kind = 'default'")?.execute(params![]).map(drop)
}

fn keep_robots_out(connection: &Connection) -> sql::Result<()> {
    for row in super::resources::read(connection)?.into_iter().filter(|row| row.kind == "repository") {
        // An unreadable record lets nobody read.
        let Ok(mut record) = serde_json::from_str::<Value>(&row.record) else { continue };
        let Some(readers) = record.get_mut("readers").and_then(Value::as_array_mut) else { continue };
        for reader in readers.iter_mut().filter(|reader| **reader == "authenticated") {
            *reader = "authenticated-except-team-robots".into();
        }
        let sql = "UPDATE resources SET record = ?2 WHERE kind = 'repository' AND name = ?1";
        connection.prepare_cached(sql)?.execute(params![row.name, record.to_string()])?;
    }
    Ok(())
}

/// A scanner's pull has counted as a use, and no scan has replaced another.
fn keep_scanned_images(connection: &Connection) -> sql::Result<()> {
    let now = connection.clock()?;
    for sql in [
        "INSERT INTO downloads (repository, manifest, content, total, latest)
        SELECT m.repository, m.digest, 'used', 0, CAST(?1 AS BIGINT) FROM manifests m JOIN repositories r ON r.id = m.repository
        WHERE r.name NOT LIKE 'artifacts/%' ON CONFLICT DO NOTHING",
        "INSERT INTO downloads (repository, manifest, content, total, latest)
        SELECT repository, digest, 'spared', 0, CAST(?1 AS BIGINT) FROM (
            SELECT repository, digest FROM referrers UNION SELECT repository, digest FROM tags WHERE name LIKE 'sha%.att'
        ) attached WHERE true ON CONFLICT DO NOTHING",
    ] {
        connection.prepare_cached(sql)?.execute(params![now])?;
    }
    Ok(())
}

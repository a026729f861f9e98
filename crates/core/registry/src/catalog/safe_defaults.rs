//! The migration that ends the switches of 0.4.0. Where a default would delete data or widen access, it keeps what a
//! registry without that switch has had.

use gossamer_oci::PluginName;
use serde_json::{Value, json};

use super::sql::{self, Connection, params};

/// The kind of the row in `resources` that exempts the event log from the default limits.
pub const UNLIMITED_LOG: &str = "unlimited-log";

/// The bundled plugins of 0.4.0, which need no rule for what they read.
const BUNDLED: [&str; 15] = [
    "advisories",
    "apt",
    "cargo",
    "gems",
    "go",
    "helm",
    "jobs",
    "maven",
    "mirror",
    "npm",
    "nuget",
    "ostree",
    "pypi",
    "static",
    "yum",
];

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
    keep_plugins_reading(connection)?;
    connection.prepare_cached("DELETE FROM resources WHERE kind = 'default'")?.execute(params![]).map(drop)
}

/// Every plugin could pull from every repository. Each gets a rule that says so.
fn keep_plugins_reading(connection: &Connection) -> sql::Result<()> {
    let sql = "SELECT substr(key, 8) AS name FROM credentials
            WHERE key LIKE 'plugin/%' AND record NOT LIKE '%\"retirement\":\"removed\"%'
        UNION SELECT plugin FROM low_water_marks";
    let mut plugins = Vec::new();
    connection.prepare_cached(sql)?.each(params![], |row| {
        plugins.extend(row.get::<String>("name")?.parse::<PluginName>());
        Ok(true)
    })?;
    for plugin in plugins.iter().filter(|plugin| !BUNDLED.contains(&plugin.as_str())) {
        let rule = json!({ "principals": [format!("plugin/{plugin}")], "repositories": ["**"], "actions": ["pull"] });
        let sql = "INSERT INTO resources (kind, name, revision, record)
            VALUES ('rule', ?1, (SELECT coalesce(max(revision), 0) + 1 FROM resources), ?2) ON CONFLICT DO NOTHING";
        let name = format!("{:.54}-reads-all", plugin.as_str());
        connection.prepare_cached(sql)?.execute(params![name, rule.to_string()])?;
    }
    Ok(())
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

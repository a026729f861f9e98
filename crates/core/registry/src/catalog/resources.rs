//! Reads and writes the table `resources`.

use super::Applied;
use super::column::{signed, unsigned};
use super::history::{self, HistoryEntry};
use super::sql::{self, Batch, Connection, Row, params};

/// The kind of the rows of the change log. Each is named by its revision, and lists what that change has deleted.
const CHANGE: &str = "change";

/// How long the change log keeps a change, in microseconds. A core that is further behind reads all resources.
const CHANGE_KEPT: i64 = 3_600_000_000;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ResourceRow {
    pub kind: String,
    pub name: String,
    pub revision: u64,
    pub record: String,
}

/// Tells one state of all resources from another. Every change raises the newest revision: a delete does so in a row
/// of its own.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ResourcesVersion {
    newest: u64,
}

/// What leads from one version of the resources to a later one.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ResourceUpdate {
    pub version: ResourcesVersion,
    /// The kind and the name of each. These come before `written`, which has those that exist again.
    pub deleted: Vec<(String, String)>,
    pub written: Vec<ResourceRow>,
}

#[derive(Clone, Debug)]
pub struct ResourceWrite {
    pub kind: &'static str,
    pub name: String,
    /// `None` deletes it.
    pub record: Option<String>,
}

/// Writes that were checked against one state of all resources, and are made only if that still holds.
#[derive(Clone, Debug)]
pub struct ResourceChange {
    pub expected: ResourcesVersion,
    pub writes: Vec<ResourceWrite>,
    pub history: Vec<HistoryEntry>,
}

impl ResourcesVersion {
    pub fn newest(self) -> u64 {
        self.newest
    }

    /// `rows` are all that there are.
    pub fn of(rows: &[ResourceRow]) -> Self {
        let newest = rows.iter().map(|row| row.revision).max().unwrap_or_default();
        Self { newest }
    }
}

pub(super) fn version(connection: &Connection) -> sql::Result<ResourcesVersion> {
    let sql = "SELECT coalesce(max(revision), 0) AS newest FROM resources";
    connection.query_row(sql, params![], |row| Ok(ResourcesVersion { newest: unsigned(row, "newest")? }))
}

pub(super) fn read(connection: &Connection) -> sql::Result<Vec<ResourceRow>> {
    let sql = "SELECT kind, name, revision, record FROM resources WHERE kind <> ?1";
    connection.prepare_cached(sql)?.query_map(params![CHANGE], resource_row)?.collect()
}

/// None unless the change log has `known`. It lacks an old version, and one from before the database was put back.
pub(super) fn read_update(
    connection: &Connection,
    known: ResourcesVersion,
) -> sql::Result<Option<ResourceUpdate>> {
    // One statement, so that both parts see the same state.
    let sql = "SELECT kind, name, revision, record FROM resources WHERE revision > ?1
        UNION ALL SELECT kind, name, revision, record FROM resources WHERE kind = ?2 AND name = ?3";
    let after = signed(known.newest);
    let statement = connection.prepare_cached(sql)?;
    let rows = statement.query_map(params![after, CHANGE, change_name(after)], resource_row)?;
    Ok(update_from(known, rows.collect::<sql::Result<_>>()?))
}

fn update_from(known: ResourcesVersion, rows: Vec<ResourceRow>) -> Option<ResourceUpdate> {
    let version = ResourcesVersion::of(&rows);
    let (mut changes, written): (Vec<_>, Vec<_>) = rows.into_iter().partition(|row| row.kind == CHANGE);
    changes.swap_remove(changes.iter().position(|change| change.revision == known.newest)?);
    let mut deleted = Vec::new();
    for change in changes {
        deleted.extend(serde_json::from_str::<Vec<(String, String)>>(&change.record).ok()?);
    }
    Some(ResourceUpdate { version, deleted, written })
}

fn resource_row(row: &Row<'_>) -> sql::Result<ResourceRow> {
    Ok(ResourceRow {
        kind: row.get("kind")?,
        name: row.get("name")?,
        revision: unsigned(row, "revision")?,
        record: row.get("record")?,
    })
}

/// The names sort as their revisions do.
fn change_name(revision: i64) -> String {
    format!("{revision:020}")
}

/// Counts the change if it was made.
pub(super) fn apply(connection: &Connection, change: &ResourceChange) -> sql::Result<Applied> {
    if version(connection)? != change.expected {
        return Ok(Applied::default());
    }
    // By the clock, so that no revision is given twice after a database was put back to an earlier state.
    let revision = connection.clock()?.max(signed(change.expected.newest + 1));
    let mut writes = Batch::<()>::default();
    for ResourceWrite { kind, name, record } in &change.writes {
        match record {
            Some(record) => {
                let sql = "INSERT INTO resources (kind, name, revision, record) VALUES (?1, ?2, ?3, ?4)
                    ON CONFLICT (kind, name) DO UPDATE SET revision = excluded.revision, record = excluded.record";
                writes.execute(sql, params![kind, name, revision, record]);
            }
            None => {
                writes.execute("DELETE FROM resources WHERE kind = ?1 AND name = ?2", params![kind, name])
            }
        }
    }
    let deletions = change.writes.iter().filter(|write| write.record.is_none());
    let deleted: Vec<_> = deletions.map(|write| (write.kind, &write.name)).collect();
    if !change.writes.is_empty() {
        let sql = "INSERT INTO resources (kind, name, revision, record) VALUES (?1, ?2, ?3, ?4)";
        let record = serde_json::json!(deleted).to_string();
        writes.execute(sql, params![CHANGE, change_name(revision), revision, record]);
        let oldest = change_name((revision - CHANGE_KEPT).max(0));
        writes.execute("DELETE FROM resources WHERE kind = ?1 AND name < ?2", params![CHANGE, oldest]);
    }
    if !deleted.is_empty() {
        let sql =
            "INSERT INTO resources (kind, name, revision, record) VALUES ('latest-deletion', '', ?1, '{}')
            ON CONFLICT (kind, name) DO UPDATE SET revision = excluded.revision";
        writes.execute(sql, params![revision]);
    }
    writes.run(connection)?;
    history::append(connection, &change.history)?;
    // A later team of that name must not see what this one has done.
    for ended in change.writes.iter().filter(|write| write.kind == "team" && write.record.is_none()) {
        connection
            .prepare_cached("UPDATE history SET team = 'deleted/' || team WHERE team = ?1")?
            .execute(params![ended.name])?;
    }
    Ok(Applied { count: 1, ..Applied::default() })
}

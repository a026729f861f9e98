//! Reads and writes the table `resources`.

use super::Applied;
use super::column::{signed, unsigned};
use super::history::{self, HistoryEntry};
use super::sql::{self, Batch, Connection, params};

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
    count: u64,
    newest: u64,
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
        Self { count: rows.len() as u64, newest }
    }
}

pub(super) fn version(connection: &Connection) -> sql::Result<ResourcesVersion> {
    let sql = "SELECT count(*) AS count, coalesce(max(revision), 0) AS newest FROM resources";
    connection.query_row(sql, params![], |row| {
        Ok(ResourcesVersion { count: unsigned(row, "count")?, newest: unsigned(row, "newest")? })
    })
}

pub(super) fn read(connection: &Connection) -> sql::Result<Vec<ResourceRow>> {
    let statement = connection.prepare_cached("SELECT kind, name, revision, record FROM resources")?;
    let rows = statement.query_map(params![], |row| {
        Ok(ResourceRow {
            kind: row.get("kind")?,
            name: row.get("name")?,
            revision: unsigned(row, "revision")?,
            record: row.get("record")?,
        })
    })?;
    rows.collect()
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
    if change.writes.iter().any(|write| write.record.is_none()) {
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

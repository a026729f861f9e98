//! Reads and writes the table `credentials`.

use super::Applied;
use super::column::{limit, signed, unsigned};
use super::sql::{self, Connection, Row, params};

/// A row that all cores of the registry see.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CredentialRow {
    pub key: String,
    pub owner: String,
    pub record: String,
    /// From when on the row may be removed, in seconds since 1970.
    pub expires: u64,
}

/// Which rows are read.
#[derive(Clone, Debug)]
pub enum CredentialQuery {
    Key(String),
    /// The first rows between two keys, in their order.
    Range {
        after: String,
        before: String,
        owner: Option<String>,
        limit: usize,
    },
}

/// A change of one row.
#[derive(Clone, Debug)]
pub enum CredentialChange {
    Put(CredentialRow),
    /// Only while the row has the `expected` record, so that an update never brings a removed row back.
    Replace {
        row: CredentialRow,
        expected: String,
    },
    Remove {
        key: String,
    },
    /// Only while there is no row with its key, so that the first of several cores wins.
    Insert(CredentialRow),
}

pub(super) fn read(connection: &Connection, query: &CredentialQuery) -> sql::Result<Vec<CredentialRow>> {
    let select = |filter: &str| format!("SELECT key, owner, record, expires FROM credentials WHERE {filter}");
    match query {
        CredentialQuery::Key(key) => {
            connection.prepare_cached(&select("key = ?1"))?.query_map([key.as_str()], parse)?.collect()
        }
        CredentialQuery::Range { after, before, owner: None, limit: rows } => connection
            .prepare_cached(&select("key > ?1 AND key < ?2 ORDER BY key LIMIT ?3"))?
            .query_map(params![after, before, limit(*rows)], parse)?
            .collect(),
        CredentialQuery::Range { after, before, owner: Some(owner), limit: rows } => connection
            .prepare_cached(&select("key > ?1 AND key < ?2 AND owner = ?4 ORDER BY key LIMIT ?3"))?
            .query_map(params![after, before, limit(*rows), owner], parse)?
            .collect(),
    }
}

fn parse(row: &Row<'_>) -> sql::Result<CredentialRow> {
    Ok(CredentialRow {
        key: row.get("key")?,
        owner: row.get("owner")?,
        record: row.get("record")?,
        expires: unsigned(row, "expires")?,
    })
}

/// Counts the row if it was changed.
pub(super) fn apply(connection: &Connection, change: &CredentialChange) -> sql::Result<Applied> {
    let rows = match change {
        CredentialChange::Put(CredentialRow { key, owner, record, expires }) => {
            let now = connection.clock()? / 1_000_000;
            connection.prepare_cached("DELETE FROM credentials WHERE expires < ?1")?.execute([now])?;
            let sql = "INSERT INTO credentials (key, owner, record, expires) VALUES (?1, ?2, ?3, ?4)
                ON CONFLICT (key) DO UPDATE SET record = excluded.record, expires = excluded.expires";
            connection.prepare_cached(sql)?.execute(params![key, owner, record, signed(*expires)])?
        }
        CredentialChange::Insert(CredentialRow { key, owner, record, expires }) => {
            let sql = "INSERT INTO credentials (key, owner, record, expires) VALUES (?1, ?2, ?3, ?4)
                ON CONFLICT (key) DO NOTHING";
            connection.prepare_cached(sql)?.execute(params![key, owner, record, signed(*expires)])?
        }
        CredentialChange::Replace { row, expected } => connection
            .prepare_cached(
                "UPDATE credentials SET record = ?2, expires = ?3 WHERE key = ?1 AND record = ?4",
            )?
            .execute(params![row.key, row.record, signed(row.expires), expected])?,
        CredentialChange::Remove { key } => {
            connection.prepare_cached("DELETE FROM credentials WHERE key = ?1")?.execute([key.as_str()])?
        }
    };
    Ok(Applied { count: rows as u64, ..Applied::default() })
}

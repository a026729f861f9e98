//! Tests that copying a catalog omits nothing.

use std::collections::BTreeMap;
use std::sync::Arc;

use rusqlite::Connection;

use super::TABLES;
use crate::catalog::sql_catalog::SqlCatalog;
use crate::index::Index;

/// Tables that are not copied, and the log, which is a single row.
const LEFT_BEHIND: [&str; 19] = [
    "arrivals",
    "binding",
    "blobs",
    "confirmations",
    "deleted_manifests",
    "deleted_references",
    "deleted_repository",
    "deleted_tags",
    "duplicates",
    "leases",
    "log",
    "orphans",
    "removals",
    "sqlite_sequence",
    "sqlite_stat1",
    "sqlite_stat4",
    "totals",
    "upload_parts",
    "uploads",
];

#[tokio::test]
async fn every_column_of_every_table_is_copied_or_omitted_on_purpose() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("catalog.db");
    drop(SqlCatalog::open(&path, Arc::new(Index::new(0)), Default::default()).unwrap());
    let connection = Connection::open(path).unwrap();
    let sql =
        "SELECT t.name, c.name FROM sqlite_master t, pragma_table_info(t.name) c WHERE t.type = 'table'";
    let mut statement = connection.prepare(sql).unwrap();
    let mut found: BTreeMap<String, Vec<String>> = BTreeMap::new();
    let columns = statement.query_map([], |row| Ok((row.get(0)?, row.get(1)?))).unwrap();
    for (table, column) in columns.map(Result::unwrap) {
        found.entry(table).or_default().push(column);
    }
    found.retain(|table, _| !LEFT_BEHIND.contains(&table.as_str()));
    for columns in found.values_mut() {
        columns.sort_unstable();
    }
    let taken: BTreeMap<_, _> = TABLES
        .iter()
        .map(|table| {
            let mut columns: Vec<_> = table.columns.iter().map(|&column| column.to_owned()).collect();
            columns.sort_unstable();
            (table.name.to_owned(), columns)
        })
        .collect();
    assert_eq!(found, taken);
}

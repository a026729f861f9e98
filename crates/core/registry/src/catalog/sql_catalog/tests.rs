//! Tests of the catalog with its threads.

use std::sync::Arc;

use super::{SqlCatalog, migrate};
use crate::Error;
use crate::catalog::{Catalog, Change};
use crate::index::Index;
use crate::testing::new_manifest;

fn open(directory: &tempfile::TempDir) -> Result<SqlCatalog, Error> {
    SqlCatalog::open(&directory.path().join("catalog.db"), Arc::new(Index::new(1 << 20)), Default::default())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn concurrent_changes_share_commits() {
    let directory = tempfile::tempdir().unwrap();
    let catalog = open(&directory).unwrap();
    let puts = (0..500).map(|number| {
        let manifest = new_manifest(&format!("r{}", number % 8), &format!("v{number}"), number, true);
        catalog.apply(Change::PutManifest(Box::new(manifest)))
    });
    for applied in futures::future::join_all(puts).await {
        applied.unwrap();
    }
    let totals = catalog.stop().await.unwrap();
    assert_eq!(totals.changes, 500);
    assert!(totals.commits <= 100, "{} commits for 500 puts", totals.commits);
}

#[tokio::test]
async fn a_stopped_catalog_completes_accepted_changes_and_refuses_the_rest() {
    let directory = tempfile::tempdir().unwrap();
    let catalog = open(&directory).unwrap();
    let put = |number| catalog.apply(Change::PutManifest(Box::new(new_manifest("a", "v1", number, true))));
    let (taken, stopped) = tokio::join!(put(1), catalog.stop());
    taken.unwrap();
    assert_eq!(stopped.unwrap().changes, 1);
    assert!(matches!(put(2).await, Err(Error::Closed)));
    assert!(catalog.stop().await.is_none());
    assert_eq!(catalog.repositories("", 9).unwrap().len(), 1, "reads continue");
}

#[test]
fn a_catalog_of_a_newer_program_is_left_alone() {
    let directory = tempfile::tempdir().unwrap();
    let mut connection = super::connect(&directory.path().join("catalog.db")).unwrap();
    migrate::migrate(&mut connection).unwrap();
    migrate::migrate(&mut connection).unwrap();
    connection.connection.pragma_update(None, "user_version", 999).unwrap();
    assert!(matches!(
        open(&directory),
        Err(Error::CatalogVersion { found: 999, known: super::migrate::KNOWN })
    ));
}

#[test]
fn a_catalog_opens_where_a_symbolic_link_leads_to_it() {
    let directory = tempfile::tempdir().unwrap();
    std::fs::create_dir(directory.path().join("private")).unwrap();
    std::os::unix::fs::symlink("private", directory.path().join("data")).unwrap();
    super::connect(&directory.path().join("data/catalog.db")).unwrap();
    assert!(directory.path().join("private/catalog.db").exists());
}

#[test]
fn the_schema_passes_an_integrity_check() {
    let directory = tempfile::tempdir().unwrap();
    let mut connection = super::connect(&directory.path().join("catalog.db")).unwrap();
    migrate::migrate(&mut connection).unwrap();
    let connection = &connection.connection;
    let verdict: String = connection.query_row("PRAGMA integrity_check", [], |row| row.get(0)).unwrap();
    assert_eq!(verdict, "ok");
    let mode: String = connection.query_row("PRAGMA journal_mode", [], |row| row.get(0)).unwrap();
    let synchronous: i64 = connection.query_row("PRAGMA synchronous", [], |row| row.get(0)).unwrap();
    assert_eq!((mode.as_str(), synchronous), ("wal", 2), "2 is FULL");
}

#[test]
fn the_migration_records_the_plugins_that_only_the_event_log_names() {
    let directory = tempfile::tempdir().unwrap();
    let mut catalog = super::connect(&directory.path().join("catalog.db")).unwrap();
    migrate::migrate_to(&catalog, 10).unwrap();
    let subscribers = "INSERT INTO low_water_marks VALUES ('yum', 1), ('sink:ci', 1);
        INSERT INTO lane_cursors VALUES ('pypi', 'a', 1), ('yum', 'a', 1)";
    catalog.connection.execute_batch(subscribers).unwrap();
    migrate::migrate(&mut catalog).unwrap();
    let keys = "SELECT group_concat(key ORDER BY key) FROM credentials";
    let keys: String = catalog.connection.query_row(keys, [], |row| row.get(0)).unwrap();
    assert_eq!(keys, "plugin/pypi,plugin/yum");
}

//! What the writer guarantees: groups commit together, failures are isolated, acknowledged writes survive.

use futures::FutureExt as _;
use rusqlite::Connection;

use super::{Commit, Database, DatabaseError};

fn rows(connection: &Connection) -> rusqlite::Result<i64> {
    connection.query_row("SELECT count(*) FROM t", [], |row| row.get(0))
}

async fn open(directory: &tempfile::TempDir) -> Database {
    let database = Database::open(&directory.path().join("plugin.db")).unwrap();
    database
        .write(|c| c.execute_batch("CREATE TABLE IF NOT EXISTS t (n INTEGER PRIMARY KEY) STRICT"))
        .await
        .unwrap();
    database
}

#[tokio::test]
async fn what_was_answered_is_there_after_reopening() {
    let directory = tempfile::tempdir().unwrap();
    let database = open(&directory).await;
    database.write(|c| c.execute("INSERT INTO t VALUES (1)", [])).await.unwrap();
    database.close().await;
    assert!(matches!(database.write(rows).await, Err(DatabaseError::Closed)));
    assert_eq!(open(&directory).await.read(rows).await.unwrap(), 1);
}

#[tokio::test]
async fn a_failure_or_a_panic_rolls_back_only_itself() {
    let directory = tempfile::tempdir().unwrap();
    let database = open(&directory).await;
    let writes = (0..100).map(|n| {
        let database = database.clone();
        async move {
            let write = move |c: &Connection| {
                c.execute("INSERT INTO t VALUES (?1)", [n])?;
                assert!(n % 10 != 3, "one in ten panics after its insert");
                if n % 10 == 7 { c.execute("INSERT INTO t VALUES (?1)", [n]) } else { Ok(1) }
            };
            database.write(write).await
        }
    });
    let outcomes = futures::future::join_all(writes).await;
    let panicked = outcomes.iter().filter(|o| matches!(o, Err(DatabaseError::Panicked))).count();
    let refused = outcomes.iter().filter(|o| matches!(o, Err(DatabaseError::Refused(_)))).count();
    assert_eq!((panicked, refused), (10, 10));
    assert_eq!(database.read(rows).await.unwrap(), 80);
}

#[tokio::test]
async fn readers_cannot_write() {
    let directory = tempfile::tempdir().unwrap();
    let database = open(&directory).await;
    assert!(database.read(|c| c.execute("INSERT INTO t VALUES (1)", [])).await.is_err());
}

/// Submits a deferred insert, without waiting for it.
fn deferred(database: &Database, n: i64) -> impl Future<Output = Result<usize, DatabaseError>> {
    let insert = move |c: &Connection| c.execute("INSERT INTO t VALUES (?1)", [n]);
    let mut writing = Box::pin(database.write_when(Commit::Deferred, insert));
    assert!((&mut writing).now_or_never().is_none());
    writing
}

#[tokio::test]
async fn deferred_work_goes_with_the_next_write_or_alone_and_is_not_lost_at_the_end() {
    let directory = tempfile::tempdir().unwrap();
    let database = open(&directory).await;

    let first = deferred(&database, 1);
    assert_eq!(database.read(rows).await.unwrap(), 0);
    assert_eq!(database.write(rows).await.unwrap(), 1);
    first.await.unwrap();

    deferred(&database, 2).await.unwrap();
    assert_eq!(database.read(rows).await.unwrap(), 2);

    let last = deferred(&database, 3);
    database.close().await;
    last.await.unwrap();
    assert!(matches!(deferred(&database, 4).await, Err(DatabaseError::Closed)));
    assert_eq!(open(&directory).await.read(rows).await.unwrap(), 3);
}

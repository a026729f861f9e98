//! Tests of what changes cost, in calls of the database.

use std::cell::Cell;

use gossamer_events::Sequence;
use gossamer_oci::files::Expected;

use super::{Effects, apply};
use crate::catalog::sql::{Batch, Columns, Database, OnRow, Queued, Result, Value, ValueRef};
use crate::catalog::{Change, NewFiles, file_rows};
use crate::files::Write;
use crate::files::tests::{copy, delete, put};
use crate::quota::tests::check_usage;
use crate::testing::{Fixture, name, stamp};

/// Counts round trips and statements. A change has no use for the other calls.
struct Counting {
    database: Box<dyn Database>,
    counts: Cell<(usize, usize)>,
}

impl Counting {
    fn trip(&self, statements: usize) -> &dyn Database {
        let (trips, before) = self.counts.get();
        self.counts.set((trips + 1, before + statements));
        &*self.database
    }
}

impl Database for Counting {
    fn run(&self, sql: &str, parameters: &[ValueRef<'_>]) -> Result<usize> {
        self.trip(1).run(sql, parameters)
    }

    fn each(
        &self,
        sql: &str,
        parameters: &[ValueRef<'_>],
        row: &mut dyn FnMut(&dyn Columns) -> Result<bool>,
    ) -> Result<()> {
        self.trip(1).each(sql, parameters, row)
    }

    fn pipeline(&self, statements: &[Queued], row: &mut OnRow<'_>) -> Result<()> {
        self.trip(statements.len()).pipeline(statements, row)
    }

    /// It stands still, so that no machine is too slow.
    fn clock(&self) -> Result<i64> {
        self.trip(1);
        Ok(0)
    }

    fn begin(&self, _: bool) -> Result<()> {
        unreachable!()
    }
    fn begin_reading(&self) -> Result<()> {
        unreachable!()
    }
    fn commit(&self, _: Option<Sequence>) -> Result<()> {
        unreachable!()
    }
    fn roll_back(&self) -> Result<()> {
        unreachable!()
    }
    fn in_transaction(&self) -> bool {
        unreachable!()
    }
    fn finish(&self) -> Result<()> {
        unreachable!()
    }
    fn fill(&self, _: &str, _: &[&str], _: &[Vec<Value>]) -> Result<()> {
        unreachable!()
    }
    fn is_alone(&self) -> Result<bool> {
        unreachable!()
    }
}

/// The round trips and statements of a commit in which every write changes its tag.
fn cost(fixture: &Fixture, repository: &str, writes: Vec<Write>) -> (usize, usize) {
    let new = NewFiles {
        repository: name(repository),
        writes,
        revisions: Vec::new(),
        collects_replaced: true,
        is_repeated: false,
        identities: Default::default(),
        stamp: stamp(),
    };
    let counting = Counting { database: fixture.database(), counts: Cell::default() };
    let change = Change::CommitFiles(Box::new(new));
    let applied = counting.database.transaction(|| Ok(apply(&counting, &change, &mut Effects::default())));
    assert!(applied.unwrap().unwrap().moves.iter().all(|moved| moved.is_change()));
    counting.counts.get()
}

#[tokio::test]
async fn a_commit_takes_few_round_trips_however_many_changes_it_has() {
    let fixture = Fixture::new().await;
    fixture.store_files("r", &["first"], "x").await;
    assert_eq!(cost(&fixture, "r", vec![put("one", "x")]), (3, 16));
    let each = |write: fn(&str) -> Write| (0..1_000).map(|number| write(&number.to_string())).collect();
    // The last two also remove and record the manifests that the files had.
    for (repository, writes, trips_max, statements_each) in [
        ("r", each(|file| Write { expected: Some(Expected::AbsentOrSame), ..put(file, "x") }), 11, 9),
        ("copies", each(|file| copy(file, "x", "r")), 11, 9),
        ("r", each(|file| put(file, "")), 16, 23),
        ("r", each(delete), 14, 15),
    ] {
        let (trips, statements) = cost(&fixture, repository, writes);
        assert!(trips <= trips_max && statements <= statements_each * 1_000 + 20, "{trips} and {statements}");
    }
    assert_eq!(fixture.names("r").await, ["first", "one"]);
    assert_eq!(fixture.names("copies").await.len(), 1_000);
    check_usage(&fixture, "copies").await;
    let database = fixture.database();
    assert!(file_rows::mismatches(&*database).unwrap().is_empty());
    let counted = "SELECT head FROM log WHERE (head, events, bytes) = (SELECT max(sequence), count(*), sum(bytes) FROM events)";
    assert_eq!(database.integer(counted).unwrap(), 6_002);
}

#[tokio::test]
async fn a_batch_runs_in_order_and_its_failure_leaves_the_connection_usable() {
    let fixture = Fixture::new().await;
    let database = fixture.database();
    let insert = |numbers: Vec<i64>| {
        let mut batch = Batch::<Vec<(i64, i64)>>::default();
        for number in numbers {
            batch.execute("INSERT INTO damage (sequence, reason, found) VALUES (?1, '', 0)", [number]);
            batch.query(
                "SELECT max(sequence) AS last FROM damage WHERE sequence >= ?1",
                [number],
                move |seen, row| {
                    seen.push((number, row.get("last")?));
                    Ok(())
                },
            );
        }
        database.transaction(|| batch.run(&*database))
    };
    let refused = insert(vec![1, 1, 2]).unwrap_err();
    assert!(format!("{refused:?}").to_lowercase().contains("unique"), "{refused:?}");
    assert!(insert((0..2_100).collect()).unwrap().into_iter().eq((0..2_100).map(|number| (number, number))));
}

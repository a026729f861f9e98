//! Tests of single batches, without the thread.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use gossamer_events::{Found, Sequence};
use tokio::sync::{oneshot, watch};

use super::{Continuity, Job, Totals, Writer};
use crate::Error;
use crate::catalog::sql_catalog::read;
use crate::catalog::sqlite::{connect, migrate::migrate};
use crate::catalog::{Applied, Change};
use crate::index::Index;
use crate::testing::{name, new_manifest, stamp};

type Answer = oneshot::Receiver<Result<Applied, Error>>;

fn writer(directory: &tempfile::TempDir) -> (Writer, watch::Receiver<Sequence>) {
    writer_with(directory, |_| {})
}

fn writer_with(
    directory: &tempfile::TempDir,
    prepare: impl FnOnce(&mut rusqlite::Connection),
) -> (Writer, watch::Receiver<Sequence>) {
    let mut connection = connect(&directory.path().join("catalog.db")).unwrap();
    migrate(&mut connection).unwrap();
    prepare(&mut connection.connection);
    let (head, seen) = watch::channel(Sequence::ZERO);
    let index = Arc::new(Index::new(1 << 20));
    let connection = Box::new(connection);
    let quotas = Default::default();
    (
        Writer {
            protection: Arc::default(),
            connection,
            index,
            quotas,
            head,
            continuity: Continuity::of_file(true),
            totals: Totals::default(),
        },
        seen,
    )
}

fn jobs(changes: impl IntoIterator<Item = Change>) -> (Vec<Job>, Vec<Answer>) {
    changes
        .into_iter()
        .map(|change| {
            let (answer, answered) = oneshot::channel();
            (Job { change, requester: None, answer }, answered)
        })
        .unzip()
}

#[test]
fn a_batch_is_one_commit_and_a_refused_change_affects_only_itself() {
    let directory = tempfile::tempdir().unwrap();
    let (mut writer, head) = writer(&directory);
    let (batch, answers) = jobs([
        Change::PutManifest(Box::new(new_manifest("a", "v1", 1, true))),
        Change::PutManifest(Box::new(new_manifest("a", "v2", 2, false))), // its blobs are missing
        Change::DeleteRepository { repository: name("unknown"), stamp: stamp() },
        Change::PutManifest(Box::new(new_manifest("b", "v1", 1, true))),
    ]);
    writer.commit(batch);
    let results: Vec<_> = answers.into_iter().map(|answer| answer.blocking_recv().unwrap()).collect();
    assert_eq!(results[0].as_ref().unwrap().sequence, Some(Sequence::new(1)));
    assert!(matches!(results[1], Err(Error::ManifestBlobUnknown(_))));
    assert!(matches!(results[2], Err(Error::NameUnknown(_))));
    assert_eq!(results[3].as_ref().unwrap().sequence, Some(Sequence::new(2)), "no gap");
    assert_eq!(writer.totals, Totals { commits: 1, changes: 4 });
    assert_eq!(*head.borrow(), Sequence::new(2));
}

#[test]
fn a_refused_change_is_no_longer_in_the_index_or_the_tables() {
    let directory = tempfile::tempdir().unwrap();
    let (mut writer, _head) = writer(&directory);
    let refused = new_manifest("a", "v1", 1, false);
    let (batch, _answers) = jobs([Change::PutManifest(Box::new(refused))]);
    writer.commit(batch);
    for table in ["repositories", "manifests", "contents", "tags", "events"] {
        let sql = format!("SELECT count(*) FROM {table}");
        let rows = writer.connection.integer(&sql).unwrap();
        assert_eq!(rows, 0, "{table}");
    }
}

#[test]
fn a_full_database_refuses_changes_and_recovers() {
    let directory = tempfile::tempdir().unwrap();
    let (mut writer, head) = writer(&directory);
    let pages = writer.connection.integer("PRAGMA page_count").unwrap();
    let set_limit = |writer: &Writer, pages: i64| {
        let sql = format!("PRAGMA max_page_count = {pages}");
        writer.connection.integer(&sql).unwrap();
    };
    set_limit(&writer, pages);
    let fill = |number| Change::PutManifest(Box::new(new_manifest("a", "v1", number, true)));
    let (batch, answers) = jobs((0..40).map(fill));
    writer.commit(batch);
    for answer in answers {
        assert!(matches!(answer.blocking_recv().unwrap(), Err(Error::StorageFull)));
    }
    assert_eq!(*head.borrow(), Sequence::ZERO);
    set_limit(&writer, pages + 1_000);
    let (batch, answers) = jobs((0..40).map(fill));
    writer.commit(batch);
    let sequences = answers.into_iter().map(|answer| answer.blocking_recv().unwrap().unwrap().sequence);
    assert!(sequences.eq((1..=40).map(|number| Some(Sequence::new(number)))));
}

#[test]
fn a_read_only_database_is_reported() {
    let directory = tempfile::tempdir().unwrap();
    let (mut writer, _head) = writer(&directory);
    writer.connection.execute("PRAGMA query_only = ON").unwrap();
    let (batch, answers) = jobs([Change::PutManifest(Box::new(new_manifest("a", "v1", 1, true)))]);
    writer.commit(batch);
    for answer in answers {
        assert!(matches!(answer.blocking_recv().unwrap(), Err(Error::ReadOnly)));
    }
}

/// The steps of SQLite to rebuild a trimmed event, to delete a manifest, and per manifest to delete the repository.
fn steps_among(manifests: u32) -> [u64; 3] {
    let (directory, steps) = (tempfile::tempdir().unwrap(), Arc::new(AtomicU64::new(0)));
    // As a release has left it, or an operator's ANALYZE of a small registry.
    writer(&directory).0.connection.execute("DELETE FROM sqlite_stat1").unwrap();
    let counted = Arc::clone(&steps);
    let count = move || counted.fetch_add(1, Ordering::Relaxed) == u64::MAX;
    let (mut writer, _head) =
        writer_with(&directory, |connection| connection.progress_handler(1, Some(count)).unwrap());
    let manifest = |number| new_manifest("a", &format!("v{number}"), number, true);
    writer.commit(jobs((1..=manifests).map(|number| Change::PutManifest(Box::new(manifest(number))))).0);
    writer.connection.execute("DELETE FROM events").unwrap();

    steps.store(0, Ordering::Relaxed);
    for sequence in 1..=10 {
        let found = read::one(&*writer.connection, &name("a"), Sequence::new(sequence)).unwrap();
        assert!(matches!(found, Found::Whole(_)));
    }
    let rebuilding = steps.swap(0, Ordering::Relaxed);
    let [one, all] = [
        Change::DeleteManifest {
            repository: name("a"),
            digest: manifest(1).manifest.digest,
            with_platforms: false,
            stamp: stamp(),
        },
        Change::DeleteRepository { repository: name("a"), stamp: stamp() },
    ]
    .map(|change| {
        writer.transact(&mut [(change, None)]).unwrap().remove(0).unwrap();
        steps.swap(0, Ordering::Relaxed)
    });
    [rebuilding, one, all / u64::from(manifests)]
}

#[test]
fn the_work_for_one_manifest_does_not_grow_with_its_repository() {
    let (few, many) = (steps_among(10), steps_among(1_000));
    assert!(few.iter().zip(many).all(|(few, many)| many < 2 * few), "{few:?} among 10, {many:?} among 1000");
}

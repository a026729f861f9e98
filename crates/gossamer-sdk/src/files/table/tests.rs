//! The list of files follows the events, in whatever order and however often they arrive.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use crate::{Action, Event};
use rusqlite::Connection;

use super::{Correction, Cursor, apply, by_name, by_tag, correct, create, list};
use crate::files::event::tests::{change, event, manifest};

const FILES: &str = "artifacts/static/docs/files";
const DOCS: &str = "artifacts/static/docs";

struct Table(Connection);

impl Table {
    fn new() -> Self {
        let connection = Connection::open_in_memory().unwrap();
        create(&connection, "files").unwrap();
        Self(connection)
    }

    fn see(&self, event: &Event) {
        if let Some((repository, change)) = change(event) {
            apply(&self.0, repository.as_str(), &change).unwrap();
        }
    }

    fn names(&self) -> Vec<String> {
        list(&self.0, DOCS, None, 100).unwrap().into_iter().map(|file| file.name).collect()
    }
}

fn put(tag: &str, title: &str, content: &str) -> Event {
    event(FILES, Action::ManifestPut, Some(tag), &manifest(title, content))
}

fn delete(title: &str, content: &str) -> Event {
    event(FILES, Action::ManifestDelete, None, &manifest(title, content))
}

#[test]
fn a_file_can_be_found_by_tag_and_by_name() {
    let table = Table::new();
    table.see(&put("t", "hello.txt", "hello"));
    let file = by_tag(&table.0, DOCS, "t").unwrap().unwrap();
    assert_eq!(by_name(&table.0, DOCS, "hello.txt").unwrap(), Some(file));
    assert_eq!(by_tag(&table.0, "artifacts/static/other", "t").unwrap(), None);
}

#[test]
fn deleting_an_old_manifest_leaves_the_row_of_the_new_one() {
    let table = Table::new();
    table.see(&put("t", "hello.txt", "old"));
    table.see(&put("t", "hello.txt", "new"));
    table.see(&delete("hello.txt", "old"));
    table.see(&event(FILES, Action::TagDelete, Some("t"), &manifest("hello.txt", "old")));
    assert_eq!(by_tag(&table.0, DOCS, "t").unwrap().unwrap().size, 3);
    table.see(&delete("hello.txt", "new"));
    assert!(table.names().is_empty());
}

#[test]
fn events_may_come_again() {
    let table = Table::new();
    for _ in 0..2 {
        table.see(&put("t", "hello.txt", "hello"));
    }
    assert_eq!(table.names(), ["hello.txt"]);
    for _ in 0..2 {
        table.see(&delete("hello.txt", "hello"));
    }
    assert!(table.names().is_empty());
}

#[test]
fn a_correction_gives_way_to_an_event() {
    let table = Table::new();
    table.see(&put("t", "hello.txt", "old"));
    let old = by_tag(&table.0, DOCS, "t").unwrap().unwrap();
    let gone = Correction { tag: old.tag.clone(), known: Some(old.manifest), file: None };
    table.see(&put("t", "hello.txt", "new"));
    correct(&table.0, DOCS, &gone).unwrap();
    assert_eq!(table.names(), ["hello.txt"]);
    let new = by_tag(&table.0, DOCS, "t").unwrap().unwrap();
    correct(&table.0, DOCS, &Correction { known: Some(new.manifest), ..gone }).unwrap();
    assert!(table.names().is_empty());
}

#[test]
fn pages_cover_every_file_once_in_the_order_of_names() {
    let table = Table::new();
    for (number, name) in ["d", "a", "c", "b", "a"].into_iter().enumerate() {
        table.see(&put(&format!("t{number}"), name, name));
    }
    let mut after = None;
    let mut names = Vec::new();
    loop {
        let page = list(&table.0, DOCS, after.as_ref(), 2).unwrap();
        let Some(last) = page.last() else { break };
        after = Some(Cursor { name: last.name.clone(), tag: last.tag.to_string() });
        names.extend(page.into_iter().map(|file| file.name));
    }
    assert_eq!(names, ["a", "a", "b", "c", "d"]);
}

#[test]
fn a_deleted_repository_leaves_nothing() {
    let table = Table::new();
    table.see(&event(FILES, Action::TagPut, Some("t"), "no manifest"));
    table.see(&put("t", "hello.txt", "hello"));
    let logged = || table.0.query_row("SELECT count(*) FROM logs", [], |row| row.get::<_, i64>(0)).unwrap();
    assert_eq!(logged(), 1);
    table.see(&event(FILES, Action::RepositoryDelete, None, ""));
    assert!(table.names().is_empty());
    assert_eq!(logged(), 0);
}

#[test]
fn finding_and_deleting_a_file_takes_no_longer_among_many() {
    let steps = |files: u32| {
        let mut table = Table::new();
        (0..files).for_each(|number| table.see(&put(&format!("t{number}"), &format!("f{number}"), "")));
        let steps = Arc::new(AtomicU64::new(0));
        let counted = Arc::clone(&steps);
        let count = move || counted.fetch_add(1, Ordering::Relaxed) == u64::MAX;
        table.0.progress_handler(1, Some(count)).unwrap();
        assert!(by_name(&table.0, DOCS, "f1").unwrap().is_some());
        assert_eq!(list(&table.0, DOCS, None, 2).unwrap().len(), 2);
        table.see(&delete("f1", ""));
        assert_eq!(by_name(&table.0, DOCS, "f1").unwrap(), None);
        steps.load(Ordering::Relaxed)
    };
    let (few, many) = (steps(10), steps(1_000));
    assert!(many < 2 * few, "{few} steps of SQLite among 10 files, {many} among 1000");
}

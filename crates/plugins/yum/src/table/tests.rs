//! The tables follow the events, and a change affects only one chunk.

use gossamer_sdk::Digest;
use rusqlite::Connection;
use time::OffsetDateTime;

use super::{chunks, create, packages, remove, repositories};
use crate::elements::{Codec, Member, Packed};
use crate::event::{Gone, Pushed};
use crate::metadata::Elements;
use crate::package::{About, Package};
use crate::repository::{FileName, Part, Repository};
use crate::rpm_file::tests::{read, rpm};

struct Table {
    connection: Connection,
    epel: Repository,
}

impl Table {
    fn new() -> Self {
        let connection = Connection::open_in_memory().unwrap();
        connection.pragma_update(None, "foreign_keys", true).unwrap();
        create(&connection).unwrap();
        Self { connection, epel: "artifacts/yum/epel/9".parse().unwrap() }
    }

    /// Adds a package whose elements have this many bytes.
    fn put(&self, name: &str, content: &str, bytes: usize) {
        let file: FileName = format!("{name}-1-1.noarch.rpm").parse().unwrap();
        let pushed = Pushed {
            tag: file.tag().unwrap(),
            manifest: manifest(content),
            id: Digest::sha256(content.as_bytes()),
            size: content.len() as u64,
            file,
            time: OffsetDateTime::UNIX_EPOCH,
        };
        let about = About::of(&read(&rpm(name, "1")).unwrap());
        let elements =
            Elements { primary: "x".repeat(bytes), filelists: String::new(), other: String::new() };
        let elements = Packed::new(&elements).unwrap();
        packages::put(&self.connection, &self.epel, &Package { pushed, about }, &elements).unwrap();
    }

    fn names(&self) -> Vec<String> {
        let list = packages::list(&self.connection, &self.epel, "", 1000).unwrap();
        list.into_iter().map(|package| package.about.name).collect()
    }

    fn remove(&self, gone: &Gone) -> bool {
        remove(&self.connection, &self.epel, Part::Packages, gone).unwrap()
    }

    /// Compresses the stale chunks and returns their number.
    fn compress(&self) -> usize {
        let stale = chunks::stale(&self.connection, &self.epel, Codec::Gzip).unwrap();
        for chunk in &stale {
            let member =
                Member::of(&chunks::elements(&self.connection, *chunk).unwrap(), Codec::Gzip).unwrap();
            chunks::put_member(&self.connection, *chunk, &member).unwrap();
        }
        stale.len()
    }

    fn chunks(&self) -> usize {
        let mut count = 0;
        chunks::walk(&self.connection, &self.epel, |_| {
            count += 1;
            true
        })
        .unwrap();
        count
    }
}

fn manifest(content: &str) -> Digest {
    Digest::sha256(format!("manifest of {content}").as_bytes())
}

#[test]
fn a_package_that_comes_again_is_no_change() {
    let table = Table::new();
    table.put("hello", "a", 10);
    let before = repositories::progress(&table.connection, &table.epel).unwrap();
    table.put("hello", "a", 10);
    assert_eq!(repositories::progress(&table.connection, &table.epel).unwrap(), before);
    table.put("hello", "b", 10);
    assert_eq!(table.names(), ["hello"]);
    // The old manifest is deleted after the new one was pushed, which must not remove the package.
    assert!(!table.remove(&Gone::Manifest(manifest("a"))));
    assert!(table.remove(&Gone::Manifest(manifest("b"))));
    assert!(table.names().is_empty());
}

#[test]
fn a_change_touches_one_chunk() {
    let table = Table::new();
    for number in 0..40 {
        table.put(&format!("p{number}"), &format!("{number}"), 64 * 1024);
    }
    assert_eq!((table.compress(), table.chunks()), (10, 10));
    table.put("p7", "another", 64 * 1024);
    assert_eq!(table.compress(), 1);
    assert!(table.remove(&Gone::Manifest(manifest("13"))));
    assert_eq!(table.compress(), 1);
    table.put("new", "new", 64 * 1024);
    assert_eq!((table.compress(), table.chunks()), (1, 10));
    assert_eq!(chunks::count(&table.connection, &table.epel).unwrap(), 40);
}

#[test]
fn a_chunk_that_changes_while_it_is_compressed_stays_stale() {
    let table = Table::new();
    table.put("a", "a", 10);
    let stale = chunks::stale(&table.connection, &table.epel, Codec::Gzip).unwrap();
    let member = Member::of(&chunks::elements(&table.connection, stale[0]).unwrap(), Codec::Gzip).unwrap();
    table.put("b", "b", 10);
    chunks::put_member(&table.connection, stale[0], &member).unwrap();
    assert_eq!(table.compress(), 1);
    // A chunk that was deleted in the meantime does not come back.
    table.put("c", "c", 10);
    let stale = chunks::stale(&table.connection, &table.epel, Codec::Gzip).unwrap();
    table.remove(&Gone::Everything);
    chunks::put_member(&table.connection, stale[0], &member).unwrap();
    assert_eq!(table.chunks(), 0);
}

#[test]
fn pages_cover_every_package_once_in_the_order_of_names() {
    let table = Table::new();
    for name in ["d", "a", "c", "b"] {
        table.put(name, name, 10);
    }
    let first = packages::list(&table.connection, &table.epel, "", 3).unwrap();
    let after = first.last().unwrap().pushed.file.as_str();
    let second = packages::list(&table.connection, &table.epel, after, 3).unwrap();
    let names: Vec<_> = first.iter().chain(&second).map(|package| package.about.name.as_str()).collect();
    assert_eq!(names, ["a", "b", "c", "d"]);
}

#[test]
fn a_chunk_that_takes_the_place_of_another_is_not_taken_for_it() {
    let table = Table::new();
    table.put("a", "old", 10);
    let stale = chunks::stale(&table.connection, &table.epel, Codec::Gzip).unwrap();
    let member = Member::of(&chunks::elements(&table.connection, stale[0]).unwrap(), Codec::Gzip).unwrap();
    table.put("a", "new", 10);
    chunks::put_member(&table.connection, stale[0], &member).unwrap();
    assert_eq!(table.compress(), 1);
}

#[test]
fn a_deleted_repository_has_no_metadata_until_something_comes() {
    for order in [[Part::Packages, Part::Repodata], [Part::Repodata, Part::Packages]] {
        let table = Table::new();
        let progress = || repositories::progress(&table.connection, &table.epel).unwrap();
        table.put("a", "a", 10);
        for part in order {
            assert!(!progress().is_deleted);
            remove(&table.connection, &table.epel, part, &Gone::Everything).unwrap();
        }
        assert!(progress().is_deleted && progress().is_behind());
        repositories::published(&table.connection, &table.epel, progress().changes).unwrap();
        assert!(repositories::behind(&table.connection).unwrap().is_empty());
        table.put("a", "a", 10);
        assert!(!progress().is_deleted);
        assert_eq!(repositories::behind(&table.connection).unwrap(), std::slice::from_ref(&table.epel));
    }
    // Also if nothing was known about the repository.
    let table = Table::new();
    remove(&table.connection, &table.epel, Part::Repodata, &Gone::Everything).unwrap();
    assert!(repositories::progress(&table.connection, &table.epel).unwrap().is_deleted);
}

#[test]
fn metadata_is_known_by_what_it_is_made_of() {
    let table = Table::new();
    let contents = || super::contents(&table.connection, &table.epel).unwrap();
    assert_eq!(contents(), None);
    table.put("a", "a", 10);
    let one = contents();
    table.put("b", "b", 10);
    assert_ne!(contents(), one);
    table.remove(&Gone::Manifest(manifest("b")));
    assert_eq!(contents(), one);
}

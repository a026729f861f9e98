//! Tests of the index on its own: leases, marks and limits.

use std::collections::HashMap;

use gossamer_oci::Digest;

use super::{Found, Index, Key, Lease, Value};
use crate::catalog::StoredBlob;
use crate::testing::name;

fn blob(size: u64) -> Value {
    Value::Blob(StoredBlob { size, location: None })
}

fn key(number: u32) -> Key {
    Key::blob(&name("a"), &Digest::sha256(&number.to_be_bytes()))
}

fn lease(index: &Index, key: Key) -> Lease<'_> {
    match index.find(key) {
        Found::Miss(lease) => lease,
        Found::Hit(value) => panic!("found {value:?}"),
    }
}

fn commit(index: &Index, key: Key, value: Option<Value>, committed: bool) {
    let effects = HashMap::from([(key, value)]);
    index.begin(effects.keys());
    index.finish(effects, committed);
}

#[test]
fn a_reader_fills_in_what_it_read() {
    let index = Index::new(1 << 20);
    lease(&index, key(1)).fill(blob(7));
    assert_eq!(index.get(&key(1)), Some(blob(7)));
    drop(lease(&index, key(2)));
    lease(&index, key(2)).fill(blob(8));
    assert_eq!(index.get(&key(2)), Some(blob(8)), "a dropped lease does not block the next one");
}

#[test]
fn a_value_read_before_a_commit_cannot_be_stored_after_it() {
    let index = Index::new(1 << 20);
    for committed in [true, false] {
        let stale = lease(&index, key(1));
        commit(&index, key(1), None, committed);
        stale.fill(blob(1));
        assert_eq!(index.get(&key(1)), None);

        let stale = lease(&index, key(1));
        commit(&index, key(1), None, committed);
        let fresh = lease(&index, key(1));
        stale.fill(blob(1));
        assert_eq!(index.get(&key(1)), None, "it does not fill another reader's lease either");
        drop(fresh);
    }
    let stale = lease(&index, key(1));
    commit(&index, key(1), Some(blob(2)), true);
    stale.fill(blob(1));
    assert_eq!(index.get(&key(1)), Some(blob(2)));
}

#[test]
fn readers_ask_the_catalog_while_a_writer_commits() {
    let index = Index::new(1 << 20);
    lease(&index, key(1)).fill(blob(1));
    let effects = HashMap::from([(key(1), Some(blob(2)))]);
    index.begin(effects.keys());
    assert_eq!(index.get(&key(1)), None, "the old value may become outdated at any moment");
    lease(&index, key(1)).fill(blob(1));
    assert_eq!(index.get(&key(1)), None, "a value read now may already be outdated");
    index.finish(effects, true);
    assert_eq!(index.get(&key(1)), Some(blob(2)));
}

#[test]
fn a_deleted_repository_has_no_entry_from_before_or_during_its_deletion() {
    for committed in [true, false] {
        let (index, other) = (Index::new(1 << 20), Key::blob(&name("a/b"), &Digest::sha256(b"")));
        lease(&index, other.clone()).fill(blob(0));
        (0..100).for_each(|number| lease(&index, key(number)).fill(blob(1)));
        let before = lease(&index, key(100));
        let effects = HashMap::from([(key(101), Some(blob(1))), (Key::all(&name("a")), None)]);
        index.begin(effects.keys());
        assert_eq!(index.get(&key(0)), None);
        lease(&index, key(102)).fill(blob(1));
        let during = lease(&index, key(103));
        index.finish(effects, committed);
        before.fill(blob(1));
        during.fill(blob(1));
        assert_eq!((0..=103).find(|number| index.get(&key(*number)).is_some()), None);
        assert_eq!(index.get(&other), Some(blob(0)));
        lease(&index, key(0)).fill(blob(2));
        assert_eq!(index.get(&key(0)), Some(blob(2)));
    }
}

#[test]
fn a_failed_commit_leaves_no_trace() {
    let index = Index::new(1 << 20);
    lease(&index, key(1)).fill(blob(1));
    commit(&index, key(1), Some(blob(2)), false);
    assert_eq!(index.get(&key(1)), None);
    lease(&index, key(1)).fill(blob(1));
    assert_eq!(index.get(&key(1)), Some(blob(1)));
}

#[test]
fn the_size_is_limited_and_used_entries_stay() {
    let index = Index::new(256 << 10);
    let often = key(0);
    lease(&index, often.clone()).fill(blob(0));
    for number in 1..20_000 {
        if let Found::Miss(lease) = index.find(key(number)) {
            lease.fill(blob(1));
        }
        assert_eq!(index.get(&often), Some(blob(0)), "at {number}");
    }
    let kept = (0..20_000).filter(|number| index.get(&key(*number)).is_some()).count();
    assert!((64..=512).contains(&kept), "{kept} entries of 512 bytes in 256 KiB");
    // Changing the same entries forever does not grow the queue either.
    for _ in 0..10_000 {
        commit(&index, often.clone(), Some(blob(1)), true);
    }
    let places: usize = index.shards.iter().map(|shard| shard.read().unwrap().places()).sum();
    assert!(places < 4_096, "{places}");
}

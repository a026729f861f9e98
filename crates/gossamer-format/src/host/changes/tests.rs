//! Plans, applied to a table of files.

use std::collections::BTreeMap;

use gossamer_sdk::Digest;
use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use serde_json::json;

use super::*;
use crate::Facts;

fn apply(table: &mut BTreeMap<String, Row>, plan: Plan) {
    for change in plan.steps.concat() {
        let before = table.remove(change.name().as_str()).map(|row| row.manifest);
        assert!(change.expected().is_none_or(|expected| expected.holds(before)));
        let Change::Put(put) = change else { continue };
        let listed = json!({
            "name": put.name, "digest": put.digest, "size": put.size, "package": put.package, "version": put.version,
            "facts": put.facts, "manifest": Digest::sha256(format!("{put:?}").as_bytes()), "naming": "sha256", "tag": "t",
            "layer": 0, "media_type": "a/b", "artifact_type": "a/b", "time": "2026-01-01T00:00:00Z",
        });
        let row = Row::read(&serde_json::from_str(&listed.to_string()).unwrap());
        table.insert(put.name.to_string(), row.unwrap().unwrap());
    }
}

#[test]
fn facts_beyond_what_the_registry_takes_come_back() {
    let facts =
        Facts::new(&(0..8000).map(|number| format!("./locale/{number}/index.js")).collect::<Vec<_>>())
            .unwrap();
    let file = row::of_content(File { facts: facts.clone(), ..File::new("a", "p", "1") }, b"");
    let mut table = BTreeMap::new();
    apply(&mut table, of_upload(&[file], &[]).unwrap());
    assert_eq!(table["a"].file.facts.as_str(), facts.as_str());
}

#[test]
fn a_deletion_is_one_commit_as_far_as_the_registry_takes_it() {
    let file = |number: u16| row::of_content(File::new(number.to_string(), "p", "1"), b"");
    let mut table = BTreeMap::new();
    apply(&mut table, of_upload(&Vec::from_iter((0..501).map(file)), &[]).unwrap());
    let commits = of_deletion(table.values().collect(), false).unwrap().into_commits().unwrap();
    assert_eq!(Vec::from_iter(commits.iter().map(Vec::len)), [1000, 2]);
}

#[test]
fn only_the_same_content_counts_as_published_for_a_retry() {
    let upload = |content| [row::of_content(File { kind: Kind::Once, ..File::new("a", "p", "1") }, content)];
    let mut table = BTreeMap::new();
    assert!(!is_published(&upload(b"one"), &[]));
    apply(&mut table, of_upload(&upload(b"one"), &[]).unwrap());
    let rows = Vec::from_iter(table.values().cloned());
    assert!(is_published(&upload(b"one"), &rows) && !is_published(&upload(b"two"), &rows));
    apply(&mut table, of_deletion(rows.iter().collect(), false).unwrap());
    assert!(!is_published(&upload(b"one"), &Vec::from_iter(table.into_values())));
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn a_name_never_gets_other_content(steps in prop::collection::vec((0..3_usize, prop::option::of(0..2_u8)), 0..20)) {
        let (mut table, mut first) = (BTreeMap::new(), BTreeMap::new());
        for (number, content) in steps {
            let (name, kind) = (number.to_string(), [Kind::Immutable, Kind::Once, Kind::Mutable][number]);
            let rows: Vec<Row> = table.values().cloned().collect();
            let Some(content) = content else {
                let plan = of_deletion(table.get(&name).into_iter().collect(), false).unwrap();
                apply(&mut table, plan);
                prop_assert!(!table.contains_key(&name));
                prop_assert_eq!(table.contains_key(&(name + DELETED)), first.contains_key(&number));
                continue;
            };
            let plan = of_upload(&[row::of_content(File { kind, ..File::new(&name, "p", "1") }, &[content])], &rows);
            let may_follow = |first: &u8| kind == Kind::Mutable || (kind == Kind::Immutable && *first == content);
            prop_assert_eq!(plan.is_ok(), first.get(&number).is_none_or(may_follow));
            first.entry(number).or_insert(content);
            if let Ok(plan) = plan {
                apply(&mut table, plan);
                prop_assert_eq!(table[&name].digest, Digest::sha256(&[content]));
            }
        }
    }
}

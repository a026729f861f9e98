//! Tests of generated summaries.

use proptest::collection::btree_map;
use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use super::*;
use crate::delta::Delta;
use crate::object::Directory;

fn id() -> impl Strategy<Value = Id> {
    any::<[u8; 32]>().prop_map(|bytes| Id::of(&bytes).unwrap())
}

fn commit(id: Id) -> Commit {
    let root = Directory { tree: id, meta: id };
    Commit { id, size: 1, time_seconds: 1, metadata: Dictionary::default(), parent: None, root }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn a_summary_has_its_refs_and_deltas_and_inherits_no_redirection(
        refs in btree_map("refs/(heads|heads/app/a/b|mirrors/org\\.[ab])/[a-c]{1,3}", id(), 0..8),
        deltas in btree_map((id(), prop::option::of(id())).prop_map(|(to, from)| Delta { to, from }), id(), 0..4),
    ) {
        let heads = refs.iter().map(|(path, id)| (path.clone(), commit(*id))).collect();
        let mut inherited = Dictionary::default();
        inherited.set("xa.title", "s", b"Apps\0");
        inherited.set("xa.redirect-url", "s", b"https://example.org\0");
        let summary = Summary::read(&write(&heads, &deltas, inherited, 1)).unwrap();
        prop_assert_eq!(&summary.refs, &refs);
        prop_assert_eq!(&summary.deltas(), &deltas);
        prop_assert_eq!(summary.metadata.text("xa.title"), Some("Apps"));
        prop_assert!(!summary.metadata.has("xa.redirect-url") && !summary.lacks_flatpak_cache());
        for delta in deltas.into_keys() {
            prop_assert_eq!(Delta::of_superblock(&delta.superblock()), Some(delta));
        }
    }
}

#[test]
fn the_refs_of_a_summary_are_bounded_in_number_and_length() {
    let about = write_tuple([(U64, &[0; 8]), (PACKED, &[1; 32]), (WIDE, &[])]);
    let list = write_map(&BTreeMap::from([("a", about.clone()), ("b", about)]));
    assert_eq!(read_refs(&list, HEADS, 2).map(|refs| refs.len()), Some(2));
    assert!(read_refs(&list, HEADS, 1).is_none());
    assert!(read_refs(&list, &"a".repeat(REF_BYTES_MAX), 2).is_none());
}

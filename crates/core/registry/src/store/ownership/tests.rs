//! Properties of the decision, over all small samples.

use super::{Binding, Comparison, Marker, Mismatch, decide};

fn binding(marked: bool) -> Binding {
    Binding { id: "a".into(), origin: "first".into(), marked, mesh: None }
}

fn every_case(check: impl Fn(&Binding, Comparison, bool)) {
    const COUNTS: [usize; 8] = [0, 1, 2, 3, 7, 8, 32, 64];
    for bits in 0..1_usize << 14 {
        let [present, missing, known, unknown] = [0, 3, 6, 9].map(|shift| COUNTS[bits >> shift & 7]);
        check(
            &binding(bits >> 12 & 1 == 1),
            Comparison { present, missing, known, unknown },
            bits >> 13 == 1,
        );
    }
}

#[test]
fn no_content_outweighs_the_marker_of_another_catalog() {
    for (origin, mismatch) in [("first", Mismatch::OtherCopy), ("b", Mismatch::OtherCatalog)] {
        let marker = Marker { catalog: "b".into(), origin: origin.into() };
        every_case(|binding, found, shared| {
            assert_eq!(decide(binding, Some(&marker), found, shared), Err(mismatch))
        });
    }
}

#[test]
fn an_unmarked_store_is_adopted_only_if_it_agrees_in_both_directions() {
    every_case(|binding, found, shared| {
        let adopted = decide(binding, None, found, shared).is_ok();
        if found.missing * 2 > found.present || found.unknown > found.known {
            assert!(!adopted, "{found:?}");
        } else if found.present > 0 && found.missing * 10 <= found.present {
            assert!(adopted, "{found:?}");
        }
    });
}

#[test]
fn an_older_copy_of_the_catalog_may_use_its_store_unless_that_is_empty() {
    let marker = Marker { catalog: "a".into(), origin: "first".into() };
    let older = Comparison { present: 0, missing: 9, known: 0, unknown: 60 };
    assert_eq!(decide(&binding(true), Some(&marker), older, false), Ok(()));
    let refused = decide(&binding(true), Some(&marker), Comparison { unknown: 0, ..older }, false);
    assert_eq!(refused, Err(Mismatch::LacksBlobs { missing: 9, sampled: 9 }));
}

#[test]
fn an_empty_shared_catalog_has_only_one_store() {
    assert_eq!(decide(&binding(false), None, Comparison::default(), true), Ok(()));
    assert_eq!(decide(&binding(true), None, Comparison::default(), true), Err(Mismatch::Unmarked));
}

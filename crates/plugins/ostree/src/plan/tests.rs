//! Tests of the choice of a summary, for every combination of a few states.

use super::*;
use crate::object::Id;
use crate::signature::Signature::{Broken, Missing, OpenPgp, Other};

fn refs(names: &str) -> Refs {
    names.split_whitespace().map(|name| (format!("refs/heads/{name}"), Id::of(&[1; 32]).unwrap())).collect()
}

fn listing(names: &str, signature: Signature) -> Summaries {
    let summary = Some(Summary { refs: refs(names), ..Summary::default() });
    Summaries { summary, signature, files: [(INDEX.to_owned(), "".into())].into(), ..Summaries::default() }
}

fn summaries() -> Vec<Summaries> {
    let all = ["", "os", "os app/a/b/c"]
        .map(|names| [Missing, Broken, Other, OpenPgp].map(|signature| listing(names, signature)));
    all.into_iter().flatten().chain([Summaries::default()]).collect()
}

fn check(situation: &Situation<'_>) {
    let Situation { key, present, offered, refs, is_bound, .. } = *situation;
    let choice = situation.choose();
    if offered.signature == OpenPgp && offered.refs() == refs {
        assert_eq!(choice, Some(Choice::Offered), "{situation:?}");
    }
    let is_new = present.refs().is_empty();
    let Some(choice) = choice else {
        let is_expected = present.is_signed() || (is_new && offered.signature != Missing);
        return assert!(key == Key::Missing && is_expected, "{situation:?}");
    };
    let (signature, listed) = match choice {
        Choice::Offered => (offered.signature, offered.refs()),
        Choice::Present => (present.signature, present.refs()),
        Choice::Generated => (if key.exists() { OpenPgp } else { Missing }, refs),
    };
    assert_eq!(listed, refs, "{situation:?}");
    assert!(signature != Broken && (signature == OpenPgp || !key.exists()), "{situation:?}");
    if present.is_signed() && signature < present.signature && key != Key::Waived {
        assert!((is_new || is_bound == Some(false)) && situation.loses_signature(choice), "{situation:?}");
    }
}

#[test]
fn a_summary_lists_exactly_the_refs_and_no_signature_is_lost_in_silence() {
    let all = &summaries();
    let deltas = &Deltas::new();
    for origin in &[Origin::Push, Origin::Promotion { is_by_name: true }, Origin::Sync { verifies: true }] {
        for key in [Key::Missing, Key::Waived, Key::Unusable, Key::Configured { has_signed_present: false }] {
            for refs in &["os", "app/a/b/c", "os app/a/b/c"].map(refs) {
                for (present, offered) in all.iter().flat_map(|one| all.iter().map(move |other| (one, other)))
                {
                    for is_bound in [None, Some(false), Some(true)] {
                        check(&Situation { origin, key, present, is_bound, offered, refs, deltas });
                    }
                }
            }
        }
    }
}

#[test]
fn a_copy_that_was_whole_once_goes_on_unless_its_clients_verify() {
    let sync = &Origin::Sync { verifies: true };
    for (origin, before, name, goes_on) in [
        (sync, "", "os", true),
        (sync, "app/a/b/c", "app/a/b/c", true),
        (sync, "", "app/a/b/c", false),
        (&Origin::Push, "os", "os", false),
    ] {
        let whole = &listing(name, OpenPgp);
        let first = Situation {
            origin,
            key: Key::Missing,
            present: &listing(before, Missing),
            is_bound: None,
            offered: whole,
            refs: whole.refs(),
            deltas: &Deltas::new(),
        };
        let is_bound = Some(first.binds(Choice::Offered));
        let second = Situation { present: whole, is_bound, refs: &refs(&format!("{name} more")), ..first };
        assert_eq!(second.choose(), goes_on.then_some(Choice::Generated), "{second:?}");
        let uploaded = Situation { origin: &Origin::Upload, is_bound: None, ..second };
        assert_eq!(uploaded.choose().is_some(), name == "os");
    }
}

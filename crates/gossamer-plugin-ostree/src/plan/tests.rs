//! Tests of the choice of a summary, for every combination of a few states.

use super::*;
use crate::object::Id;
use crate::summaries::SIGNATURE;

fn refs(names: &str) -> Refs {
    names.split_whitespace().map(|name| (format!("refs/heads/{name}"), Id::of(&[1; 32]).unwrap())).collect()
}

fn summaries() -> Vec<Summaries> {
    let mut all = vec![Summaries::default()];
    for names in ["", "os", "os app/a/b/c"] {
        let summary = Some(Summary { refs: refs(names), ..Summary::default() });
        let unsigned = Summaries { summary, ..Summaries::default() };
        all.push(Summaries { files: [(SIGNATURE.to_owned(), "signed".into())].into(), ..unsigned.clone() });
        all.push(unsigned);
    }
    all
}

fn check(situation: &Situation<'_>) {
    let Situation { key, present, offered, refs, .. } = *situation;
    let has_key = matches!(key, Key::Configured { .. });
    let choice = situation.choose();
    if offered.is_signed() && offered.refs() == refs {
        assert_eq!(choice, Some(Choice::Offered), "{situation:?}");
    }
    let (is_signed, listed) = match choice {
        Some(Choice::Offered) => (offered.is_signed(), offered.refs()),
        Some(Choice::Present) => (present.is_signed(), present.refs()),
        Some(Choice::Generated) => (has_key, refs),
        None => {
            return assert!(
                key == Key::Missing && (present.is_signed() || offered.is_signed()),
                "{situation:?}"
            );
        }
    };
    assert_eq!(listed, refs, "{situation:?}");
    assert!(is_signed || key == Key::Waived || !(has_key || present.is_signed()), "{situation:?}");
}

#[test]
fn a_summary_lists_exactly_the_refs_and_no_signature_is_lost_unasked() {
    let sync = Origin::Sync { remote: "origin".to_owned(), verifies: true };
    for origin in &[Origin::Push, Origin::Promotion { is_by_name: true }, sync] {
        for key in [Key::Missing, Key::Waived, Key::Configured { has_signed_present: false }] {
            for refs in &["os", "app/a/b/c", "os app/a/b/c"].map(refs) {
                for present in &summaries() {
                    for offered in &summaries() {
                        check(&Situation { origin, key, present, offered, refs, deltas: &Deltas::new() });
                    }
                }
            }
        }
    }
}

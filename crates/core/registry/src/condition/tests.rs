//! Tests of conditions, with and without values.

use super::{Condition, DigestMatch};
use gossamer_oci::Digest;

#[test]
fn a_condition_applies_to_the_current_state() {
    let (old, new) = (Digest::sha256(b"old"), Digest::sha256(b"new"));
    let if_match = |expected| Condition { if_match: Some(expected), if_none_match: None };
    let if_none_match = |expected| Condition { if_match: None, if_none_match: Some(expected) };
    let only_old = || DigestMatch::OneOf(vec![old]);
    for (condition, nothing, same, other) in [
        (Condition::default(), true, true, true),
        (if_match(DigestMatch::Anything), false, true, true),
        (if_match(only_old()), false, true, false),
        (if_match(DigestMatch::OneOf(Vec::new())), false, false, false),
        (if_none_match(DigestMatch::Anything), true, false, false),
        (if_none_match(only_old()), true, false, true),
        (
            Condition { if_match: Some(DigestMatch::Anything), if_none_match: Some(only_old()) },
            false,
            false,
            true,
        ),
    ] {
        let held = (condition.holds(None), condition.holds(Some(&old)), condition.holds(Some(&new)));
        assert_eq!(held, (nothing, same, other), "{condition:?}");
    }
}

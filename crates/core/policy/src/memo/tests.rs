//! Tests of the memo's limits.

use super::*;

fn key(number: usize) -> Key {
    Key::new(Digest::sha256(b"policy"), &number.to_string()).unwrap()
}

fn remembered(number: usize) -> Remembered {
    Remembered { decision: Decision::NotFound { reason: number.to_string() }, lookups: Arc::from([]) }
}

#[test]
fn a_full_memo_keeps_what_is_used_and_the_newest_decision_for_a_key() {
    let memo = Memo::new(8);
    let decisions = memo.decisions.as_ref().unwrap();
    for number in 0..100 {
        memo.remember(key(number), remembered(number));
        assert!(decisions.get(&key(0)).is_some() && decisions.len() <= 8);
    }
    memo.remember(key(0), remembered(1));
    assert_eq!(decisions.get(&key(0)).unwrap().decision, remembered(1).decision);
}

#[test]
fn long_inputs_are_not_remembered() {
    assert!(Key::new(Digest::sha256(b""), &"x".repeat(KEY_BYTES_MAX + 1)).is_none());
}

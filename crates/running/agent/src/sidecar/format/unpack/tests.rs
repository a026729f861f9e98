//! Tests of the YAML that a program gets as JSON.

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::json;

use super::parse_yaml;

#[test]
fn what_looks_like_a_number_stays_as_it_was_typed() {
    let mut random = StdRng::seed_from_u64(1);
    let mut letter = move || char::from(b"00112789..ex_"[random.random_range(0..13)]);
    let drawn = (0..500).map(|count| (0..=count % 8).map(|_| letter()).collect::<String>());
    let known = ["1.10", "1.0", "007", "1234e567", "9007199254740993", "no"].map(String::from);
    for typed in known.into_iter().chain(drawn) {
        let parsed = parse_yaml(format!("a: {typed}\nb:\n- c: {typed}\nd: true").as_bytes());
        assert_eq!(parsed, Ok(json!({ "a": typed, "b": [{ "c": typed }], "d": true })));
    }
}

#[test]
fn yaml_reads_the_same_however_it_was_saved() {
    for saved in [&b"a: caf\xc3\xa9"[..], b"\xef\xbb\xbf---\r\na: caf\xc3\xa9\r\n", b"a: caf\xe9\r\n"] {
        assert_eq!(parse_yaml(saved), Ok(json!({ "a": "café" })));
    }
}

#[test]
fn yaml_that_is_ambiguous_or_endless_is_refused() {
    let doubling = (1..40).map(|level| format!("a{level}: &a{level} [*a{0}, *a{0}]\n", level - 1));
    let doubling = format!("a0: &a0 {}\n{}", "x".repeat(100_000), doubling.collect::<String>());
    for text in ["a: 1\na: 2".to_owned(), "a: 1\n---\na: 2".to_owned(), "[".repeat(10_000), doubling] {
        assert!(parse_yaml(text.as_bytes()).is_err(), "{text:.20}");
    }
}

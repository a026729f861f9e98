//! Tests of entity tags as clients send them.

use gossamer_oci::Digest;
use gossamer_registry::{Condition, DigestMatch};
use http::HeaderMap;
use http::header::{IF_MATCH, IF_NONE_MATCH};

use super::of;

#[test]
fn entity_tags_are_digests_in_quotes() {
    let one = Digest::sha256(b"1");
    let two = Digest::sha256(b"2");
    let mut headers = HeaderMap::new();
    assert_eq!(of(&headers), Condition::default());
    headers.append(IF_MATCH, format!("\"{one}\" , \"other\", W/\"{two}\"").parse().unwrap());
    headers.append(IF_MATCH, format!("\"{two}\"").parse().unwrap());
    headers.append(IF_NONE_MATCH, format!("W/\"{two}\"").parse().unwrap());
    let Condition { if_match, if_none_match } = of(&headers);
    assert_eq!(if_match, Some(DigestMatch::OneOf(vec![one, two])));
    assert_eq!(if_none_match, Some(DigestMatch::OneOf(vec![two])));
}

#[test]
fn what_is_not_understood_holds_of_nothing() {
    let mut headers = HeaderMap::new();
    headers.append(IF_MATCH, "sha256:without-quotes".parse().unwrap());
    headers.append(IF_NONE_MATCH, "*".parse().unwrap());
    let Condition { if_match, if_none_match } = of(&headers);
    assert_eq!(if_match, Some(DigestMatch::OneOf(Vec::new())));
    assert_eq!(if_none_match, Some(DigestMatch::Anything));
}

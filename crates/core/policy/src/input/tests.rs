//! Tests of what an input includes and what it leaves out.

use super::*;

#[test]
fn headers_are_lower_case_joined_and_without_credentials() {
    let mut input = Input::new("GET", "/");
    input.set_headers([
        ("Accept", "text/html"),
        ("accept", "text/plain"),
        ("Authorization", "Basic eDp5"),
        ("Cookie", "a=b"),
    ]);
    assert_eq!(input.headers().iter().collect::<Vec<_>>(), [("accept", "text/html, text/plain")]);
}

#[test]
fn headers_are_in_order_and_found_by_name() {
    let mut input = Input::new("GET", "/");
    input.set_headers([("X-B", "2"), ("a", "1"), ("x-c", ""), ("x-b", "3")]);
    assert_eq!(input.headers().iter().collect::<Vec<_>>(), [("a", "1"), ("x-b", "2, 3"), ("x-c", "")]);
    assert_eq!(input.headers().get("x-b"), Some("2, 3"));
    assert_eq!(input.headers().get("b"), None);
    let shown = serde_json::to_value(&input).unwrap();
    assert_eq!(shown["headers"], serde_json::json!({ "a": "1", "x-b": "2, 3", "x-c": "" }));
}

#[test]
fn the_body_is_not_part_of_what_a_policy_sees() {
    let input = Input::new("POST", "/").with_body("secret");
    assert!(!serde_json::to_string(&input).unwrap().contains("secret"));
}

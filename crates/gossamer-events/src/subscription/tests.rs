//! Which events a subscription and its limit select.

use serde_json::json;

use super::*;
use crate::Sequence;
use crate::summary::repository_name;

const NPM: &str = "application/vnd.gossamer.npm.file.v1";

fn subscribed(subscription: Value, limit: Value) -> Subscribed {
    serde_json::from_value(json!({ "subscription": subscription, "limit": limit })).unwrap()
}

fn matches(subscribed: &Subscribed, repository: &str, media_type: Option<&str>) -> bool {
    let head = Head {
        sequence: Sequence::new(1),
        repository: repository.parse().unwrap(),
        media_type: media_type.map(|text| text.parse().unwrap()),
    };
    subscribed.matches(&head, repository_name(&head.repository))
}

#[test]
fn a_repository_is_matched_by_each_of_its_names() {
    for pattern in
        ["npm/shop", "npm/*", "npm/**", "artifacts/npm/shop", "artifacts/npm/**", "artifacts/*/*/files"]
    {
        let one = subscribed(json!({ "repositories": [pattern] }), json!({}));
        assert!(matches(&one, "artifacts/npm/shop/files", Some(NPM)), "{pattern}");
        assert!(!matches(&one, "artifacts/go/other/index", Some(NPM)), "{pattern}");
        assert!(!matches(&one, "team/shop", Some(NPM)), "{pattern}");
    }
}

#[test]
fn an_event_must_match_both_lists_and_a_deleted_repository_has_every_media_type() {
    let one = subscribed(
        json!({ "media_types": ["application/vnd.gossamer.*"], "repositories": ["team/**"] }),
        json!({}),
    );
    assert!(matches(&one, "team/a/b", Some(NPM)));
    assert!(matches(&one, "team/a/b", None));
    assert!(!matches(&one, "team/a/b", Some("text/plain")));
    assert!(!matches(&one, "other/a", Some(NPM)));
}

#[test]
fn a_limit_narrows_a_subscription_and_an_empty_one_allows_nothing() {
    let everything = |limit| subscribed(json!({}), limit);
    assert!(matches(&everything(json!({})), "other/a", Some(NPM)));
    let limited = everything(json!({ "repositories": ["team/**"] }));
    assert!(matches(&limited, "team/a", Some(NPM)));
    assert!(!matches(&limited, "other/a", Some(NPM)));
    for nothing in [json!({ "repositories": [] }), json!({ "media_types": [] })] {
        assert!(!matches(&everything(nothing.clone()), "team/a", Some(NPM)));
        assert!(!matches(&everything(nothing), "team/a", None));
    }
}

#[test]
fn a_plugin_has_its_own_limit_or_that_for_all_others() {
    let limits: Limits = serde_json::from_value(json!({ "scan": {}, "*": { "repositories": [] } })).unwrap();
    assert_eq!(limits.of(&"scan".parse().unwrap()), Limit::default());
    assert_eq!(limits.of(&"other".parse().unwrap()).repositories, Some(Vec::new()));
    let mistyped = serde_json::from_value::<Limits>(json!({ "scan-*": {} })).unwrap_err();
    assert!(mistyped.to_string().contains("neither the name of a plugin"), "{mistyped}");
}

#[test]
fn a_subscription_is_read_back_from_data_whose_other_keys_stay() {
    let subscription =
        subscribed(json!({ "repositories": ["npm/**"], "derived": false }), json!({})).subscription;
    for data in ["", "{}", r#"{"own": [1, 2]}"#] {
        assert_eq!(Subscription::of_data(data), Ok(None));
        let added = subscription.add_to(data).unwrap();
        assert_eq!(Subscription::of_data(&added), Ok(Some(subscription.clone())));
        assert_eq!(added.contains("own"), data.contains("own"));
        assert!(subscription.add_to(&added).unwrap_err().contains("already"));
    }
    assert!(subscription.add_to("[]").unwrap_err().contains("JSON object"));
}

#[test]
fn a_mistake_in_a_subscription_is_named() {
    let many: Vec<_> = (0..=PATTERNS_MAX).map(|number| format!("team/{number}")).collect();
    let mistakes = [
        (json!({ "repositories": ["Team/**"] }), "\"Team/**\""),
        (json!({ "media_types": ["npm"] }), "\"npm\""),
        (json!({ "repository": ["a"] }), "unknown field `repository`"),
        (json!({ "repositories": many }), "at most 64"),
    ];
    for (written, expected) in mistakes {
        let error = Subscription::of_data(&json!({ KEY: written }).to_string()).unwrap_err();
        assert!(error.contains(expected), "{error}");
    }
}

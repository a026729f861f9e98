//! Patterns match exactly what they describe.

use gossamer_events::Sequence;

use super::*;

#[test]
fn what_is_no_pattern_is_refused() {
    for text in ["", "a", "a/b/c*", "*/", "a b*"] {
        assert!(text.parse::<MediaPattern>().is_err(), "{text}");
    }
}

#[test]
fn an_event_is_for_those_who_want_its_repository_and_its_type() {
    let head = |media_type: Option<&str>| Head {
        sequence: Sequence::new(1),
        repository: "artifacts/static/docs".parse().unwrap(),
        media_type: media_type.map(|text| text.parse().unwrap()),
    };
    let all = Filter::default();
    let narrow = Filter {
        repositories: vec!["artifacts/**".parse().unwrap()],
        media_types: vec!["application/vnd.ciq.*".parse().unwrap()],
    };
    let elsewhere = Filter { repositories: vec!["other".parse().unwrap()], media_types: Vec::new() };

    assert!(all.wants(&head(Some("a/b"))) && all.wants(&head(None)));
    assert!(narrow.wants(&head(Some("application/vnd.ciq.static.v1"))));
    assert!(narrow.wants(&head(None)), "the end of a repository has no media type");
    assert!(!narrow.wants(&head(Some("application/json"))));
    assert!(!elsewhere.wants(&head(None)));
}

//! Subjects are unique per repository and never contain NATS wildcards.

use super::*;
use crate::testing::event;

#[test]
fn components_are_tokens_and_dots_are_not() {
    let event = Event { repository: "library/python.3/slim".parse().unwrap(), ..event() };
    let subject = Template::default().subject("prod", &event);
    assert_eq!(subject, "gossamer.events.library.python%2E3.slim.manifest-put");
    let other: Template = "{mesh}.{action}".parse().unwrap();
    assert_eq!(other.subject("eu.prod", &event), "eu%2Eprod.manifest-put");
}

#[test]
fn what_would_be_no_subject_is_refused() {
    for text in ["", ".", "a..b", "a.", "a b", "a.*", "a.>", "$JS.API", "a\n"] {
        assert_eq!(text.parse::<Template>(), Err(InvalidTemplate::Subject), "{text:?}");
    }
    for text in ["{tag}", "a.{repository", "}"] {
        assert_eq!(text.parse::<Template>(), Err(InvalidTemplate::Variable), "{text:?}");
    }
}

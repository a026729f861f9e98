//! What goes with a deleted name.

use std::sync::Arc;

use gossamer_policy::Presentation;
use serde_json::json;
use time::OffsetDateTime;

use super::*;

fn row(content: &str, tag: &str, second: i64) -> Deleted {
    Deleted {
        digest: Digest::sha256(content.as_bytes()),
        tag: Some(tag.parse().unwrap()),
        at: OffsetDateTime::from_unix_timestamp(second).unwrap(),
        last_at: OffsetDateTime::from_unix_timestamp(second).unwrap(),
        by: DeletedBy::User,
        principal: "user/ada".to_owned(),
        file: None,
        release: None,
        bytes: 10,
        is_taken: false,
        is_lost: false,
        is_platform: false,
    }
}

fn tags(references: &[(Digest, Option<Tag>)]) -> Vec<String> {
    references.iter().filter_map(|(_, tag)| tag.as_ref().map(Tag::to_string)).collect()
}

#[test]
fn a_drop_takes_the_other_tags_of_every_image_that_had_the_name_and_an_undo_those_of_the_last() {
    let stored = "shop/web".parse().unwrap();
    let place = Place { stored, repository: "shop/web".to_owned(), plugin: None, presentation: None };
    let rows = vec![row("old", "v1", 1), row("old", "stable", 1), row("new", "v1", 2), row("new", "edge", 2)];
    let v1 = named(&place, rows).iter().find_map(|named| named.narrowed("v1")).unwrap();
    assert_eq!(v1.references().map(|all| tags(&all)), [vec!["v1"], vec!["edge"]]);
    assert_eq!(v1.all_references().map(|all| tags(&all)), [vec!["v1", "v1"], vec!["edge", "stable"]]);
}

#[test]
fn a_hidden_file_goes_with_its_version_also_if_its_content_is_lost() {
    let presentation = Presentation::read(json!({"label": "Notes", "hidden_names": "^hidden.*"})).unwrap();
    let place = Place {
        stored: "artifacts/notes/shop/files".parse().unwrap(),
        repository: "artifacts/notes/shop".to_owned(),
        plugin: Some("notes".to_owned()),
        presentation: Some(Arc::new(presentation)),
    };
    let file = |name: &str, bytes, is_lost| Deleted {
        file: Some(name.to_owned()),
        release: Some(("ui".to_owned(), "1".to_owned())),
        bytes,
        is_lost,
        ..row(name, name, 1)
    };
    let rows = vec![file("shown", 10, false), file("hidden-lost", 0, true), file("hidden-empty", 0, false)];
    let all = named(&place, rows);
    assert_eq!(all[0].all_references().map(|all| tags(&all)), [["shown"], ["hidden-lost"]]);
}

//! Tests of how files are derived from manifests, and of the calls as JSON.

use proptest::prelude::*;
use serde_json::{Value, json};

use super::*;
use crate::media_type::IMAGE_MANIFEST;

const TYPE: &str = "application/vnd.test.v1";

fn files(tag: &Tag, content: &str) -> Vec<File> {
    let manifest = Manifest::parse(content.as_bytes(), Some(&IMAGE_MANIFEST.parse().unwrap())).unwrap();
    let digest = Digest::sha256(content.as_bytes());
    Source { tag, digest, manifest: &manifest, time: OffsetDateTime::UNIX_EPOCH }.files()
}

fn annotated(layers: &[Value]) -> String {
    let blob = |annotations: &Value| json!({ "mediaType": TYPE, "digest": Digest::sha256(b""), "size": 0, "annotations": annotations });
    let layers: Vec<_> = layers.iter().map(blob).collect();
    json!({ "schemaVersion": 2, "config": blob(&json!({})), "layers": layers }).to_string()
}

#[test]
fn the_tag_shows_where_the_name_begins_in_a_title() {
    let long = format!("{}a/b.txt", "x/".repeat(100_000));
    let rows = [
        ("a/b.txt", Naming::Md5.tag("a/b.txt"), Some(("a/b.txt", Some(Naming::Md5)))),
        ("a/b.txt", Naming::Sha256.tag("a/b.txt"), Some(("a/b.txt", Some(Naming::Sha256)))),
        ("/home/ann/a/b.txt", Naming::Md5.tag("a/b.txt"), Some(("a/b.txt", Some(Naming::Md5)))),
        ("../a/b.txt", Naming::Md5.tag("b.txt"), Some(("b.txt", Some(Naming::Md5)))),
        (&long, Naming::Md5.tag("a/b.txt"), Some(("a/b.txt", Some(Naming::Md5)))),
        // Beskar's ostree titles have only the last component.
        ("cd.filez", Naming::Md5.tag("objects/ab/cd.filez"), Some(("cd.filez", None))),
        ("a/b.txt", "v1".parse().unwrap(), Some(("a/b.txt", None))),
        ("../b.txt", Naming::Sha256.tag("../b.txt"), Some(("b.txt", None))),
        ("a/..", Naming::Sha256.tag("a/.."), None),
        ("a\nb", Naming::Sha256.tag("a\nb"), None),
        ("", Naming::Sha256.tag(""), None),
    ];
    for (title, tag, expected) in rows {
        let found = files(&tag, &annotated(&[json!({ TITLE: title })]));
        assert_eq!(found.first().map(|file| (file.name.as_str(), file.naming)), expected, "{title:.40}");
    }
}

#[test]
fn each_titled_layer_is_a_file_and_the_tag_names_one_of_them() {
    let content = annotated(&[json!({}), json!({ TITLE: "a.whl.metadata" }), json!({ TITLE: "a.whl" })]);
    let manifest = Manifest::parse(content.as_bytes(), Some(&IMAGE_MANIFEST.parse().unwrap())).unwrap();
    let named = |tag: &Tag, name| {
        let time = OffsetDateTime::UNIX_EPOCH;
        Source { tag, digest: Digest::sha256(b""), manifest: &manifest, time }
            .find(name)
            .map(|file| file.layer)
    };
    let tag = Naming::Sha256.tag("a.whl");
    let found: Vec<_> = files(&tag, &content).into_iter().map(|file| (file.layer, file.naming)).collect();
    assert_eq!(found, [(1, None), (2, Some(Naming::Sha256))]);
    let other = "v1".parse().unwrap();
    assert_eq!([named(&tag, None), named(&other, None)], [Some(2), Some(1)]);
    assert_eq!([named(&other, Some("a.whl")), named(&other, Some("b"))], [Some(2), None]);
}

#[test]
fn a_manifest_gives_a_bounded_number_of_files_and_facts() {
    let found = files(&"v1".parse().unwrap(), &annotated(&vec![json!({ TITLE: "a", FACTS: "{}" }); 101]));
    assert_eq!((found.len(), found.iter().filter(|file| file.facts.is_some()).count()), (100, 1));
}

#[test]
fn invalid_annotations_count_as_missing() {
    let large = format!("{{\"a\": \"{}\"}}", "x".repeat(Facts::BYTES_MAX));
    for facts in ["[]", "{", "{} x", "null", &large] {
        let layer = json!({ TITLE: "a", PACKAGE: "", VERSION: "1\u{0}", FACTS: facts });
        let file = files(&Naming::Md5.tag("a"), &annotated(&[layer])).remove(0);
        assert_eq!((file.package, file.version, file.facts), (None, None, None), "{facts:.20}");
    }
}

#[test]
fn a_commit_reads_as_the_manual_writes_it_and_refuses_what_it_does_not_know() {
    let digest = Digest::sha256(b"");
    let text = format!(
        r#"{{"changes": [
            {{"put": {{"name": "a", "digest": "{digest}", "size": 0, "facts": {{"z": 1e400, "a": 2}}, "if": "absent"}}}},
            {{"copy": {{"name": "b", "from": "x/y", "if": {{"manifest": "{digest}"}}}}}},
            {{"delete": {{"name": "c", "tag": "v1"}}}}
        ], "naming": "md5"}}"#
    );
    let commit = Commit::from_json(text.as_bytes()).unwrap();
    assert_eq!(commit.tags().unwrap(), [Naming::Md5.tag("a"), Naming::Md5.tag("b"), "v1".parse().unwrap()]);
    let expected: Vec<_> = commit.changes.iter().map(Change::expected).collect();
    assert_eq!(expected, [Some(Expected::Absent), Some(Expected::Manifest(digest)), None]);
    let again = serde_json::to_string(&commit).unwrap();
    assert!(again.contains(r#"{"z": 1e400, "a": 2}"#), "facts stay as they were written: {again}");
    assert_eq!(serde_json::from_str::<Commit>(&again).unwrap(), commit);
    for (right, wrong, reason) in [
        (r#""if""#, r#""when""#, "change 0: unknown field `when`"),
        (r#""naming""#, r#""name""#, "unknown field `name`"),
        (r#""copy""#, r#""move""#, "change 1: unknown variant `move`"),
        (r#""b""#, r#""../b""#, r#"in {"copy": {"name": "../b""#),
        (r#""v1"}"#, r#""v1"}, "if": "present""#, "change 2: a change has only one key"),
        (r#"{"z": 1e400, "a": 2}"#, "7", "facts must be a JSON object"),
    ] {
        let refused = Commit::from_json(text.replace(right, wrong).as_bytes()).unwrap_err().to_string();
        assert!(refused.contains(reason), "{refused}");
    }
}

#[test]
fn a_commit_is_bounded_and_changes_each_tag_once() {
    let delete = |name: &str| DeleteFile::new(name.parse().unwrap());
    let of = |count: usize| (0..count).fold(Commit::default(), |all, n| all.with(delete(&n.to_string())));
    assert_eq!(of(0).tags(), Err(InvalidCommit::Changes(0)));
    assert_eq!(of(1_000).tags().unwrap().len(), 1_000);
    assert_eq!(of(1_001).tags(), Err(InvalidCommit::Changes(1_001)));
    let same_tag = DeleteFile { tag: Some(Naming::Sha256.tag("0")), ..delete("other") };
    assert_eq!(of(1).with(same_tag).tags(), Err(InvalidCommit::Twice("other".parse().unwrap())));
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 128,
        rng_seed: proptest::test_runner::RngSeed::Fixed(30),
        ..ProptestConfig::default()
    })]

    #[test]
    fn what_is_put_is_derived_again(
        name in "[^/.\\p{Cc}]{1,20}(/[^/.\\p{Cc}]{1,20}){0,4}",
        package in proptest::option::of("[^\\p{Cc}]{1,40}"),
        text in any::<String>(),
        is_md5: bool,
    ) {
        let mut put = PutFile::new(name.parse().unwrap(), Digest::sha256(text.as_bytes()), 7);
        put.package = package.map(|package| package.parse().unwrap());
        put.facts = Some(json!({ "text": text }).to_string().parse().unwrap());
        let naming = if is_md5 { Naming::Md5 } else { Naming::Sha256 };
        let content = Commit::new(TYPE.parse().unwrap()).manifest(&put).unwrap();
        let [file] = &files(&naming.tag(&name), &content)[..] else { panic!("{content}") };
        prop_assert_eq!((&file.name, &file.package, &file.facts), (&put.name, &put.package, &put.facts));
        prop_assert_eq!((file.digest, file.naming), (put.digest, Some(naming)));
        prop_assert_eq!(&serde_json::from_str::<File>(&serde_json::to_string(file).unwrap()).unwrap(), file);
        prop_assert_eq!(file.cursor().to_string().parse(), Ok(file.cursor()));
    }
}

//! Which tags are attachments, in which order a copy pushes, and what becomes of a tag that both sides have.

use serde_json::json;

use super::*;
use crate::media_type::IMAGE_MANIFEST;

/// A manifest by its name, with the names of those that it lists and of its referrers.
type Stored<'a> = (&'a str, &'a [&'a str], &'a [&'a str]);

fn digest(name: &str) -> Digest {
    Digest::sha256(name.as_bytes())
}

fn descriptor(name: &str) -> Descriptor {
    serde_json::from_value(json!({ "mediaType": IMAGE_MANIFEST, "digest": digest(name), "size": 1 })).unwrap()
}

fn signature_tag(name: &str) -> Tag {
    format!("{}.sig", name_of(&digest(name))).parse().unwrap()
}

/// The names in the order in which a copy of the first manifest pushes them. A star marks one that has a tag.
fn order(source: &[Stored<'_>], attached: &AttachedTags) -> Vec<String> {
    let find = |wanted: Digest| source.iter().find(|(name, ..)| digest(name) == wanted);
    let mut walk = Walk::new(digest(source[0].0), attached);
    while let Some(unread) = walk.unread() {
        let Some((_, children, referrers)) = find(unread) else { continue };
        let children: Vec<_> = children.iter().copied().map(descriptor).collect();
        let referrers: Vec<_> = referrers.iter().copied().map(digest).collect();
        walk.found(unread, &children, &referrers).unwrap();
    }
    let ordered = walk.order().into_iter();
    ordered.map(|(found, tags)| format!("{}{}", find(found).unwrap().0, "*".repeat(tags.len()))).collect()
}

/// cosign's manifest with these signatures.
fn signatures(all: &[&str]) -> Manifest {
    let layer = |signature: &&str| json!({ "mediaType": "a/b", "digest": digest("payload"), "size": 7, "annotations": { "signature": signature } });
    let layers: Vec<_> = all.iter().map(layer).collect();
    let manifest = json!({ "schemaVersion": 2, "config": descriptor("config"), "layers": layers });
    Manifest::parse(manifest.to_string().as_bytes(), Some(&IMAGE_MANIFEST.parse().unwrap())).unwrap()
}

#[test]
fn a_tag_is_an_attachment_if_it_is_named_after_another_manifest() {
    let name = name_of(&digest("image"));
    for (tag, expected) in [
        (format!("{name}.sig"), true),
        (format!("prefix-{name}.att"), true),
        (name.clone(), true),
        (format!("{name}-debug"), false),
        ("sha256-0.sig".to_owned(), false),
    ] {
        assert_eq!(is_attached(&tag.parse().unwrap(), &digest("other")), expected, "{tag}");
    }
    assert!(!is_attached(&name.parse().unwrap(), &digest("image")));
}

#[test]
fn a_manifest_follows_its_platforms_and_its_attachments_at_any_depth() {
    let mut attached = AttachedTags::default();
    attached.add(&signature_tag("sbom"), digest("signature")).unwrap();
    attached.add(&signature_tag("other image"), digest("other signature")).unwrap();
    let source: [Stored<'_>; 6] = [
        ("index", &["platform"], &["sbom", "deleted"]),
        ("platform", &[], &["report"]),
        ("sbom", &[], &[]),
        ("signature", &[], &[]),
        ("report", &[], &[]),
        ("other signature", &[], &[]),
    ];
    assert_eq!(order(&source, &attached), ["signature*", "sbom", "report", "platform", "index"]);
}

#[test]
fn an_attachment_that_lists_its_subject_follows_it() {
    let source: [Stored<'_>; 2] = [("image", &[], &["list"]), ("list", &["image"], &[])];
    assert_eq!(order(&source, &AttachedTags::default()), ["image", "list"]);
}

#[test]
fn a_walk_is_bounded() {
    let attached = AttachedTags::default();
    let mut walk = Walk::new(digest("image"), &attached);
    let referrers = vec![digest("report"); RELATED_MAX + 1];
    assert_eq!(walk.found(digest("image"), &[], &referrers), Err(TooMany::Related));
}

#[test]
fn a_tag_moves_only_if_the_target_loses_no_signature() {
    let source = signatures(&["ann", "bob"]);
    assert_eq!(Update::between(&source, &signatures(&["ann"])), Update::Move);
    assert_eq!(Update::between(&source, &signatures(&["bob", "ann", "eve"])), Update::Keep);
    assert_eq!(Update::between(&source, &signatures(&["ann", "eve"])), Update::Conflict);
}

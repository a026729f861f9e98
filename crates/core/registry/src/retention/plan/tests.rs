//! Tests of retention: whole images, and their attachments.

use serde_json::{Value, json};

use super::*;
use crate::testing::name;

const THEN: OffsetDateTime = OffsetDateTime::UNIX_EPOCH;

fn plan(rule: &Value, inventory: &Inventory) -> Vec<Item> {
    let own = OwnRule { keep: serde_json::from_value(rule.clone()).unwrap(), ..OwnRule::default() };
    let plan = CollectionPolicy::default().plan_with(
        Some(&own),
        &ImmutableTags::default(),
        inventory,
        THEN + Duration::WEEK,
    );
    plan.into_iter().map(|it| it.item).collect()
}

fn digest(tag: &str) -> Digest {
    Digest::sha256(tag.as_bytes())
}

fn attachment(image: &str, suffix: &str) -> String {
    format!("sha256-{}{suffix}", digest(image).hex())
}

/// Tags with a manifest each, the oldest first.
fn inventory(tags: &[impl AsRef<str>]) -> Inventory {
    let tags = tags.iter().map(AsRef::as_ref).zip(0..);
    let tags: Vec<_> = tags
        .map(|(tag, second)| (tag.parse().unwrap(), digest(tag), THEN + Duration::seconds(second)))
        .collect();
    Inventory {
        restored: Default::default(),
        repository: name("ci/app"),
        active: THEN,
        has_uploads: false,
        manifests: tags.iter().map(|(_, digest, pushed)| (*digest, *pushed)).collect(),
        tags,
        downloaded: BTreeMap::new(),
        untagged: BTreeMap::new(),
        references: BTreeMap::new(),
        subjects: BTreeMap::new(),
        blobs: Vec::new(),
    }
}

/// The tags that are removed, each of which must take its manifest along.
fn removed(rule: &Value, inventory: &Inventory) -> Vec<String> {
    let items = plan(rule, inventory);
    let gone = inventory.tags.iter().filter(|(tag, digest, _)| {
        let goes = items.contains(&Item::Tag(tag.clone()));
        assert_eq!(goes, items.contains(&Item::Manifest(*digest)), "{tag}");
        goes
    });
    gone.map(|(tag, ..)| tag.to_string()).collect()
}

#[test]
fn attachments_share_the_fate_of_their_image_and_do_not_change_it() {
    for seed in 0..200_u64 {
        let mut state = seed;
        let mut below = |limit: usize| {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
            (state >> 33) as usize % limit
        };
        let mut tags: Vec<_> = (0..6).map(|number| format!("{}{number}", ["v", "b"][below(2)])).collect();
        let policy = json!({ "protect": ["v*"], "versions": 1 + below(4) });
        let mut expected = BTreeSet::from_iter(removed(&policy, &inventory(&tags)));
        let mut subjects = BTreeMap::new();
        for suffix in [".sig", ".att", "referrer", ".sbom", ""] {
            let image = tags[below(tags.len())].clone(); // or an attachment, which can be signed, too
            let tag = if suffix == "referrer" {
                subjects.insert(digest(suffix), digest(&image));
                suffix.to_owned()
            } else {
                attachment(&image, suffix)
            };
            if expected.contains(&image) {
                expected.insert(tag.clone());
            }
            tags.insert(below(tags.len() + 1), tag);
        }
        tags.push(attachment("in another repository", ".sig"));
        let found = removed(&policy, &Inventory { subjects, ..inventory(&tags) });
        assert_eq!(BTreeSet::from_iter(found), expected, "seed {seed}");
    }
}

#[test]
fn a_new_referrer_goes_with_its_old_image_and_stays_if_that_is_yet_to_come() {
    let policy = json!({ "versions": 1 });
    let now = THEN + Duration::WEEK;
    let mut inventory = inventory(&["old", "new"]);
    for (referrer, subject) in [("of old", "old"), ("of new", "new"), ("early", "not pushed yet")] {
        inventory.manifests.insert(digest(referrer), now);
        inventory.subjects.insert(digest(referrer), digest(subject));
    }
    let items = plan(&policy, &inventory);
    let goes = |name| items.contains(&Item::Manifest(digest(name)));
    assert_eq!(["old", "of old", "new", "of new", "early"].map(goes), [true, true, false, false, false]);
}

#[test]
fn an_image_that_is_tagged_with_its_own_digest_counts_as_an_image() {
    let mut inventory = inventory(&["old", "new"]);
    inventory.tags[1].0 = attachment("new", "").parse().unwrap();
    assert_eq!(removed(&json!({ "versions": 1 }), &inventory), ["old"]);
}

#[test]
fn days_beyond_the_calendar_keep_everything() {
    let policy = json!({ "older_than": format!("{}d", u32::MAX) });
    assert!(removed(&policy, &inventory(&["v1"])).is_empty());
}

#[test]
fn a_rule_takes_whole_images_with_their_signatures() {
    let signatures = [attachment("a", ".sig"), attachment("b", ".sig")];
    let mut inventory =
        inventory(&["latest", "a", "b", "1-rc1", "1-rc2", "c", &signatures[0], &signatures[1]]);
    inventory.tags.push(("v1".parse().unwrap(), digest("b"), THEN));
    inventory.downloaded.insert(digest("a"), THEN + Duration::days(6));
    let policy = CollectionPolicy::default();
    let removed = |keep, deletable| -> Vec<String> {
        let own = OwnRule { keep: serde_json::from_value(keep).unwrap(), deletable, ..OwnRule::default() };
        let plan = policy
            .plan_with(Some(&own), &ImmutableTags::default(), &inventory, THEN + Duration::WEEK)
            .into_iter();
        plan.filter_map(|it| if let Item::Tag(tag) = it.item { Some(tag.to_string()) } else { None })
            .collect()
    };
    assert_eq!(removed(json!({ "versions": 1, "protect": ["v*"] }), None), ["1-rc1", "a", &signatures[0]]);
    assert_eq!(removed(json!({ "pre_releases": 1 }), None), ["1-rc1"]);
    assert_eq!(
        removed(json!({ "versions": 1, "unused_for": "2d" }), None),
        ["1-rc1", "b", &signatures[1], "v1"]
    );
    assert!(removed(json!({ "older_than": "8d" }), None).is_empty());
    let allowed = Arc::new(BTreeSet::from(["b", "c"].map(|tag| tag.parse().unwrap())));
    assert_eq!(removed(json!({ "older_than": "1d" }), Some(allowed)), ["c"]);
    let without_signature = ["a", "b", "v1", &signatures[1]].map(|tag| tag.parse().unwrap());
    let allowed = Arc::new(BTreeSet::from(without_signature));
    assert_eq!(removed(json!({ "older_than": "1d" }), Some(allowed)), ["b", &signatures[1], "v1"]);
}

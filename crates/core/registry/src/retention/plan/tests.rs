//! Tests of retention: patterns that are meant as globs, and attachments.

use serde_json::{Value, json};

use super::*;
use crate::testing::name;

const THEN: OffsetDateTime = OffsetDateTime::UNIX_EPOCH;

fn policy(rules: Value) -> CollectionPolicy {
    serde_json::from_value(json!({ "rules": rules })).unwrap()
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
        of_own_types: BTreeSet::new(),
        references: BTreeMap::new(),
        subjects: BTreeMap::new(),
        blobs: Vec::new(),
    }
}

/// The tags that are removed, each of which must take its manifest along.
fn removed(policy: &CollectionPolicy, inventory: &Inventory) -> Vec<String> {
    let items: Vec<_> = policy.plan(inventory, THEN + Duration::WEEK).into_iter().map(|it| it.item).collect();
    let gone = inventory.tags.iter().filter(|(tag, digest, _)| {
        let goes = items.contains(&Item::Tag(tag.clone()));
        assert_eq!(goes, items.contains(&Item::Manifest(*digest)), "{tag}");
        goes
    });
    gone.map(|(tag, ..)| tag.to_string()).collect()
}

#[test]
fn a_pattern_never_deletes_what_it_would_keep_as_a_glob() {
    let inventory = inventory(&["v1.0.0", "nightly"]);
    let globs = ["v*", "release-*", "v*.*.*", "v**", "v*|latest", "^v*$", r"v1\.*"].map(|it| (it, 0, 1));
    let either = ["v[0-9]*", "v?.?.?", "v[!a]*", "v?*"].map(|it| (it, 1, 1));
    let regular = ["v.*", "v1.*", r"v\d*\..+", "v?[0-9.]+", "(v[0-9.]*)", r"v1(\.0)*"].map(|it| (it, 1, 0));
    for (keep, removals, warnings) in globs.into_iter().chain(either).chain(regular) {
        let policy = policy(json!([{ "repositories": ".*", "keep": [keep], "keep_newest": 0 }]));
        assert_eq!(removed(&policy, &inventory), ["nightly"][..removals], "{keep}");
        assert_eq!(
            policy.warnings().iter().filter(|warning| warning.contains(keep)).count(),
            warnings,
            "{keep}"
        );
    }
}

#[test]
fn a_glob_shields_its_repositories_from_later_rules() {
    for (glob, removals) in [("ci/*", 0), ("ci/**", 0), ("ci/**/app", 0), ("c?/app", 0), ("other/*", 1)] {
        let policy = policy(json!([{ "repositories": glob }, { "repositories": ".*", "keep_newest": 0 }]));
        assert_eq!(removed(&policy, &inventory(&["v1"])).len(), removals, "{glob}");
    }
}

#[test]
fn a_glob_that_is_no_regular_expression_is_refused_with_its_translation() {
    let error = serde_json::from_value::<Rule>(json!({ "repositories": "*-stable" })).unwrap_err();
    assert!(error.to_string().contains("write `.*-stable`"), "{error}");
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
        let policy = policy(json!([{ "repositories": ".*", "keep": ["v.*"], "keep_newest": below(5) }]));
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
    let policy = policy(json!([{ "repositories": ".*", "keep_newest": 1 }]));
    let now = THEN + Duration::WEEK;
    let mut inventory = inventory(&["old", "new"]);
    for (referrer, subject) in [("of old", "old"), ("of new", "new"), ("early", "not pushed yet")] {
        inventory.manifests.insert(digest(referrer), now);
        inventory.subjects.insert(digest(referrer), digest(subject));
    }
    let items: Vec<_> = policy.plan(&inventory, now).into_iter().map(|it| it.item).collect();
    let goes = |name| items.contains(&Item::Manifest(digest(name)));
    assert_eq!(["old", "of old", "new", "of new", "early"].map(goes), [true, true, false, false, false]);
}

#[test]
fn an_image_that_is_tagged_with_its_own_digest_counts_as_an_image() {
    let mut inventory = inventory(&["old", "new"]);
    inventory.tags[1].0 = attachment("new", "").parse().unwrap();
    assert_eq!(removed(&policy(json!([{ "repositories": ".*", "keep_newest": 1 }])), &inventory), ["old"]);
}

#[test]
fn days_beyond_the_calendar_keep_everything() {
    let policy = policy(json!([{ "repositories": ".*", "keep_days": u32::MAX, "untagged_days": u32::MAX }]));
    assert!(removed(&policy, &inventory(&["v1"])).is_empty());
}

#[test]
fn a_project_of_jobs_loses_only_what_is_untagged() {
    let policy =
        policy(json!([{ "repositories": "(artifacts|team)/.*", "keep_newest": 0, "untagged_days": 0 }]));
    let of = |repository: &str| Inventory { repository: name(repository), ..inventory(&["a", "b"]) };
    for part in ["project", "state", "runs", "authors"] {
        let mut inventory = of(&format!("artifacts/jobs/demo/{part}"));
        inventory.tags.pop();
        let items: Vec<_> =
            policy.plan(&inventory, THEN + Duration::WEEK).into_iter().map(|it| it.item).collect();
        assert_eq!(items, [Item::Manifest(digest("b"))], "{part}");
    }
    for other in ["artifacts/jobs/demo/image", "artifacts/jobs/runs", "team/jobs/demo/runs"] {
        assert_eq!(removed(&policy, &of(other)), ["a", "b"], "{other}");
    }
}

#[test]
fn only_a_rule_that_names_artifacts_removes_tags_there() {
    let files = Inventory { repository: name("artifacts/static/docs/files"), ..inventory(&["a", "b"]) };
    for (pattern, removals) in [
        (".*", 0),
        (".+/files", 0),
        ("a.*", 0),
        ("build-artifacts/.*|team/artifacts|.*", 0),
        ("artifacts/.*", 1),
        ("(ci|artifacts).*", 1),
    ] {
        let policy = policy(json!([{ "repositories": pattern, "keep_newest": 1 }]));
        assert_eq!(removed(&policy, &files), ["a"][..removals], "{pattern}");
    }
}

#[test]
fn a_rule_for_images_still_matches_files_and_removes_what_is_untagged() {
    let rules = json!([
        { "repositories": ".*", "keep_newest": 0, "untagged_days": 1 },
        { "repositories": "artifacts/.*", "keep_newest": 0 },
    ]);
    let mut files = Inventory { repository: name("artifacts/static/docs/files"), ..inventory(&["a", "b"]) };
    files.tags.pop();
    let planned = policy(rules).plan(&files, THEN + Duration::WEEK);
    assert_eq!(Vec::from_iter(planned.into_iter().map(|it| it.item)), [Item::Manifest(digest("b"))]);
}

#[test]
fn no_rule_removes_or_counts_settings_indexes_and_the_files_of_formats() {
    let policy = policy(json!([{ "repositories": "artifacts/.*|ci/.*", "keep_newest": 1 }]));
    let tags = ["config", "a", "b", "summary", "typed"];
    for (repository, expected) in [
        ("artifacts/yum/tools/repodata", &[][..]),
        ("artifacts/notes/team/settings", &[]),
        ("artifacts/notes/team/index", &[]),
        ("artifacts/ostree/os/file", &["a"]),
        ("artifacts/static/index/files", &["config", "a", "b"]),
        ("ci/team/settings", &["config", "a", "b", "summary"]),
    ] {
        let of_own_types = [digest("typed")].into();
        let inventory = Inventory { repository: name(repository), of_own_types, ..inventory(&tags) };
        assert_eq!(removed(&policy, &inventory), expected, "{repository}");
    }
}

#[test]
fn an_own_rule_replaces_the_numbers_of_the_file_and_takes_whole_images_with_their_signatures() {
    let signatures = [attachment("a", ".sig"), attachment("b", ".sig")];
    let mut inventory =
        inventory(&["latest", "stable", "a", "b", "1-rc1", "1-rc2", "c", &signatures[0], &signatures[1]]);
    inventory.tags.push(("v1".parse().unwrap(), digest("b"), THEN));
    inventory.downloaded.insert(digest("a"), THEN + Duration::days(6));
    let policy = policy(json!([{ "repositories": ".*", "keep": ["stable"], "keep_newest": 0 }]));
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

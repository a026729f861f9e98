//! The decision against its description, and the rule as it is written.

use std::collections::BTreeSet;

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::{Value, json};

use crate::{Ages, Entry, KeepRule, names_pre_release};

fn parse(rule: Value) -> Result<KeepRule, String> {
    let rule: KeepRule = serde_json::from_value(rule).map_err(|error| error.to_string())?;
    rule.check(false).map(|()| rule)
}

#[test]
fn a_whole_version_goes_exactly_if_no_key_keeps_it() {
    for seed in 0..500 {
        let mut random = StdRng::seed_from_u64(seed);
        let [versions, pre_releases, stored, unused] =
            [(); 4].map(|()| random.random_bool(0.5).then(|| random.random_range(1..4_u32)));
        let [older_than, unused_for] =
            [stored, unused].map(|time| time.map(|it| format!("{it}s").parse().unwrap()));
        let rule = KeepRule { versions, pre_releases, older_than, unused_for, ..KeepRule::default() };
        let any = |number: u32| Entry {
            package: random.random_range(0..2_u8).to_string(),
            version: (number / 3).to_string(),
            is_pre_release: (number / 3).is_multiple_of(2),
            is_protected: random.random_bool(0.1),
            is_pinned: random.random_bool(0.1),
            ages: Ages {
                is_restored: false,
                stored: random.random_range(0..9),
                unused: random.random_range(0..9),
            },
            ..Entry::default()
        };
        let all: Vec<_> = (0..30).rev().map(any).collect();
        let has = |one: &Entry, holds: &dyn Fn(&Entry) -> bool| {
            all.iter().any(|it| it.package == one.package && it.version == one.version && holds(it))
        };
        let goes = |one: &Entry| {
            let peers =
                all.iter().filter(|it| it.package == one.package && it.is_pre_release == one.is_pre_release);
            let higher = peers.filter(|it| it.version > one.version && !has(it, &|it| it.is_protected));
            let higher = higher.map(|it| &it.version).collect::<BTreeSet<_>>().len();
            let is_beyond = match pre_releases.filter(|_| one.is_pre_release).or(versions) {
                Some(count) => higher >= count as usize,
                None => pre_releases.is_none() && stored.or(unused).is_some(),
            };
            is_beyond
                && !has(one, &|it| it.is_protected || it.is_pinned)
                && !has(one, &|it| it.ages.stored < u64::from(stored.unwrap_or(0)))
                && !has(one, &|it| it.ages.unused < u64::from(unused.unwrap_or(0)))
        };
        let (expected, left): (Vec<usize>, Vec<_>) = (0..all.len()).partition(|at| goes(&all[*at]));
        assert_eq!(rule.surplus(all.iter().cloned().zip(0_usize..)), expected, "{seed}");
        assert!(
            rule.surplus(left.iter().map(|at| (all[*at].clone(), ()))).is_empty(),
            "{seed}: a second time"
        );
    }
}

#[test]
fn a_rule_reads_as_it_was_written() {
    let whole = json!({ "versions": 2, "pre_releases": 0, "older_than": "24h", "unused_for": "9d", "protect": ["1.*"] });
    for (written, count) in [(whole, None), (json!({ "versions": 2 }), Some(2)), (json!({}), Some(0))] {
        let rule = parse(written.clone()).unwrap();
        assert_eq!((json!(rule), rule.as_count()), (written, count));
    }
}

#[test]
fn a_rule_that_is_probably_a_mistake_is_refused() {
    for (rule, reason) in [
        (json!({ "versions": 0, "unused_for": "1d" }), "1 or more"),
        (json!({ "pre_releases": 0 }), "add a time"),
        (json!({ "unused_for": "0d" }), "is no time"),
        (json!({ "older_than": "90" }), "is no time"),
        (json!({ "protect": ["v*"] }), "only protects"),
        (json!({ "versions": 1, "protected": ["v*"] }), "unknown field"),
        (json!({ "versions": 1, "protect": ["v.*"] }), "regular expression"),
        (json!({ "versions": 1, "protect": ["v*,stable"] }), "or a list"),
    ] {
        assert!(parse(rule).unwrap_err().contains(reason), "{reason}");
    }
}

#[test]
fn a_pattern_names_a_package_a_version_or_a_file() {
    let protects = |pattern: &str| {
        KeepRule { protect: vec![pattern.to_owned()], ..KeepRule::default() }
            .protects("@a/my-ui", &["1.2", "d/ui.tgz"])
    };
    assert!(["1.*", "@a/*", "@a/My_UI@1.?", "*.tgz"].into_iter().all(protects));
    assert!(!["2.*", "@b/*", "@a/my-ui@2.*", "b@1.2"].into_iter().any(protects));
}

#[test]
fn a_variant_is_no_pre_release() {
    assert!(["2.0-rc1", "v2.0.0-beta.1", "1-SNAPSHOT"].into_iter().all(names_pre_release));
    assert!(!["2.0-alpine", "2.0-src", "dev", "3fa9c1"].into_iter().any(names_pre_release));
}

#[test]
fn a_pattern_for_images_protects_or_is_refused() {
    let rule = |pattern: &str| KeepRule { protect: vec![pattern.to_owned()], ..KeepRule::of_count(1) };
    for pattern in ["hub/library/alpine", "library/alpine", "alpine:3*"] {
        assert!(rule(pattern).protects_image("hub/library/alpine", "3.20"), "{pattern}");
    }
    assert!(!rule("pine:3*").protects_image("hub/library/alpine", "3.20"));
    assert!(rule("alpine@sha256:ab").check(false).unwrap_err().contains("digest"));
}

#[test]
fn a_range_protects_by_the_order_of_versions() {
    let rule = parse(json!({ "versions": 1, "protect": ["ui@>=1.2.0 <1.10.0", "web:>=3"] })).unwrap();
    let is_protected = |package, version| rule.protects_by_range(package, version, &crate::numeric_order);
    assert_eq!(
        ["1.1.9", "1.2", "1.9.0", "1.10.0"].map(|version| is_protected("ui", version)),
        [false, true, true, false]
    );
    assert!(!is_protected("other", "1.9.0"));
    let stored = json!({ "versions": 1, "protect": rule.protect, "only": null });
    assert_eq!(parse(stored).unwrap(), rule, "as 0.4.0 has stored it");
    assert_eq!(parse(json!(rule)).unwrap(), rule);
    let tags = ["2.9", "v3.0.1", "main", "3f2a9c1"];
    assert_eq!(tags.map(|tag| rule.protects_image("shop/web", tag)), [false, true, false, false]);
}

#[test]
fn a_part_that_can_never_act_gets_one_warning() {
    let packages = crate::Contents { images: false, packages: true, own: true, fetched: false };
    for (rule, count) in [
        (json!({ "versions": 1, "protect": ["1.*", "ui@>=1.0.0 <2.0.0"] }), 0),
        (json!({ "versions": 1, "protect": ["ui@>=2.0.0 <1.0.0"] }), 1),
        (json!({ "versions": 1, "protect": ["ui@1.x"] }), 1),
        (json!({ "versions": 1, "protect": ["*"] }), 1),
        (json!({ "versions": 1, "only": "fetched" }), 1),
        (json!({ "untagged_for": "7d" }), 1),
    ] {
        assert_eq!(parse(rule.clone()).unwrap().warnings(packages).len(), count, "{rule}");
    }
}

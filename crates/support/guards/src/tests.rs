//! Tests of ranges against OSV's own evaluation, of what people type, and of who can lift what.

mod hiding;

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::sync::Arc;

use rand::rngs::StdRng;
use rand::seq::{IndexedRandom as _, SliceRandom as _};
use rand::{RngExt as _, SeedableRng as _};
use serde_json::{Value, from_value, json};
use time::macros::datetime;

use crate::*;

fn by_number(one: &str, other: &str) -> Option<Ordering> {
    one.parse::<f64>().ok()?.partial_cmp(&other.parse().ok()?)
}

fn affected(versions: &Versions) -> String {
    let all = (1..=9).map(|number: u8| number.to_string());
    all.filter(|version| versions.verdict(version, &by_number) != Verdict::Unaffected).collect()
}

fn block(format: &str, versions: &str) -> Block {
    Block {
        format: format.into(),
        package: "a".into(),
        versions: versions.into(),
        reason: "why".into(),
        digests: [].into(),
    }
}

#[test]
fn a_range_in_any_order_has_the_versions_that_a_walk_over_its_sorted_events_finds() {
    let mut random = StdRng::seed_from_u64(1);
    for _ in 0..2000 {
        let mut events = Vec::new();
        let mut expected = String::new();
        let mut is_on = random.random_bool(0.5);
        events.extend(is_on.then(|| Event::Introduced("0".into())));
        for version in (1..=9).map(|number: u8| number.to_string()) {
            let kind = random.random_range(0..6);
            let kinds = [Event::Introduced, Event::Fixed, Event::LastAffected];
            events.extend(kinds.get(kind).map(|kind| kind(version.clone())));
            is_on = kind == 0 || (is_on && kind != 1);
            expected.extend(is_on.then_some(version));
            is_on &= kind != 2;
        }
        events.shuffle(&mut random);
        let versions = Versions { listed: Vec::new(), ranges: vec![events] };
        assert_eq!(affected(&versions), expected, "{versions:?}");
        assert!(versions.evident_verdict("5").is_none_or(|it| it == versions.verdict("5", &by_number)));
    }
}

#[test]
fn odd_ranges_are_read_with_care() {
    for (events, listed, expected) in [
        (json!([{"introduced": "2"}, {"fixed": "4"}, {"introduced": "4"}, {"fixed": "6"}]), vec![], "2345"),
        (json!([{"introduced": "2"}, {"fixed": "2"}]), vec![], ""),
        (json!([{"introduced": "2"}, {"last_affected": "2"}]), vec!["7.0"], "27"),
        (json!([{"introduced": "2"}, {"limit": "4"}, {"limit": "5"}, {"introduced": "7"}]), vec![], "234"),
        (json!([{"introduced": "7"}, {"limit": "*"}]), vec![], "789"),
        (json!([{"introduced": "7"}, {"fixed": "junk"}]), vec![], "789"),
        (json!([{"introduced": "7"}, {"fixed": "junk"}]), vec!["7", "junk"], "789"),
        (json!([{"introduced": "2.0.1"}, {"fixed": "4.0.0.1218"}]), vec![], "234"),
        (json!([{"introduced": "2"}, {"fixed": "4.0.beta.9"}]), vec!["2"], "23"),
        (json!([{"introduced": "4"}, {"fixed": "4.0.7"}]), vec![], "4"),
    ] {
        assert_eq!(
            affected(&from_value(json!({"ranges": [events], "listed": listed})).unwrap()),
            expected,
            "{events}"
        );
    }
    let overlapping = block("pypi", "<3 || >=2 <5 || >=7 <8").parse_versions().unwrap();
    assert_eq!(overlapping.verdict("1", &by_number), Verdict::Affected { fixed: Some("5".into()) });
    assert_eq!(overlapping.verdict("junk", &by_number), Verdict::Affected { fixed: None });
}

#[test]
fn a_block_means_what_people_type_or_is_refused() {
    for (typed, expected) in [
        ("*", "123456789"),
        ("2.0", "2"),
        ("== 2 || >8", "29"),
        ("<3", "12"),
        ("<=5, >3", "45"),
        (" >= 2 < 4 ", "23"),
    ] {
        let versions = block("pypi", typed).parse_versions().unwrap();
        assert_eq!((affected(&versions).as_str(), versions.mistake(&by_number)), (expected, None), "{typed}");
    }
    for typed in [
        "", "^1.2", "~1", "1.x", "1.*", "1.+", "latest", "1 - 2", "1,2", "[1,2)", "<1 <2", "=>1", "1 ||",
        "<", "1..2",
    ] {
        assert!(block("maven", typed).parse_versions().is_err(), "{typed}");
    }
    for typed in [">3 <2", ">=2 <2", "<2b"] {
        assert!(block("pypi", typed).parse_versions().unwrap().mistake(&by_number).is_some(), "{typed}");
    }
    assert!(block("npm", "1.2").parse_versions().is_err() && block("npm", "<2").parse_versions().is_ok());

    let mut random = StdRng::seed_from_u64(2);
    for _ in 0..5000 {
        let pieces = ["<", ">", "=", " ", ",", "||", "3", "5", "é", "*"];
        let typed: String =
            (0..random.random_range(1..7)).map(|_| *pieces.choose(&mut random).unwrap()).collect();
        let Ok(versions) = block("pypi", &typed).parse_versions() else { continue };
        assert_eq!(versions.bounds().collect::<String>().len(), typed.matches(['3', '5']).count(), "{typed}");
    }
}

#[test]
fn a_guard_that_could_have_no_effect_is_refused() {
    let blocks =
        |format, package| json!([{"format": format, "package": package, "versions": "*", "reason": "x"}]);
    for (guard, expected) in [
        (json!({"name": "artifacts/helm/a", "refuse": ["high"]}), "--ecosystem"),
        (json!({"name": "artifacts/static/**", "refuse": ["high"], "ecosystems": ["npm"]}), "no packages"),
        (json!({"name": "artifacts/helm/a", "refuse": ["high"], "ecosystems": ["none"]}), "--ecosystem"),
        (json!({"name": "prod/**", "only_packages": true}), "only for the guard of a team"),
        (json!({"name": "prod/**", "refuse": ["high"]}), "--scanner"),
        (json!({"name": "prod/a", "refuse": ["malware"], "scanners": ["k"]}), "no malware"),
        (json!({"name": "artifacts/npm/a", "signers": ["k"]}), "only for images"),
        (json!({"name": "prod/{a,b}/**"}), "name a repository"),
        (json!({"name": "artifacts/npm/a", "blocks": blocks("pypi", "a")}), "nothing of the format"),
        (json!({"name": "**", "blocks": blocks("pypi", "a==1")}), "after @"),
        (json!({"name": "**", "blocks": blocks("maven", "a:b:1")}), "org.example:logger"),
        (json!({"name": "**", "blocks": blocks("npm", "@acme/{a,b}*")}), "neither one name"),
        (json!({"name": "**", "blocks": blocks("npm", "@acme")}), "neither one name"),
        (json!({"name": "**", "refuse": ["malware"], "only_fixed": true}), "needs a severity"),
        (json!({"name": "prod/**", "hide_refused": true}), "an upstream's index"),
        (json!({"name": "artifacts/apt/debian", "hide_refused": true}), "an upstream's index"),
    ] {
        let refusal = from_value::<Guard>(guard).unwrap().check(false).unwrap_err();
        assert!(refusal.contains(expected), "{refusal}");
    }
}

fn status(guards: Value, repository: &str, evidence: &Evidence) -> Status {
    let guards: Vec<Guard> = from_value(guards).unwrap();
    let set = GuardSet::new(&guards.iter().map(|it| (it.name.as_str(), Some(it))).collect());
    let found = objections(&set.covering(repository, Some("shop")), evidence, datetime!(2026-01-01 0:00 UTC));
    found.first().map(|objection| objection.status).unwrap_or_default()
}

#[test]
fn only_an_overriding_waiver_lifts_another_guard_and_only_until_its_end() {
    let flaw = Flaw {
        severity: Severity::High,
        id: "GHSA-1".into(),
        aliases: vec!["CVE-1".into()],
        ..Flaw::default()
    };
    let evidence = Evidence {
        format: "pypi".into(),
        names: vec!["a-b".into()],
        flaws: [flaw].into(),
        ..Evidence::default()
    };
    let own = |year: u32, overrides: bool| {
        let until = format!("{year}-06-01T00:00:00Z");
        let waiver = json!({"format": "pypi", "package": "A_b", "advisory": "cve-1", "reason": "", "until": until, "overrides": overrides});
        json!({"name": "team:shop", "refuse": ["low"], "waivers": [waiver]})
    };
    let all = json!({"name": "**", "refuse": ["high"]});
    let reporting = json!({"name": "artifacts/pypi/shop/**", "refuse": ["malware"], "report": ["high"]});
    for (guards, expected) in [
        (json!([own(2026, false)]), Status::Waived),
        (json!([own(2025, true)]), Status::Refused),
        (json!([own(2026, false), all]), Status::Refused),
        (json!([own(2026, true), all]), Status::Waived),
        (json!([reporting]), Status::Reported),
        (json!([{"name": "**", "refuse": ["high"], "report": ["low"]}]), Status::Refused),
        (json!([reporting, all]), Status::Refused),
        (json!([{"name": "**", "refuse": ["critical", "unrated"]}]), Status::Allowed),
        (json!([{"name": "a*/**", "refuse": ["low"]}]), Status::Allowed),
    ] {
        assert_eq!(status(guards.clone(), "artifacts/pypi/shop", &evidence), expected, "{guards}");
    }
}

#[test]
fn a_teams_keys_do_not_satisfy_the_registry() {
    let report = |result| json!({"scanner": {"result": result}, "metadata": {"scanFinishedOn": "2026-01-01T00:00:00Z"}});
    assert_eq!(Scan::parse(&report(json!({"matches": []})).to_string()), None);
    let clean = Arc::new(Scan::parse(&report(json!({"SchemaVersion": 2})).to_string()).unwrap());
    let scans = Some(BTreeMap::from([("ours".to_owned(), clean)]));
    let evidence =
        Evidence { format: IMAGE.into(), signers: ["ours".into()].into(), scans, ..Evidence::default() };
    let team = json!({"name": "team:shop", "refuse": ["high"], "signers": ["ours"], "scanners": ["ours"]});
    for (other, expected) in [
        (json!({"name": "**", "refuse": ["high"]}), Status::Allowed),
        (json!({"name": "**", "refuse": ["high"], "scanners": ["theirs"]}), Status::Refused),
        (
            json!({"name": "**", "refuse": ["high"], "scanners": ["theirs"], "only_packages": true}),
            Status::Allowed,
        ),
        (json!({"name": "hub/**", "signers": ["theirs"]}), Status::Refused),
        (json!({"name": "**", "signers": ["theirs"], "report_unsigned": true}), Status::Reported),
        (
            json!({"name": "**", "refuse": ["malware"], "report": ["low"], "scanners": ["theirs"]}),
            Status::Reported,
        ),
        (json!({"name": "hub/*", "refuse": ["high"]}), Status::Refused),
    ] {
        assert_eq!(status(json!([team, other]), "hub/app", &evidence), expected, "{other}");
    }
}

#[test]
fn a_group_refuses_more_unless_the_members_own_guards_demand_as_much() {
    let active = |mut guard: Value| {
        guard["name"] = json!("artifacts/npm/a");
        let guard: Guard = from_value(guard).unwrap();
        GuardSet::new(&[(guard.name.as_str(), Some(&guard))].into()).covering(&guard.name, None)
    };
    let high = || json!({"refuse": ["high"]});
    let blocks = |format, versions| json!({"blocks": [block(format, versions)]});
    for (group, member, format, has_upstream, expected) in [
        (high(), json!({}), "npm", true, true),
        (high(), json!({}), "npm", false, false),
        (high(), json!({}), "helm", true, false),
        (high(), json!({"refuse": ["low"]}), "npm", true, false),
        (high(), json!({"refuse": ["critical"]}), "npm", true, true),
        (high(), json!({"report": ["high"]}), "npm", true, true),
        (high(), json!({"refuse": ["low"], "only_fixed": true}), "npm", true, true),
        (json!({"refuse": ["high"], "only_fixed": true}), high(), "npm", true, false),
        (json!({"refuse": ["malware"]}), json!({"refuse": ["low"], "only_fixed": true}), "npm", true, false),
        (json!({"report": ["high"]}), json!({}), "npm", true, false),
        (json!({"also_published": true}), high(), "npm", false, true),
        (json!({"ecosystems": ["Charts"]}), high(), "helm", true, true),
        (blocks("npm", "<2"), json!({}), "npm", false, true),
        (blocks("npm", "<2"), blocks("npm", "<1"), "npm", false, true),
        (blocks("npm", "<2"), blocks("npm", "< 2"), "npm", false, false),
        (blocks("npm", "<2"), blocks("npm", "*"), "npm", false, false),
        (blocks("pypi", "<2"), json!({}), "npm", true, false),
    ] {
        let case = format!("{group} {member} {format} {has_upstream}");
        assert_eq!(refuse_more(&active(group), &active(member), format, has_upstream), expected, "{case}");
    }
}

#[test]
fn a_guard_reaches_into_a_cache_if_it_can_name_any_image_there() {
    for name in ["**", "**/app", "c**", "caches/**", "caches/hub/**", "*/*/library/*", "caches/hub/app"] {
        assert!(Scope::of(name).reaches_below("caches/hub"), "{name}");
    }
    for name in ["caches/*", "caches/hub", "caches/hub2/**", "p**", "artifacts/**", "team:caches"] {
        assert!(!Scope::of(name).reaches_below("caches/hub"), "{name}");
    }
}

#[test]
fn the_hash_of_stored_names_stays() {
    assert_eq!(source::name_hash("npm", "left-pad"), 0xc950_9776);
}

#[test]
fn the_lowest_severity_includes_what_is_unrated() {
    let evidence = Evidence { format: "npm".into(), flaws: [Flaw::default()].into(), ..Evidence::default() };
    let statuses = ["unrated", "low", "medium"]
        .map(|severity| status(json!([{"name": "**", "refuse": [severity]}]), "artifacts/npm/a", &evidence));
    assert_eq!(statuses, [Status::Refused, Status::Refused, Status::Allowed]);
}

#[test]
fn advisories_are_stale_a_day_after_the_sync_of_their_ecosystem_was_due() {
    let directories = json!({"npm": {}, "Go": {"synced": 5000}});
    let source = json!({"synced": 1000, "settings": {"every_seconds": 900}, "directories": directories});
    let source: source::Source = from_value(source).unwrap();
    let due = 1000 + 900 + 86_400;
    assert_eq!([due, due + 1].map(|now| source.stale_since("npm", now)), [None, Some(1000)]);
    assert_eq!([due + 1, due + 4001].map(|now| source.stale_since("Go", now)), [None, Some(5000)]);
}

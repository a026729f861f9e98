//! Which versions are refused, given all records, blocks and waivers of a package.

use super::*;
use crate::hiding::Hiding;

/// `rating` is the severity that it states, and the one that it has with its aliases.
fn record(id: &str, rating: [&str; 2], fixed: Option<&str>) -> Value {
    let events: Vec<_> =
        [json!({"introduced": "0"})].into_iter().chain(fixed.map(|it| json!({"fixed": it}))).collect();
    json!({
        "package": "@evil/a", "ecosystem": "npm", "id": id, "aliases": ["CVE-1"], "versions": {"ranges": [events]},
        "stated_severity": rating[0], "severity": rating[1],
    })
}

fn refused(mut guard: Value, records: &[Value]) -> String {
    guard["name"] = json!("**");
    let records: Vec<Advisory> = from_value(json!(records)).unwrap();
    let advisories = vulnerabilities::in_force(&records);
    let hiding = Hiding { guards: vec![from_value(guard).unwrap()], advisories, ..Hiding::default() };
    let listed = [("@evil/a".to_owned(), (1..=5).map(|number: u8| number.to_string()).collect())].into();
    let refused = hiding.refused("npm", &listed, &by_number, datetime!(2026-01-01 0:00 UTC));
    refused.into_keys().map(|(_, version)| version).collect()
}

#[test]
fn a_severity_holds_only_for_the_versions_of_the_record_that_states_it() {
    let rated = record("GHSA-1", ["critical"; 2], Some("3"));
    let open = record("GO-1", ["unrated", "critical"], None);
    let longer = record("GO-1", ["unrated", "critical"], Some("5"));
    let critical = || json!({"refuse": ["critical"]});
    let also_unrated = || json!({"refuse": ["critical", "unrated"]});
    assert_eq!(refused(also_unrated(), &[rated.clone(), open.clone()]), "12");
    assert_eq!(refused(critical(), &[rated.clone(), longer.clone()]), "12");
    assert_eq!(refused(also_unrated(), &[rated, longer]), "1234");
    // Its rated alias names another package.
    assert_eq!(refused(critical(), &[open]), "12345");
}

#[test]
fn of_two_sources_the_newer_edition_counts() {
    let old = record("GHSA-1", ["critical"; 2], None);
    let mut new = record("GHSA-1", ["critical"; 2], Some("2"));
    new["modified"] = json!(1);
    assert_eq!(refused(json!({"refuse": ["high"]}), &[old, new]), "1");
}

#[test]
fn only_fixed_spares_neither_malware_nor_a_block_nor_what_has_an_odd_fix() {
    let guard = || json!({"refuse": ["high"], "only_fixed": true});
    assert_eq!(refused(guard(), &[record("GHSA-1", ["high"; 2], None)]), "");
    assert_eq!(refused(guard(), &[record("GHSA-1", ["high"; 2], Some("3"))]), "12");
    assert_eq!(refused(guard(), &[record("GHSA-1", ["high"; 2], Some("3.0.0.1"))]), "123");
    assert_eq!(refused(guard(), &[record("MAL-1", ["malware"; 2], None)]), "12345");
    let aliases = [record("GHSA-1", ["critical"; 2], None), record("RUSTSEC-1", ["high"; 2], Some("3"))];
    assert_eq!(refused(guard(), &aliases), "12");
    let mut blocking = guard();
    blocking["blocks"] = json!([Block { package: "@evil/a".into(), ..block("npm", "<2") }]);
    assert_eq!(refused(blocking, &[]), "1");
}

#[test]
fn blocks_and_waivers_take_patterns_of_names() {
    for (pattern, is_meant) in
        [("@evil/*", true), ("*/a", true), ("*", true), ("@evil/b*", false), ("evil*", false)]
    {
        let blocks = json!({"blocks": [Block { package: pattern.into(), ..block("npm", ">=4") }]});
        assert_eq!(refused(blocks, &[]), if is_meant { "45" } else { "" }, "{pattern}");
        let waiver = json!({"format": "npm", "package": pattern, "advisory": "CVE-1", "reason": "", "until": "2027-01-01T00:00:00Z"});
        let guard = json!({"refuse": ["high"], "waivers": [waiver]});
        let records = [record("GHSA-1", ["high"; 2], Some("2"))];
        assert_eq!(refused(guard, &records), if is_meant { "" } else { "1" }, "{pattern}");
    }
}

#[test]
fn aliases_are_one_flaw_which_answers_to_all_their_ids() {
    let flaw = |id: &str, severity, aliases: &[&str]| Flaw {
        id: id.into(),
        severity,
        aliases: aliases.iter().map(|alias| (*alias).to_owned()).collect(),
        ..Flaw::default()
    };
    let flaws = vulnerabilities::distinct(vec![
        flaw("GO-1", Severity::Unrated, &["CVE-1"]),
        flaw("GHSA-1", Severity::High, &["CVE-1"]),
        flaw("GHSA-2", Severity::Low, &[]),
    ]);
    assert_eq!(
        flaws,
        [flaw("GHSA-1", Severity::High, &["CVE-1", "GO-1"]), flaw("GHSA-2", Severity::Low, &[])]
    );
}

#[test]
fn go_s_toolchain_is_also_its_standard_library() {
    for (module, release) in [("1.21.3.linux-amd64", "v1.21.3"), ("1.22rc2.darwin-arm64", "v1.22.0-rc.2")] {
        let names = ecosystems::other_names("go", "golang.org/toolchain", &format!("v0.0.1-go{module}"));
        assert_eq!(names, [("stdlib", release.to_owned()), ("toolchain", release.to_owned())]);
    }
}

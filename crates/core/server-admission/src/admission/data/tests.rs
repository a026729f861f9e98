//! The data of the example policy for packages either has its effect or is refused.

use gossamer_oci::Digest;
use gossamer_policy::suite::{Fixtures, Suite};
use gossamer_policy::{Decision, Input, PolicySource};
use serde_json::{Value, json};

use super::*;

const EXAMPLE: &str = include_str!("../../../../../../policies/packages.rego");

fn source(module: &str, data: Value) -> PolicySource {
    PolicySource::new(Digest::sha256(b""), module, data).unwrap()
}

fn mistakes(data: Value) -> Option<String> {
    summary(source(EXAMPLE, data).mistakes().unwrap().unwrap())
}

fn blocks(format: &str, listed: Value, name: &str, version: &str) -> bool {
    let data = json!({ "blocked": { format: listed }, "more_formats": ["conda"] });
    denies(data, &json!({ "format": format, "name": name, "version": version, "upstream": false }))
}

fn denies(data: Value, package: &Value) -> bool {
    assert_eq!(mistakes(data.clone()), None);
    let modules = vec![("packages.rego".to_owned(), EXAMPLE.to_owned())];
    let suite = Suite { modules, data, fixtures: Fixtures::default() };
    let mut input = Input::new("GET", "/");
    input.access = Some(json!({ "action": "pull", "artifact": { "package": package } }));
    matches!(suite.dry_run(input).unwrap().decision, Decision::Deny { .. })
}

#[test]
fn a_version_is_blocked_under_each_of_its_spellings_and_under_no_other() {
    for (format, stored, same, others) in [
        ("pypi", "2.0", "2 2.0.0 v2.0 0!02.00 *", "2.0.1 20 2.0rc1 2.0.post0 1!2.0 2.0+cpu"),
        ("pypi", "1.0rc1", "1.0.0-RC.1 1c1 1.0preview1", "1.0 1.0rc10 1.0b1 1.0.post1"),
        ("pypi", "1.0b0.post2.dev0", "1-beta.rev2_dev 1.0b0-2dev", "1.0a0.post2.dev0 1.0b0.post2"),
        ("pypi", "2.1.0+cpu.a", "2.1 2.1+CPU-a", "2.1+gpu 2.10"),
        ("npm", "1.10.0", "1.10.0 v1.10.0 1.10.0+b", "1.1.0 1.0.10 1.10.0-0"),
        ("npm", "1.0.0-rc.0", "1.0.0-rc.0", "1.0.0 1.0.0-rc"),
        ("cargo", "1.0.0+b", "1.0.0 1.0.0+b", "1.0.1"),
        ("go", "v2.0.0+incompatible", "v2.0.0 2.0.0", "v2.0.1"),
        ("helm", "v1.2.0+b", "1.2.0 1.2", "1.2.1"),
        ("nuget", "1.2.0-beta", "1.02-Beta 1.2.0.0-beta+b", "1.2.0"),
        ("gems", "1.0", "1 1.0.0", "1.0.pre"),
        ("maven", "1.0-20260101.120000-1", "1.0-SNAPSHOT 1.0-20260101.120000-1", "1.0"),
        ("apt", "1:5.6.0-0.2", "1:5.6.0-0.2 5.6.0-0.2 1:5.6.0 5.6.0", "2:5.6.0 5.6.0-1 5.6"),
        ("yum", "5.6.0-1.el9", "0:5.6.0-1.el9 5.6.0 5.6.0-1", "1:5.6.0 5.6.0-2.el9 5.6"),
        ("yum", "2:5.6.0-1.el9_4.1", "2:5.6.0 5.6.0-1", "0:5.6.0"),
        ("apt", "5.6.0-1+b1", "5.6.0-1", "5.6.0-1+b2"),
        ("apt", "5.6.0-1+deb12u1", "5.6.0", "5.6.0-1"),
        ("gems", "1.0.0.rc1", "1.0.rc.1", "1.0.0.rc2"),
        ("maven", "2.0.Final", "2.0 2.0.0.final", "2.0-RC1"),
        ("npm", "1.0.0-beta.x", "1.0.0-beta.x", "1.0.0beta"),
        ("conda", "1.0", "1.0 *", "1.0.0"),
    ] {
        for (versions, expected) in [(same, true), (others, false)] {
            for listed in versions.split(' ') {
                let name = if format == "maven" { "g:a" } else { "a" };
                let is_blocked = blocks(format, json!({ name: [listed] }), name, stored);
                assert_eq!(is_blocked, expected, "{format}: {listed} for {stored}");
            }
        }
    }
}

#[test]
fn a_name_is_compared_as_its_format_does() {
    for (format, listed, stored, expected) in [
        ("pypi", "My__Lib.x", "my-lib-x", true),
        ("cargo", "My_Crate", "my-crate", true),
        ("nuget", "Acme.Text", "acme.text", true),
        ("npm", "@acme/a", "@acme/a", true),
        ("npm", "a_b", "a-b", false),
    ] {
        assert_eq!(blocks(format, json!({ listed: ["*"] }), stored, "1.0.0"), expected, "{listed}");
    }
}

#[test]
fn a_new_build_cannot_use_an_exception_from_the_age() {
    for (format, version, expected) in [
        ("pypi", "2.1.0", false),
        ("pypi", "2.1.0+new", true),
        ("apt", "2.1.0-9", true),
        ("cargo", "2.1.0+b", false),
    ] {
        let data = json!({ "age_exceptions": { format: { "a": ["2.1.0"] } } });
        let published = "2200-01-01T00:00:00Z";
        let package = json!({ "format": format, "name": "a", "version": version, "upstream": true, "published": published });
        assert_eq!(denies(data, &package), expected, "{format} {version}");
    }
}

#[test]
fn data_without_effect_is_named() {
    let npm = |versions: Value| json!({ "blocked": { "npm": { "a": versions } } });
    let mut rows = vec![
        (json!({ "block": {} }), r#""block" is not among the keys"#),
        (json!({ "blocked": ["a"] }), "blocked must be a JSON object"),
        (json!({ "blocked": false }), "blocked must be a JSON object"),
        (json!({ "minimum_age_days": "3" }), "must be a JSON number"),
        (json!({ "blocked": { "pip": {} } }), r#""pip" is not among the formats"#),
        (json!({ "age_exceptions": { "npm": ["a"] } }), "age_exceptions.npm must look like"),
        (json!({ "blocked": { "npm": { "@acme/*": ["*"] } } }), "not the name of one package"),
        (json!({ "blocked": { "npm": { "a@1.0.0": ["*"] } } }), "not the name of one package"),
        (json!({ "blocked": { "maven": { "log4j-core": ["*"] } } }), "GROUP:ARTIFACT"),
        (json!({ "blocked": { "pypi": { "a": ["2.x"] } } }), "whole version"),
        (npm(json!([2.5])), "in quotes"),
    ];
    rows.extend([json!("1.0.0"), json!([]), json!(null), json!(false)].map(|it| (npm(it), "needs a list")));
    let unusable = ["<1.3.0", "^1.0.0", "1.*", "1.3", "", "1.0.0 ", "1.0.0,1.0.1", "latest"];
    rows.extend(unusable.map(|version| (npm(json!(["2.0.0", version])), "whole version")));
    for (format, name, version) in [
        ("yum", "xz", "5.6.0-1.el9.x86_64"),
        ("yum", "xz", "xz-5.6.0-1.el9"),
        ("yum", "xz", "all"),
        ("apt", "xz", "1%3a5.6.0-1"),
        ("apt", "xz:amd64", "*"),
        ("maven", "g:a", "2.0..2.14"),
        ("maven", "g:a", "2.14+"),
        ("pypi", "a", "1.0-1.5"),
        ("pypi", "a[x]", "*"),
        ("npm", "@acme", "*"),
        ("go", "example.org/a/...", "*"),
        ("helm", "charts/nginx", "*"),
    ] {
        rows.push((json!({ "blocked": { format: { name: [version] } } }), name));
    }
    rows.push((json!({ "minimum_age_days": -3 }), "negative"));
    for (data, expected) in rows {
        let found = mistakes(data.clone()).unwrap_or_default();
        assert!(found.contains(expected), "{data}: {found}");
    }
    assert_eq!(mistakes(json!({})), None);
}

#[test]
fn an_empty_file_and_a_repeated_key_are_mistakes() {
    assert!(hidden_mistake(" \r\n").unwrap().contains("empty"));
    let repeated = hidden_mistake("{\"a\": [{\"b\": 1,\n\"b\": 2}]}").unwrap();
    assert!(repeated.starts_with(r#"the key "b" is given twice at line 2"#), "{repeated}");
    assert_eq!(hidden_mistake(r#"{"a": {"a": [null, true, -1, 1, 0.5, "a"]}}"#), None);
}

#[test]
fn a_check_that_gives_no_set_refuses_the_policy() {
    let check = |rule: &str| source(&format!("package admission\noutput := 1\n{rule}"), json!({})).mistakes();
    assert_eq!(check("").unwrap(), None);
    for rule in ["gossamer_mistakes := true", "gossamer_mistakes := input.missing"] {
        assert!(format!("{:?}", check(rule)).contains("must be a set of strings"), "{rule}");
    }
}

//! Tests of what a presentation shows, and of what is refused in it.

use proptest::prelude::*;
use serde_json::json;

use super::*;
use crate::suite::{Fixtures, Suite};
use crate::{Decision, Input};

fn with(key: &str, value: Value) -> Result<Presentation, String> {
    Presentation::read(json!({"label": "Notes", key: value}))
}

#[test]
fn a_mistake_is_refused_with_its_key() {
    let command = |text| json!([{"title": "Get", "text": text}]);
    for (key, value, cause) in [
        ("label", json!(""), "label: it must be one line"),
        ("shows", json!("all"), "shows: unknown variant"),
        ("parts", json!("a)|(b"), "parts: it is no regular expression: unopened group"),
        ("hidden_parts", json!("a".repeat(513)), "hidden_parts: a pattern can have at most"),
        ("hidden_names", json!("(.{100}){100}"), "hidden_names: the pattern is too complex"),
        ("packages", json!("(?P<package>.*)"), "packages: it needs the groups"),
        ("commands", json!([{"title": "Get"}]), "commands[0]: text: it is missing"),
        ("commands", command("{end}{if http}"), "commands[0]: text: each {if"),
        ("commands", command("a\rb"), "commands[0]: text: it can have no control"),
        ("commands", json!(vec![0; 33]), "commands: there can be at most"),
        ("later", json!("a".repeat(BYTES_MAX)), "it can have at most"),
    ] {
        let refused = with(key, value).unwrap_err();
        assert!(refused.starts_with(cause), "{refused}");
    }
}

#[test]
fn keys_of_a_later_release_are_reported_and_not_refused() {
    let commands = json!([{"title": "A", "text": "a"}, {"title": "B", "text": "b", "shell": "fish"}]);
    let read = Presentation::read(json!({"label": "Notes", "icon": 1, "commands": commands})).unwrap();
    assert_eq!(read.ignored, ["icon", "commands[1].shell"]);
    assert_eq!(json!(read.commands), json!([{"title": "A", "step": "use", "text": "a"}]));
}

fn declared(module: &str, data: &str) -> Result<Presentation, String> {
    let source = crate::PolicySource::parse(gossamer_oci::Digest::sha256(b""), module, data).unwrap();
    let prepared = crate::engine::Prepared::new(&source, std::time::Duration::from_secs(60));
    Ok(Presentation::clone(
        prepared.map_err(|refused| refused.to_string())?.facts().routes.presentation().unwrap(),
    ))
}

#[test]
fn a_rule_that_is_no_presentation_is_warned_of_and_changes_no_decision() {
    let chain: String = (0..20).map(|link| format!("r{link} := r{}\n", link + 1)).collect();
    let long = format!("RULE := {{\"label\": r0}}\n{chain}r20 := \"Notes\"");
    for (rule, cause) in [
        ("RULE := {}", "line 2: RULE: label"),
        ("RULE := 7", "line 2: RULE: it must be an object"),
        ("RULE contains 1", "line 2: RULE: it must be an object"),
        ("RULE(x) := x", "is not called"),
        ("RULE.of(x) := x", "line 2: RULE"),
        ("RULE := {\"label\": input.path}", "line 2: RULE cannot depend on the input"),
        ("RULE := data.absent", "line 2: RULE is undefined"),
        ("RULE := 1\nRULE := 2", "line 2: RULE: "),
        ("RULE := time.now_ns()", "cannot depend on the time"),
        ("RULE := request.body()", "cannot depend on a request's body"),
        ("RULE := numbers.range(1, 1000000000)", "numbers.range: "),
        (&long, "can be made of at most"),
    ] {
        let module = format!("package router\n{rule}\noutput := {{\"action\": \"forward\"}}");
        let modules = vec![("router.rego".to_owned(), module.replace("RULE", RULE))];
        let suite = Suite { modules, data: json!({}), fixtures: Fixtures::default() };
        let warning = suite.warning().unwrap().unwrap();
        assert!(warning.contains(&cause.replace("RULE", RULE)), "{rule}: {warning}");
        let decision = suite.dry_run(Input::new("GET", "/artifacts/notes/a")).unwrap().decision;
        assert!(matches!(decision, Decision::Forward { .. }), "{rule}: {decision:?}");
    }
}

#[test]
fn a_rule_that_is_no_form_of_refusals_is_warned_of_too() {
    for rule in ["gossamer_refusals := 7", "gossamer_refusals(x) := x", "gossamer_refusals := input.path"] {
        let module = format!("package router\n{rule}\noutput := {{\"action\": \"forward\"}}");
        let modules = vec![("router.rego".to_owned(), module)];
        let suite = Suite { modules, data: json!({}), fixtures: Fixtures::default() };
        let warning = suite.warning().unwrap().unwrap();
        assert!(warning.starts_with("gossamer_refusals is ignored: "), "{rule}: {warning}");
    }
}

#[test]
fn a_rule_that_runs_out_of_time_has_its_policy_checked_again() {
    let pairs = "[1 | some _ in numbers.range(1, 10000); some _ in numbers.range(1, 10000)]";
    let module = format!("package router\n{RULE} := {pairs}\noutput := {{\"found\": true}}");
    let source = crate::PolicySource::parse(gossamer_oci::Digest::sha256(b""), module, "").unwrap();
    let prepared = crate::engine::Prepared::new(&source, std::time::Duration::from_millis(1));
    assert!(matches!(prepared, Err(crate::Refused::Trial(crate::EvalError::Exceeded(_)))));
}

macro_rules! bundled {
    ($name:literal) => {
        include_str!(concat!("../../../../../policies/", $name))
    };
}

#[test]
fn bundled_policies_show_only_content_and_find_its_packages() {
    let yum = declared(bundled!("yum.rego"), bundled!("yum.json")).unwrap();
    let pypi = declared(bundled!("pypi.rego"), bundled!("pypi.json")).unwrap();
    let mirror = declared(concat!(bundled!("mirror.rego"), bundled!("management.rego")), "").unwrap();
    let jobs = declared(bundled!("jobs.rego"), "").unwrap();
    for (plugin, part) in
        [(&yum, "repodata"), (&pypi, "simple.index"), (&mirror, "files.staged"), (&jobs, "project")]
    {
        assert!(!plugin.shows_part(part) && plugin.ignored.is_empty(), "{part}");
    }
    for (plugin, part, name, package, version) in [
        (&yum, "packages", "java-17-jdk-17.0~b1-2.el9.x86_64.rpm", "java-17-jdk", "17.0~b1-2.el9"),
        (&pypi, "a-b", "a_b-1.0+cpu-py3-none-any.whl", "a-b", "1.0+cpu"),
        (&pypi, "a", "a-1.0-2-cp312-abi3-linux_x86_64.whl", "a", "1.0"),
        (&pypi, "a", "a-1.0-beta1.tar.gz", "a", "1.0-beta1"),
        (&pypi, "a-2-b", "a-2-b-1.0.tgz", "a-2-b", "1.0"),
        (&pypi, "a-2fa", "a-2fa-v1.0.zip", "a-2fa", "v1.0"),
        (&pypi, "a", "a-1.0.tar", "a", "1.0"),
        (&pypi, "a-2fa.upstream", "A-2fa-1.0rc1.tar.gz", "a-2fa", "1.0rc1"),
    ] {
        assert!(plugin.shows_part(part) && plugin.shows_name(name), "{name}");
        assert_eq!(plugin.package_of(part, name), Some((package.to_owned(), version.to_owned())));
    }
}

proptest! {
    #[test]
    fn patterns_match_whole_names(name in "[abü]{0,3}") {
        let matches = name == "a" || name == "ab";
        prop_assert_eq!(with("parts", json!("a|ab")).unwrap().shows_part(&name), matches);
        prop_assert_eq!(with("hidden_parts", json!("a|ab")).unwrap().shows_part(&name), !matches);
        prop_assert_eq!(with("hidden_names", json!("a|ab")).unwrap().shows_name(&name), !matches);
    }

    #[test]
    fn a_group_that_is_empty_or_splits_a_character_gives_no_package(name in "[aü]{0,3}") {
        let read = with("packages", json!("files/(?P<package>.)(?P<version>.*)")).unwrap();
        let version = name.strip_prefix('a').filter(|rest| !rest.is_empty());
        prop_assert_eq!(read.package_of("files", &name), version.map(|version| ("a".to_owned(), version.to_owned())));
    }
}

#[test]
fn a_verb_of_a_later_release_is_reported_and_spoils_no_other() {
    let written = serde_json::json!({ "label": "Notes", "verbs": ["minimum_age", "sign"] });
    let read = super::Presentation::read(written).unwrap();
    assert_eq!(read.ignored, ["verbs.sign"]);
    assert_eq!(super::Verb::named(&read.verbs.unwrap()[0]), Some(super::Verb::MinimumAge));
}

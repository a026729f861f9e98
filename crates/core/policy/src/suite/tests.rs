//! Tests of test suites, with the bundled router.

use gossamer_rego::CompileError;

use super::*;

const STATIC: &str = include_str!("../../../../../policies/static.rego");
const DATA: &str = include_str!("../../../../../policies/static.json");

const TESTS: &str = r#"package router_test
import rego.v1
import data.router

test_a_file_is_found if {
    router.output.found with input as {"method": "GET", "path": "/artifacts/static/docs/file/a"}
}
test_a_file_is_missing if {
    not router.output.found with input as {"method": "GET", "path": "/artifacts/static/docs/file/b"}
}
test_that_fails if router.output.found == "never"
test_that_breaks if count(numbers.range(1, 900000000)) > 1
helper := 1
"#;

fn suite(module: &str, tests: &str) -> Suite {
    // The tag of a file is the MD5 of its name.
    let fixtures = r#"{"manifests": {"artifacts/static/docs/files:0cc175b9c0f1b6a831c399e269772661": {
        "layers": [{"mediaType": "application/vnd.ciq.static.v1.file", "size": 1,
        "annotations": {"org.opencontainers.image.title": "a"},
        "digest": "sha256:ca978112ca1bbdcafac231b39a23dc4da786eff8147c4e72b9807785afee48bb"}]}}}"#;
    Suite {
        modules: vec![
            ("static.rego".to_owned(), module.to_owned()),
            ("static_test.rego".to_owned(), tests.to_owned()),
        ],
        data: serde_json::from_str(DATA).unwrap(),
        fixtures: Fixtures::parse(fixtures).unwrap(),
    }
}

#[test]
fn tests_pass_fail_or_break() {
    let outcomes = suite(STATIC, TESTS).run().unwrap();
    let said: Vec<_> = outcomes.iter().map(|outcome| (outcome.test.as_str(), outcome.verdict)).collect();
    assert_eq!(
        said,
        [
            ("data.router_test.test_a_file_is_found", Verdict::Passed),
            ("data.router_test.test_a_file_is_missing", Verdict::Passed),
            ("data.router_test.test_that_fails", Verdict::Failed),
            ("data.router_test.test_that_breaks", Verdict::Broken),
        ],
        "{outcomes:#?}"
    );
    assert_eq!((outcomes[0].file.as_str(), outcomes[0].line), ("static_test.rego", 5));
    assert!(outcomes[3].error.as_ref().unwrap().contains("exceeded"), "{outcomes:#?}");
}

#[test]
fn a_request_is_decided_without_a_core() {
    let suite = suite(&STATIC.replace("gossamer_routes", "unused"), TESTS);
    let run = suite.dry_run(Input::new("GET", "/artifacts/static/docs/file/a")).unwrap();
    assert!(matches!(run.decision, Decision::Blob { .. }), "{run:?}");
    assert_eq!(run.lookups.len(), 1);
    assert!(run.explanation.rules.iter().any(|rule| rule.name == "output" && rule.value.is_some()));
}

#[test]
fn what_a_core_would_refuse_is_refused_here() {
    let error = suite("package router\nimport rego.v1\nf(n) := f(n + 1)\noutput := {\"found\": f(1)}\n", "")
        .run()
        .unwrap_err();
    assert!(
        matches!(error, SuiteError::Refused(Refused::Module(CompileError::Recursive { .. }))),
        "{error:?}"
    );
    assert!(suite(STATIC, "package x\ntest_y {").run().is_err());
    assert!(Fixtures::parse("{\"manifests\": {\"no-tag\": {}}}").is_err());
}

fn run(files: &[(&str, &str)]) -> Vec<String> {
    let modules = files.iter().map(|(name, text)| ((*name).to_owned(), (*text).to_owned())).collect();
    let outcomes =
        Suite { modules, data: serde_json::json!({}), fixtures: Fixtures::default() }.run().unwrap();
    let line = |TestOutcome { test, file, line, verdict, error, prints }: TestOutcome| {
        format!("{verdict:?} {test} {file}:{line} {}{}", error.unwrap_or_default(), prints.concat())
            .trim_end()
            .to_owned()
    };
    outcomes.into_iter().map(line).collect()
}

#[test]
fn tests_of_one_name_do_not_hide_each_other() {
    let policy = ("r.rego", "package router\noutput := {\"found\": true}");
    let one = ("a_test.rego", "package router\ntest_found if output.found\ntest_found if not output.found");
    let other = (
        "b_test.rego",
        "package router\ntest_found { print(output); false }\ntest_each[x] = true { x := 1 }",
    );
    let expected = [
        "Passed data.router.test_found a_test.rego:2",
        "Failed data.router.test_found#01 a_test.rego:3",
        "Failed data.router.test_found#02 b_test.rego:2 b_test.rego:2: {\"found\":true}",
        "Broken data.router.test_each b_test.rego:3 the policy failed: a test cannot have variables in its name: use `every` in its body",
    ];
    assert_eq!(run(&[policy, one, other]), expected);
}

#[test]
fn misspelt_keys_of_the_output_fail_whether_or_not_a_test_reaches_them() {
    let policy = r#"package router
default output := {"found": false, "reasn": "none"}
output := data.lib.forward("r") if input.path == "/a"
output := answer if {
    input.path == "/b"
    answer := {lower("STATE"): 404, "status": 404, "action": "deny", "digest": {"inner": 1}}
}"#;
    let library =
        "package lib\nforward(name) := {\"found\": true, \"repositry\": name}\nother := {\"aside\": 1}";
    let tests = "package router\ntest_b if output.status == 404 with input.path as \"/b\"";
    let said = run(&[("r.rego", policy), ("lib.rego", library), ("r_test.rego", tests)]);
    let failed = |place: &str, key: &str| {
        format!(
            "Failed data.router.output {place} the output has the key \"{key}\", which a core ignores: correct or remove it"
        )
    };
    let passed = "Passed data.router.test_b r_test.rego:2".to_owned();
    assert_eq!(
        said,
        [passed, failed("r.rego:2", "reasn"), failed("lib.rego:2", "repositry"), failed("r.rego:2", "state")]
    );
}

#[test]
fn a_test_replaces_a_lookup() {
    let policy =
        "package router\noutput := {\"found\": \"v1\" in oci.tags(\"a\"), \"reason\": request.body()}";
    let tests = r#"package router
tags(_) := ["v1"]
test_found if output == {"found": true, "reason": "r"} with oci.tags as tags with request.body as "r"
test_missing if not output.found"#;
    let said = run(&[("r.rego", policy), ("r_test.rego", tests)]);
    assert_eq!(
        said,
        ["Passed data.router.test_found r_test.rego:3", "Passed data.router.test_missing r_test.rego:4"]
    );
}

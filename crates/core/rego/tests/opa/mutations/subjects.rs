//! The good policies that are mutated, with the inputs that they are asked about.

use serde_json::{Value, json};

use crate::case::Case;

/// Stands in for the functions that OPA does not have.
const STUBS: &str =
    "package stubs\nblob_digest(reference, _, _) := crypto.md5(reference)\nbody := {\"repository\": \"a\"}\n";

/// An access policy as an operator writes one: short, and without imports.
const OPERATOR: &str = r#"package authz
default output := {"action": "deny", "status": 401}
output := {"action": "forward"} if {
	is_operator
} else := {"action": "forward"} if is_read(input.access.action)
is_read("pull")
is_read("list")
operators contains "user/root"
is_operator if {
	input.access.principal.name in operators
}
"#;

pub(super) struct Subject {
    pub(super) name: &'static str,
    /// The module after its package clause.
    pub(super) rules: String,
    data: Value,
    inputs: Value,
}

impl Subject {
    fn new(name: &'static str, module: &str, data: &str, inputs: &Value) -> Self {
        let rules: String = module
            .lines()
            .filter(|line| !line.starts_with("package "))
            .flat_map(|line| [line, "\n"])
            .collect();
        let rules = rules
            .replace("oci.blob_digest", "data.stubs.blob_digest")
            .replace("oci.blob(", "crypto.md5(")
            .replace("oci.manifest(", "json.unmarshal(")
            .replace("request.body()", "data.stubs.body");
        // OPA has no reading as v0 of a module with a template string.
        let rules =
            rules.replace(r#"$"artifacts/notes/{name}""#, r#"concat("/", ["artifacts/notes", name])"#);
        Self { name, rules, data: serde_json::from_str(data).unwrap(), inputs: inputs.clone() }
    }

    /// A case whose output has the values of all `rules` for each input. They are its second module.
    pub(super) fn case(&self, origin: String, rules: &str) -> Case {
        let output = format!(
            "output := [all | some asked in {}; all := data.subject with input as asked]",
            self.inputs
        );
        let mut case = Case::policy(origin, &output);
        case.modules.extend([format!("package subject\n{rules}"), STUBS.to_owned()]);
        Case { data: self.data.clone(), ..case }
    }
}

pub(super) fn all() -> Vec<Subject> {
    let questions = questions();
    let requests = requests();
    let grants =
        r#"{"rules": [{"principals": ["user/*"], "repositories": ["prod/**"], "actions": ["pull"]}]}"#;
    let guard = |name, module| Subject::new(name, module, grants, &questions);
    let router = |name, module, data| Subject::new(name, module, data, &requests);
    vec![
        guard("an operator's policy", OPERATOR),
        guard("authz.rego", include_str!("../../../../../../policies/authz.rego")),
        guard("admission.rego", include_str!("../../../../../../policies/admission.rego")),
        guard("reports.rego", include_str!("../../../../../../policies/reports.rego")),
        router("management.rego", include_str!("../../../../../../policies/management.rego"), "{}"),
        router("sidecar.rego", include_str!("../../../../../../policies/sidecar.rego"), "{}"),
        router(
            "static.rego",
            include_str!("../../../../../../policies/static.rego"),
            include_str!("../../../../../../policies/static.json"),
        ),
        router(
            "Beskar's static",
            include_str!("../../fixtures/static.rego"),
            include_str!("../../fixtures/static.json"),
        ),
        router(
            "Beskar's yum",
            include_str!("../../fixtures/yum.rego"),
            include_str!("../../fixtures/yum.json"),
        ),
        router("policies.md", example(include_str!("../../../../../../docs/extending/policies.md")), "{}"),
        router("routing.md", example(include_str!("../../../../../../docs/design/routing.md")), "{}"),
    ]
}

/// The first example of Rego on a page.
fn example(page: &str) -> &str {
    page.split_once("```rego\n").unwrap().1.split_once("```").unwrap().0
}

fn questions() -> Value {
    let question = |name: &str, kind: &str, action: &str| {
        let artifact = json!({"size": 1, "layers": [], "indexes": [], "referrers": [], "annotations": {}});
        let principal = json!({"name": name, "kind": kind, "groups": []});
        json!({"access": {"principal": principal, "action": action, "repository": "prod/a", "artifact": artifact}})
    };
    json!([
        question("anonymous", "anonymous", "push"),
        question("user/kim", "password", "pull"),
        question("user/root", "password", "delete"),
    ])
}

fn requests() -> Value {
    json!([
        {"method": "GET", "path": "/artifacts/static/a/file/b"},
        {"method": "GET", "path": "/artifacts/yum/a/repo/repodata/b"},
        {"method": "POST", "path": "/artifacts/static/api/v1/repository"},
        {"method": "GET", "path": "/artifacts/notes/a"},
    ])
}

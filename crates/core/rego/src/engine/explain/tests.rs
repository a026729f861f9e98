//! Checks which rules an explanation has, and that it names the first failed condition of each body.

use std::sync::Arc;
use std::time::Duration;

use crate::{
    BodyOutcome, BodyVerdict, Dialect, Explanation, Host, HostFunction, Loaded, Machine, Purpose, RunError,
    Value,
};

const DIALECT: Dialect = Dialect {
    functions: &[HostFunction { name: "oci.blob_digest", arity: 3, is_shadowable: false }],
    ..Dialect::PLAIN
};

/// No output in these tests needs its host.
struct Unasked;

impl Host for Unasked {
    type Error = RunError;

    fn call(&mut self, name: &str, _: &[Value]) -> Result<Value, RunError> {
        panic!("{name} is called")
    }

    fn now_ns(&mut self) -> Result<i64, RunError> {
        panic!("the time is read")
    }
}

fn bodies(module: &str, input: &str) -> Vec<BodyOutcome> {
    explained(module, input).bodies
}

fn explained(module: &str, input: &str) -> Explanation {
    let (data, input) = (Value::from_json_str("{\"n\": 3}").unwrap(), Value::from_json_str(input).unwrap());
    let loaded = Loaded::new(module, data, &DIALECT, Purpose::Explain, Duration::from_secs(10)).unwrap();
    Machine::new(Arc::new(loaded)).explained_output(input, Unasked).unwrap().1
}

fn failed(line: u32, condition: &str) -> BodyVerdict {
    BodyVerdict::Failed { line, condition: condition.to_owned() }
}

const V1: &str = r#"package router
import rego.v1
default output := {"found": false}
output := {"found": true, "repository": name} if {
	input.method == "GET"
	name := segments[1]
	startswith(name, "r")
} else := {"found": true} if {
	some word in segments # any will do
	word == "api"
} else := {"found": true, "repository": data.absent} if input.method == "PUT"
segments := split(input.path, "/")
twice(x) := x * 2 if x > data.n
"#;

#[test]
fn each_body_names_the_first_condition_that_failed() {
    let said = bodies(V1, r#"{"method": "GET", "path": "/x/y"}"#);
    let said: Vec<_> = said.iter().map(|body| (body.rule.as_str(), body.line, &body.verdict)).collect();
    assert_eq!(
        said,
        [
            ("output", 4, &failed(7, "startswith(name, \"r\")")),
            ("output", 8, &failed(10, "word == \"api\"")),
            ("output", 11, &failed(11, "input.method == \"PUT\"")),
        ]
    );
}

#[test]
fn a_body_behind_one_that_held_is_not_reached() {
    let said = bodies(V1, r#"{"method": "GET", "path": "/r"}"#);
    assert_eq!(said[0].verdict, BodyVerdict::Held);
    assert_eq!(said[1].verdict, BodyVerdict::NotReached { held: 4 });
    assert_eq!(said[2].verdict, BodyVerdict::NotReached { held: 4 });
}

#[test]
fn a_value_that_is_undefined_counts_as_a_condition() {
    let said = bodies(V1, r#"{"method": "PUT", "path": "/r"}"#);
    let value = r#"the value {"found": true, "repository": data.absent}"#;
    assert_eq!(said[2].verdict, failed(11, value));
}

#[test]
fn rego_v0_is_explained_too() {
    let module = r#"package router
import future.keywords.in
default output = {"found": false}
output = obj {
    input.method in ["GET", "HEAD"]
    obj := {"found": true}
} else = obj {
    input.method == "POST"
    not startswith(input.path, "/a")
    obj := {"found": true}
}
"#;
    let said = bodies(module, r#"{"method": "POST", "path": "/a"}"#);
    assert_eq!(said[0].verdict, failed(5, "input.method in [\"GET\", \"HEAD\"]"));
    assert_eq!(said[1].verdict, failed(9, "not startswith(input.path, \"/a\")"));
}

#[test]
fn only_rules_that_the_decision_evaluated_are_listed() {
    let module = r#"package router
default output := {"found": false}
output := {"found": true} if { not closed; count(names) > 0 }
output := {"found": true} if later
closed if input.path == "/closed"
names contains "a"
names contains input.path
later := true
aside := oci.blob_digest("r:t", "mediatype", "x")
"#;
    let said = explained(module, r#"{"path": "/"}"#);
    let rules: Vec<_> =
        said.rules.iter().map(|rule| (rule.name.as_str(), rule.line, rule.value.clone())).collect();
    let (output, names) = (serde_json::json!({"found": true}), serde_json::json!(["/", "a"]));
    assert_eq!(rules, [("output", 2, Some(output)), ("closed", 5, None), ("names", 6, Some(names))]);
    let bodies: Vec<_> = said.bodies.iter().map(|body| (body.line, body.verdict.clone())).collect();
    let closed = failed(5, "input.path == \"/closed\"");
    assert_eq!(bodies, [(3, BodyVerdict::Held), (4, BodyVerdict::NotReached { held: 3 }), (5, closed)]);
}

#[test]
fn conditions_count_in_the_order_of_their_evaluation() {
    let module = "package router\ndefault output := {}\noutput := {} if {\n\tx > 5\n\tx = data.n\n}\n";
    assert_eq!(bodies(module, "{}")[0].verdict, failed(4, "x > 5"));
}

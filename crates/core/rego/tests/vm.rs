//! Compares regorus' register VM with its interpreter. Their differences are the reason for using the interpreter.
//!
//! The list below contains the known differences. This test fails if a version of regorus fixes one or adds another.
//! The choice of the engine should then be reconsidered (README, *Choices*).

#![cfg(test)]

use regorus::languages::rego::compiler::Compiler;
use regorus::rvm::vm::{ExecutionMode, ExecutionState, RegoVM, SuspendReason};
use regorus::{Engine, Value};

/// Name, module, data. Beskar's routers are v0, ours v1.
const POLICIES: [(&str, &str, &str); 7] = [
    ("mirror", include_str!("fixtures/mirror.rego"), include_str!("fixtures/mirror.json")),
    ("ostree", include_str!("fixtures/ostree.rego"), include_str!("fixtures/ostree.json")),
    ("static", include_str!("fixtures/static.rego"), include_str!("fixtures/static.json")),
    ("yum", include_str!("fixtures/yum.rego"), include_str!("fixtures/yum.json")),
    (
        "our static",
        include_str!("../../../../policies/static.rego"),
        include_str!("../../../../policies/static.json"),
    ),
    ("else after a comparison", COMPARISON, "{}"),
    ("else after an iteration", ITERATION, "{}"),
];

const COMPARISON: &str = r#"package router
import rego.v1
output := {"found": true} if { input.method == "HEAD" } else := {"found": false}
"#;

const ITERATION: &str = r#"package router
import rego.v1
methods := ["HEAD", "PUT"]
output := {"found": true} if { some method in methods; input.method == method } else := {"found": false}
"#;

const REQUESTS: [(&str, &str); 10] = [
    ("GET", "/artifacts/yum/epel/9/repo/hello-1.rpm"),
    ("GET", "/artifacts/yum/epel/9/repo/repodata/repomd.xml"),
    ("GET", "/artifacts/yum/epel/9/repo/repodata/ab-primary.xml.gz"),
    ("GET", "/artifacts/static/docs/file/a.txt"),
    ("GET", "/artifacts/mirror/rocky/os/a.txt"),
    ("GET", "/artifacts/ostree/fedora/repo/summary.sig"),
    ("GET", "/artifacts/ostree/fedora/repo/objects/ab/cd.filez"),
    ("POST", "/artifacts/yum/api/v1/repository"),
    ("HEAD", "/artifacts/static/docs/file/a.txt"),
    ("GET", "/nowhere"),
];

/// Our own builtins, with the number of their arguments.
const HOSTED: [(&str, u8); 3] = [("oci.blob_digest", 3), ("crypto.md5", 1), ("request.body", 0)];

const QUERY: &str = "data.router.output";

/// `policy: method path` of each request for which the two differ.
const KNOWN: [&str; 10] = [
    "yum: POST /artifacts/yum/api/v1/repository",
    "else after an iteration: GET /artifacts/yum/epel/9/repo/hello-1.rpm",
    "else after an iteration: GET /artifacts/yum/epel/9/repo/repodata/repomd.xml",
    "else after an iteration: GET /artifacts/yum/epel/9/repo/repodata/ab-primary.xml.gz",
    "else after an iteration: GET /artifacts/static/docs/file/a.txt",
    "else after an iteration: GET /artifacts/mirror/rocky/os/a.txt",
    "else after an iteration: GET /artifacts/ostree/fedora/repo/summary.sig",
    "else after an iteration: GET /artifacts/ostree/fedora/repo/objects/ab/cd.filez",
    "else after an iteration: POST /artifacts/yum/api/v1/repository",
    "else after an iteration: GET /nowhere",
];

#[test]
fn the_vm_differs_from_the_interpreter_where_it_is_known_to() {
    let mut differing = Vec::new();
    for (name, module, data) in POLICIES {
        let mut policy = Policy::compile(module, data);
        for (method, path) in REQUESTS {
            let input = format!(r#"{{"method": "{method}", "path": "{path}"}}"#);
            let input = Value::from_json_str(&input).unwrap();
            let truth =
                policy.interpreted(input.clone()).unwrap_or_else(|error| panic!("{name} {path}: {error}"));
            if policy.run(input).as_ref() != Ok(&truth) {
                differing.push(format!("{name}: {method} {path}"));
            }
        }
    }
    assert_eq!(differing, KNOWN, "the VM's differences are not the known ones");
}

struct Policy {
    engine: Engine,
    machine: Result<RegoVM, String>,
}

impl Policy {
    fn compile(module: &str, data: &str) -> Self {
        let mut engine = Engine::new();
        engine.set_rego_v0(!module.contains("import rego.v1"));
        engine.set_strict_builtin_errors(false);
        for (name, arguments) in HOSTED {
            let answer = move |arguments: Vec<Value>| Ok(hosted(name, &arguments));
            engine.add_extension(name.to_owned(), arguments, Box::new(answer)).unwrap();
        }
        let data = Value::from_json_str(data).unwrap();
        engine.add_data(data.clone()).unwrap();
        engine.add_policy("router.rego".to_owned(), module.to_owned()).unwrap();
        let machine = machine(&mut engine, data);
        Self { engine, machine }
    }

    fn interpreted(&mut self, input: Value) -> Result<Value, String> {
        self.engine.set_input(input);
        self.engine.eval_rule(QUERY.to_owned()).map_err(|error| error.to_string())
    }

    fn run(&mut self, input: Value) -> Result<Value, String> {
        let machine = self.machine.as_mut().map_err(|error| error.clone())?;
        machine.set_input(input);
        let mut answer = machine.execute_entry_point_by_name(QUERY);
        while let ExecutionState::Suspended { reason, .. } = machine.execution_state().clone() {
            let SuspendReason::HostAwait { argument, identifier, .. } = reason else {
                return Err(format!("suspended: {reason:?}"));
            };
            let arguments = argument.as_array().map(|array| array.to_vec()).unwrap_or_default();
            let name = identifier.as_string().unwrap().to_string();
            answer = machine.resume(Some(hosted(&name, &arguments)));
        }
        answer.map_err(|error| error.to_string())
    }
}

fn machine(engine: &mut Engine, data: Value) -> Result<RegoVM, String> {
    let compiled = engine.compile_with_entrypoint(&QUERY.into()).map_err(|error| error.to_string())?;
    let hosted: Vec<(&str, usize)> =
        HOSTED.iter().map(|(name, count)| (*name, usize::from(*count))).collect();
    let program = Compiler::compile_from_policy_with_host_await(&compiled, &[QUERY], &hosted);
    let mut machine = RegoVM::new_with_policy(compiled);
    machine.load_program(program.map_err(|error| error.to_string())?);
    machine.set_execution_mode(ExecutionMode::Suspendable);
    machine.set_strict_builtin_errors(false);
    machine.set_data(data).map_err(|error| error.to_string())?;
    Ok(machine)
}

/// A registry that has everything, and a dummy hash: only the difference between the two engines matters.
fn hosted(name: &str, arguments: &[Value]) -> Value {
    match name {
        "oci.blob_digest" => Value::from("sha256:0000"),
        "crypto.md5" => arguments.first().cloned().unwrap_or(Value::Undefined),
        _ => Value::from("{}"),
    }
}

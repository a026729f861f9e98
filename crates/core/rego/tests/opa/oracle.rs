//! The process that answers with OPA's own evaluator.

use std::io::{BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdout, Command, Stdio};

use gossamer_test_stores::needs;
use serde_json::{Value, json};

use crate::answer::Answer;
use crate::case::{Case, V0};

pub(crate) struct Oracle {
    child: Child,
    answers: BufReader<ChildStdout>,
}

/// OPA's answer to a case.
pub(crate) struct Verdict {
    pub(crate) answer: Answer,
    /// Whether OPA's type checker refuses the case. The answer is then the one that OPA gives without it.
    pub(crate) is_ill_typed: bool,
    /// The names of the rules that OPA has parsed.
    pub(crate) rules: Vec<String>,
}

/// The oracle's program, or `None` after reporting that the test is skipped.
fn program() -> Option<PathBuf> {
    let built = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../target/opa-peers/opa-oracle");
    needs("the oracle from tests/fixtures/opa/peers", || built.exists().then_some(built))
}

/// Prints a line even if the test passes.
pub(crate) fn report(line: &str) {
    std::io::stderr().write_all(format!("{line}\n").as_bytes()).unwrap();
}

/// `{"version": .., "builtins": [{"name": .., "decl": {"args": [..], "result": ..}, ..}]}`, as OPA describes itself.
pub(crate) fn description() -> Option<Value> {
    let output = Command::new(program()?).arg("builtins").output().unwrap();
    Some(serde_json::from_slice(&output.stdout).unwrap())
}

impl Oracle {
    pub(crate) fn start() -> Option<Self> {
        let mut child =
            Command::new(program()?).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        let answers = BufReader::new(child.stdout.take().unwrap());
        Some(Self { child, answers })
    }

    /// With `exhaustive`, OPA evaluates all of `data`, without its rule index and without early exit.
    pub(crate) fn ask(&mut self, case: &Case, exhaustive: bool) -> Verdict {
        let query = if exhaustive { "data".to_owned() } else { case.query() };
        let module = |text: &String| json!({"text": text, "is_v0": text.lines().any(|line| line == V0)});
        let modules: Vec<Value> = case.modules.iter().map(module).collect();
        let question = json!({
            "modules": modules, "data": case.data, "input": case.input(), "query": query,
            "exhaustive": exhaustive,
        });
        self.child.stdin.as_mut().unwrap().write_all(format!("{question}\n").as_bytes()).unwrap();
        let mut line = String::new();
        assert!(self.answers.read_line(&mut line).unwrap() > 0, "the oracle ended at {case:?}");
        let mut said: Value = serde_json::from_str(&line).unwrap();
        let message = said["message"].as_str().unwrap_or_default().to_owned();
        let value = said["value"].take();
        let answer = match said["kind"].as_str().unwrap() {
            "value" => Answer::Value(value),
            "undefined" => Answer::Undefined,
            "compile_error" => Answer::Refused(message),
            "evaluation_error" => Answer::Failed(message),
            _ => Answer::Panicked(message),
        };
        let rules = serde_json::from_value(said["rules"].take()).unwrap_or_default();
        Verdict { answer, is_ill_typed: said["ill_typed"] == true, rules }
    }
}

impl Drop for Oracle {
    fn drop(&mut self) {
        drop(self.child.stdin.take());
        drop(self.child.wait());
    }
}

#[test]
fn the_oracle_reads_a_module_in_one_version_only() {
    let Some(mut oracle) = Oracle::start() else { return };
    let mut ask = |text: &str| oracle.ask(&Case::policy("", text), false).answer.to_string();
    assert!(ask("output { true }").starts_with("refused: "));
    assert_eq!(ask(&format!("{V0}\noutput {{ true }}")), "true");
    assert!(ask(&format!("{V0}\noutput if true")).starts_with("refused: "));
}

#[test]
fn the_oracle_is_the_version_that_its_script_names() {
    let Some(description) = description() else { return };
    let version = format!("\nversion=v{}\n", description["version"].as_str().unwrap());
    assert!(include_str!("../../../../../tests/fixtures/opa/peers").contains(&version), "{version}");
}

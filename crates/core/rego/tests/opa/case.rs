//! A case, and the files that cases are written in.
//!
//! - `*.terms`: one term per line, the value of `output`.
//! - `*.bodies`: one body per line; `output` is true if it holds.
//! - `*.policies`: a line `--- name` starts a case. Lines `data: JSON` and `access: JSON` set `data` and
//!   `input.access`, and `in a test` lets `with` replace functions. The rest is Rego, in `package p` unless it starts with a package. Each package is a module.
//!   OPA reads a module as Rego v1, or as with `--v0-compatible` if it has the line `# Rego v0`.
//!   A line `module` starts a module that has comments above its package.
//!
//! In the first two, empty lines and lines that start with `#` are skipped.

use std::fs;
use std::path::Path;

use serde_json::{Value, json};

/// The line that makes OPA read a module as Rego v0. To Gossamer it is a comment.
pub(crate) const V0: &str = "# Rego v0";

#[derive(Clone, Debug)]
pub(crate) struct Case {
    /// Where it is written, or what generated it.
    pub(crate) origin: String,
    /// The first one has the rule `output`.
    pub(crate) modules: Vec<String>,
    pub(crate) data: Value,
    /// `input.access`, the part of the input that can be any JSON.
    pub(crate) access: Value,
    pub(crate) is_in_test: bool,
}

/// A value of each type. Cases find them in `data` and in `input.access`, where OPA's type checker does not know them.
fn samples() -> Value {
    json!({
        "nil": null, "yes": true, "no": false, "zero": 0, "one": 1, "two": 2, "half": 0.5, "empty": "", "text": "a",
        "none": [], "list": [1, 2, 3], "texts": ["a", "b"], "mixed": [null, false, 1, "a", [1], {"a": 1}],
        "pairs": [[1, "a"], [2, "b"], [2, "c"]], "nothing": {}, "map": {"a": 1, "b": 2},
        "deep": {"a": {"b": [1, {"c": false}]}, "1": "one"},
    })
}

impl Case {
    /// A policy whose `output` is `term`.
    pub(crate) fn term(origin: impl Into<String>, term: &str) -> Self {
        Self::policy(origin, &format!("output := {term}"))
    }

    /// A policy whose `output` is true if `body` holds.
    pub(crate) fn body(origin: impl Into<String>, body: &str) -> Self {
        Self::policy(origin, &format!("output if {{ {body} }}"))
    }

    /// One case in the form of a `*.policies` file.
    pub(crate) fn policy(origin: impl Into<String>, text: &str) -> Self {
        let mut case = Self {
            origin: origin.into(),
            modules: Vec::new(),
            data: samples(),
            access: samples(),
            is_in_test: false,
        };
        for line in text.split_terminator('\n') {
            if let Some(data) = line.strip_prefix("data: ") {
                case.data = serde_json::from_str(data).unwrap();
            } else if let Some(access) = line.strip_prefix("access: ") {
                case.access = serde_json::from_str(access).unwrap();
            } else if line == "in a test" {
                case.is_in_test = true;
            } else if line == "module" {
                case.modules.push(String::new());
            } else if line.starts_with("package ")
                && case.modules.last().is_none_or(|last| package(last).is_some())
            {
                case.modules.push(format!("{line}\n"));
            } else if let Some(module) = case.modules.last_mut() {
                module.extend([line, "\n"]);
            } else {
                case.modules.push(format!("package p\n{line}\n"));
            }
        }
        case
    }

    /// A request as a core shows it to a policy.
    pub(crate) fn input(&self) -> Value {
        json!({
            "method": "GET", "path": "/artifacts/files/a/b.txt", "query": {"tag": ["v1", "v2"]}, "host": "",
            "headers": {"accept": "text/plain", "x-team": "blue"}, "media_type": "text/plain", "accept": [],
            "principal": "anonymous", "access": self.access,
        })
    }

    /// The reference to the output rule.
    pub(crate) fn query(&self) -> String {
        let package = package(&self.modules[0]).or(self.modules[0].lines().next()).unwrap().trim();
        format!("data.{package}.output")
    }
}

fn package(module: &str) -> Option<&str> {
    module.lines().find_map(|line| line.strip_prefix("package "))
}

/// The cases of all files in `tests/opa/cases/<directory>`, or in an absolute directory.
pub(crate) fn written(directory: &str) -> Vec<Case> {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/opa/cases").join(directory);
    let mut files: Vec<_> = fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path()).collect();
    files.sort();
    files.iter().flat_map(|file| read(file)).collect()
}

fn read(file: &Path) -> Vec<Case> {
    let (name, text) = (file.file_name().unwrap().to_str().unwrap(), fs::read_to_string(file).unwrap());
    let lines = (1..).zip(text.lines()).filter(|(_, line)| !line.is_empty() && !line.starts_with('#'));
    let lines = lines.map(|(number, line)| (format!("{name}:{number}"), line));
    match file.extension().and_then(|extension| extension.to_str()) {
        Some("terms") => lines.map(|(origin, line)| Case::term(origin, line)).collect(),
        Some("bodies") => lines.map(|(origin, line)| Case::body(origin, line)).collect(),
        Some("policies") => {
            let text = format!("\n{text}");
            let cases = text.split("\n--- ").skip(1).map(|case| case.split_once('\n').unwrap());
            cases.map(|(title, text)| Case::policy(format!("{name}: {title}"), text)).collect()
        }
        Some(_) | None => panic!("{name} is not a file of cases"),
    }
}

//! Runs rules named `test_…` one by one, and collects the keys that the output has in them.

use std::sync::Arc;
use std::time::Duration;

use regorus::Value;

use super::explain;
use super::loaded::Loaded;
use super::machine::Machine;
use super::session::Host;
use crate::dialect::Dialect;
use crate::error::{CompileError, RunError};
use crate::language::Purpose;

/// The result of one test. `E` is the error of its host.
#[derive(Debug)]
pub struct TestRun<E> {
    /// Dotted path, starting with `data`.
    pub name: String,
    pub line: u32,
    /// Whether the rule held; an error if it could not be evaluated.
    pub held: Result<bool, E>,
    pub prints: Vec<String>,
}

/// A policy with its tests.
pub struct Tests {
    loaded: Arc<Loaded>,
    keys: Vec<(Value, u32)>,
}

impl Tests {
    /// Compiles a policy together with its tests. `limit` is the time for one test.
    pub fn new(
        text: &str,
        data: Value,
        dialect: &'static Dialect,
        limit: Duration,
    ) -> Result<Self, CompileError> {
        let loaded = Arc::new(Loaded::new(text, data, dialect, Purpose::Test, limit)?);
        Ok(Self { keys: loaded.program().output_keys.clone(), loaded })
    }

    /// Runs every test, each with its own host.
    pub fn run<H: Host>(&mut self, host: impl Fn() -> H) -> Vec<TestRun<H::Error>> {
        let (program, mut all) = (self.loaded.program(), Vec::new());
        let mut machine = Machine::new(Arc::clone(&self.loaded));
        for test in &program.tests {
            let (name, line) = (test.name.clone(), test.line);
            let Some(entry) = &test.entry else {
                let why = "a test cannot have variables in its name: use `every` in its body".to_owned();
                all.push(TestRun { name, line, held: Err(RunError::Policy(why).into()), prints: Vec::new() });
                continue;
            };
            let (value, trace) = machine.run(entry.clone(), Value::Undefined, host());
            for (rule, value) in &trace.notes {
                if let Some(rule) = program.rules.get(*rule)
                    && rule.name == "output"
                    && let Some(Value::Object(fields)) = value
                {
                    self.keys.extend(fields.keys().map(|key| (key.clone(), rule.line)));
                }
            }
            let held = value.map(|value| value == Value::Bool(true));
            all.push(TestRun { name, line, held, prints: explain::prints(&self.loaded, &trace) });
        }
        all
    }

    /// The output rule, as a dotted path that starts with `data`.
    pub fn output_name(&self) -> String {
        format!("data.{}.output", self.loaded.program().package)
    }

    /// The keys that the output is written with, then those that it had in a test, each with its line.
    pub fn output_keys(&self) -> &[(Value, u32)] {
        &self.keys
    }
}

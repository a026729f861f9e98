//! Runs rules named `test_…` one by one, and finds the keys of the output that mean nothing.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use regorus::Value;

use super::{Engine, Host, Loaded, Machine, explain, relocated, tagged};
use crate::language::Purpose;
use crate::output::Output;
use crate::{EvalError, Refused};

/// The result of one test.
#[derive(Debug)]
pub(crate) struct TestRun {
    /// Dotted path, starting with `data`.
    pub(crate) name: String,
    pub(crate) line: u32,
    /// Whether the rule held; an error if it could not be evaluated.
    pub(crate) held: Result<bool, EvalError>,
    pub(crate) prints: Vec<String>,
}

/// A policy with its tests.
pub(crate) struct Tests {
    text: String,
    loaded: Arc<Loaded>,
    /// The keys that the output is written with or had in a test, each with its line.
    keys: Vec<(Value, u32)>,
}

impl Tests {
    pub(crate) fn new(text: String, data: &serde_json::Value, limit: Duration) -> Result<Self, Refused> {
        let loaded = Arc::new(Loaded::new(&text, Value::from(data.clone()), Purpose::Test, limit)?);
        Ok(Self { text, keys: loaded.program.output_keys.clone(), loaded })
    }

    /// Runs every test, each with its own host.
    pub(crate) fn run(&mut self, host: impl Fn() -> Box<dyn Host>) -> Vec<TestRun> {
        let (program, mut all) = (&self.loaded.program, Vec::new());
        let mut machine = Machine::new(Arc::clone(&self.loaded));
        for test in &program.tests {
            let (name, line) = (test.name.clone(), test.line);
            let Some(entry) = &test.entry else {
                let why = "a test cannot have variables in its name: use `every` in its body".to_owned();
                all.push(TestRun { name, line, held: Err(EvalError::Policy(why)), prints: Vec::new() });
                continue;
            };
            let (value, trace) = machine.run(entry, Value::Undefined, host());
            for (rule, value) in
                trace.notes.iter().filter_map(|(rule, value)| program.rules.get(*rule).zip(value.as_ref()))
            {
                let fields = value.as_object().into_iter().filter(|_| rule.name == "output");
                self.keys.extend(fields.flat_map(|fields| fields.keys()).map(|key| (key.clone(), rule.line)));
            }
            let held =
                value.map(|value| value == Value::Bool(true)).map_err(|error| relocated(&self.text, error));
            all.push(TestRun { name, line, held, prints: explain::prints(&self.text, &trace) });
        }
        all
    }

    /// The name of the output rule, and its keys that a core ignores, each with the line where it is first seen.
    pub(crate) fn unknown_keys(&self) -> (String, BTreeMap<String, u32>) {
        let unknown =
            self.keys.iter().rev().filter(|(key, _)| !key.as_string().is_ok_and(|key| Output::has_key(key)));
        let name = format!("data.{}.output", self.loaded.program.package);
        (name, unknown.map(|(key, line)| (key.to_string(), *line)).collect())
    }

    /// Like [`Engine::tagged`], but `with` may replace functions.
    pub(crate) fn tagged(
        &self,
        input: &str,
        host: Box<dyn Host>,
    ) -> Result<Option<serde_json::Value>, EvalError> {
        let mut machine = Machine::new(Arc::clone(&self.loaded));
        let value = machine.run(&self.loaded.program.entry, Engine::input(input)?, host).0?;
        Ok((value != Value::Undefined).then(|| tagged(&value)))
    }
}

//! Evaluates the rules of a loaded policy, one at a time.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::Duration;

use regorus::{LimitError, Value};

use super::explain;
use super::loaded::{Loaded, timer};
use super::runtime::{self, Runtime, Trace};
use super::session::{Host, Session};
use super::shown::shorten;
use crate::error::RunError;
use crate::explanation::Explanation;
use crate::language::Entry;

/// Runs one program. After a failure it starts over from the pristine copy, because the interpreter keeps state.
pub struct Machine<H: Host> {
    loaded: Arc<Loaded>,
    session: Session<H>,
    runtime: Runtime,
    running: Option<regorus::Engine>,
    /// Replaces the time limit that the program was loaded with.
    limit: Option<Duration>,
}

impl<H: Host> Machine<H> {
    pub fn new(loaded: Arc<Loaded>) -> Self {
        Self { loaded, session: Session::new(), runtime: Runtime::default(), running: None, limit: None }
    }

    /// Replaces the time limit that the policy was loaded with.
    pub fn with_limit(self, limit: Duration) -> Self {
        Self { limit: Some(limit), running: None, ..self }
    }

    /// The value of the output rule, which may be [`Value::Undefined`].
    pub fn output(&mut self, input: Value, host: H) -> Result<Value, H::Error> {
        self.run(self.loaded.program().entry.clone(), input, host).0
    }

    /// Also tells how the value came about. Only a [traced](Loaded::traced) policy reports that.
    pub fn explained_output(&mut self, input: Value, host: H) -> Result<(Value, Explanation), H::Error> {
        let (value, trace) = self.run(self.loaded.program().entry.clone(), input, host);
        Ok((value?, explain::explain(&self.loaded, &trace)))
    }

    /// The value of a side rule of this policy.
    pub fn side_rule(&mut self, entry: &Entry, input: Value, host: H) -> Result<Value, H::Error> {
        self.run(entry.rule.clone(), input, host).0
    }

    pub(super) fn run(&mut self, rule: String, input: Value, host: H) -> (Result<Value, H::Error>, Trace) {
        let mut engine = match self.running.take().map_or_else(|| self.equipped(), Ok) {
            Ok(engine) => engine,
            Err(error) => return (Err(error.into()), Trace::default()),
        };
        engine.set_input(runtime::environment(input, &self.loaded.data, &self.loaded.constants));
        self.session.open(host);
        let outcome = interpret(&mut engine, rule);
        let mut trace = self.runtime.take();
        let value = match self.session.close().or(trace.failure.take().map(Into::into)) {
            Some(failure) => Err(failure),
            None => outcome.map_err(Into::into),
        };
        if value.is_ok() {
            self.running = Some(engine);
        }
        (value, trace)
    }

    /// A copy of the pristine interpreter, with all functions that the program may call.
    fn equipped(&self) -> Result<regorus::Engine, RunError> {
        let mut engine = self.loaded.pristine.clone();
        if let Some(limit) = self.limit {
            engine.set_execution_timer_config(timer(limit));
        }
        self.runtime.equip(self.session.equip(engine, self.loaded.dialect)?)
    }
}

/// Evaluates a rule of the written module. Neither the interpreter's error type nor its panics leave this function.
fn interpret(engine: &mut regorus::Engine, rule: String) -> Result<Value, RunError> {
    let Ok(outcome) = catch_unwind(AssertUnwindSafe(|| engine.eval_rule(rule))) else {
        return Err(RunError::Policy("the interpreter panicked".to_owned()));
    };
    outcome.map_err(|error| {
        let text = shorten(error.to_string());
        // Inside a function the interpreter turns its limit errors into text.
        if error.is::<LimitError>() || text.contains("execution exceeded time limit") {
            RunError::TooLong
        } else {
            RunError::Policy(text)
        }
    })
}

//! Runs one policy on regorus' interpreter: compiled and checked once, evaluated many times, never by two threads at
//! once.

use std::num::{NonZeroU32, NonZeroUsize};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use regorus::utils::limits::ExecutionTimerConfig;
use regorus::{LimitError, PolicyLengthConfig, Value};

use crate::evaluation::Evaluated;
use crate::facts::Facts;
use crate::language::{self, Program, Purpose};
use crate::output::Output;
use crate::{EvalError, PolicySource, Refused, checks};

pub(crate) mod builtins;
mod explain;
pub(crate) mod functions;
mod host;
mod mistakes;
mod routes;
mod runtime;
pub(crate) mod suite;

pub(crate) use host::Host;
use host::Session;
use runtime::{Runtime, Trace};

/// Units of work between two checks of the clock: about 20 microseconds, so that most routers need none.
const CHECK_INTERVAL: NonZeroU32 = NonZeroU32::MIN.saturating_add(1023);

/// Maximum length of an interpreter message that is passed on, in bytes. The messages quote values.
const MESSAGE_BYTES_MAX: usize = 2000;

/// Maximum size of a rule's value in an explanation, in bytes of JSON.
const SHOWN_BYTES_MAX: usize = 4096;

/// A compiled and checked policy, ready for use by engines.
pub(crate) struct Prepared {
    loaded: Arc<Loaded>,
    /// Compiled when the first explanation is asked for.
    traced: OnceLock<Result<Arc<Loaded>, Refused>>,
    facts: Facts,
    text: String,
    limit: Duration,
}

/// A program in an interpreter that has never run.
struct Loaded {
    pristine: regorus::Engine,
    program: Program,
    data: Value,
    constants: Value,
}

/// Evaluates one policy.
pub(crate) struct Engine {
    prepared: Arc<Prepared>,
    machine: Machine,
}

/// Runs one program. After a failure it starts over from the pristine copy, because the interpreter keeps state.
struct Machine {
    loaded: Arc<Loaded>,
    session: Session,
    runtime: Runtime,
    running: Option<regorus::Engine>,
    /// Replaces the time limit that the program was loaded with.
    limit: Option<Duration>,
}

// === impl Prepared ===

impl Prepared {
    /// Compiles and checks the source, and plans the evaluation. Of the policy it runs only the rule of its routes.
    ///
    /// An evaluation that takes longer than `limit` fails with `EvalError::Exceeded`.
    pub(crate) fn new(source: &PolicySource, limit: Duration) -> Result<Self, Refused> {
        let text = source.module().to_owned();
        let loaded =
            Arc::new(Loaded::new(&text, Value::from(source.data().clone()), Purpose::Decide, limit)?);
        let (routes, warning) = routes::evaluate(&loaded, &text)?;
        let facts = Facts { warning, ..checks::facts(&loaded.program, source.data(), routes) };
        Ok(Self { loaded, traced: OnceLock::new(), facts, text, limit })
    }

    pub(crate) fn facts(&self) -> &Facts {
        &self.facts
    }

    fn traced(&self) -> Result<Arc<Loaded>, EvalError> {
        let load =
            || Loaded::new(&self.text, self.loaded.data.clone(), Purpose::Explain, self.limit).map(Arc::new);
        self.traced.get_or_init(load).clone().map_err(|refused| EvalError::Policy(refused.to_string()))
    }
}

impl Loaded {
    fn new(text: &str, data: Value, purpose: Purpose, limit: Duration) -> Result<Self, Refused> {
        let mut program = language::compile(text, &data, purpose)?;
        let mut engine = regorus::Engine::new();
        // The compiler has its own limits.
        let (max_col, max_file_bytes, max_lines) = (NonZeroU32::MAX, NonZeroUsize::MAX, NonZeroUsize::MAX);
        engine.set_policy_length_config(PolicyLengthConfig { max_col, max_file_bytes, max_lines });
        engine.set_execution_timer_config(ExecutionTimerConfig { limit, check_interval: CHECK_INTERVAL });
        let unloaded = |error: String| {
            let cause = error.rsplit_once("error: ").map_or(error.as_str(), |(_, cause)| cause);
            Refused::Syntax(shorten(format!("the interpreter cannot load it: {cause}")))
        };
        let added = engine.add_policy("compiled".to_owned(), std::mem::take(&mut program.text));
        added.map_err(|error| unloaded(error.to_string()))?;
        engine
            .compile_with_entrypoint(&program.entry.as_str().into())
            .map_err(|error| unloaded(error.to_string()))?;
        let constants = std::mem::take(&mut program.constants).into();
        Ok(Self { pristine: engine, program, data, constants })
    }
}

// === impl Engine ===

impl Engine {
    pub(crate) fn new(prepared: Arc<Prepared>) -> Self {
        Self { machine: Machine::new(Arc::clone(&prepared.loaded)), prepared }
    }

    /// Replaces the time limit of evaluations that are not explained.
    pub(crate) fn with_limit(mut self, limit: Duration) -> Self {
        self.machine.limit = Some(limit);
        self
    }

    /// Evaluates the policy's output for `input`, a JSON text. `host` answers the policy's lookups.
    pub(crate) fn evaluate(
        &mut self,
        input: &str,
        host: Box<dyn Host>,
        explain: bool,
    ) -> Result<Evaluated, EvalError> {
        if !explain {
            return Ok((Output::read(&self.value(input, host)?)?, None));
        }
        let traced = self.prepared.traced()?;
        let (value, trace) =
            Machine::new(Arc::clone(&traced)).run(&traced.program.entry, Self::input(input)?, host);
        Ok((Output::read(&value?)?, Some(explain::explain(&self.prepared.text, &traced.program, &trace))))
    }

    /// Evaluates the output rule like [`Self::evaluate`], and returns its value as [`tagged`] JSON.
    pub(crate) fn tagged(
        &mut self,
        input: &str,
        host: Box<dyn Host>,
    ) -> Result<Option<serde_json::Value>, EvalError> {
        let value = self.value(input, host)?;
        Ok((value != Value::Undefined).then(|| tagged(&value)))
    }

    fn value(&mut self, input: &str, host: Box<dyn Host>) -> Result<Value, EvalError> {
        let value = self.machine.run(&self.prepared.loaded.program.entry, Self::input(input)?, host).0;
        value.map_err(|error| relocated(&self.prepared.text, error))
    }

    fn input(json: &str) -> Result<Value, EvalError> {
        Value::from_json_str(json).map_err(|error| EvalError::Policy(error.to_string()))
    }
}

/// Makes an error that starts with a line name the file of that line.
fn relocated(text: &str, error: EvalError) -> EvalError {
    let EvalError::Policy(message) = &error else { return error };
    let parts = message.strip_prefix("line ").and_then(|rest| rest.split_once(':'));
    let placed = parts.and_then(|(line, what)| {
        Some(format!("{}:{what}", language::files::place(text, line.parse().ok()?)))
    });
    placed.map_or(error, EvalError::Policy)
}

// === impl Machine ===

impl Machine {
    fn new(loaded: Arc<Loaded>) -> Self {
        Self { loaded, session: Session::default(), runtime: Runtime::default(), running: None, limit: None }
    }

    fn run(&mut self, entry: &str, input: Value, host: Box<dyn Host>) -> (Result<Value, EvalError>, Trace) {
        let equip = || {
            let mut engine = self.loaded.pristine.clone();
            if let Some(limit) = self.limit {
                engine.set_execution_timer_config(ExecutionTimerConfig {
                    limit,
                    check_interval: CHECK_INTERVAL,
                });
            }
            self.runtime.equip(self.session.equip(engine)?)
        };
        let mut engine = match self.running.take().map_or_else(equip, Ok) {
            Ok(engine) => engine,
            Err(error) => return (Err(error), Trace::default()),
        };
        engine.set_input(runtime::environment(input, &self.loaded.data, &self.loaded.constants));
        self.session.open(host);
        let outcome =
            catch_unwind(AssertUnwindSafe(|| engine.eval_rule(entry.to_owned()).map_err(Failure::of)));
        let mut trace = self.runtime.take();
        let value = match (self.session.close().or(trace.failure.take()), outcome) {
            (Some(failure), _) => Err(failure),
            (None, Ok(Ok(value))) => {
                self.running = Some(engine);
                Ok(value)
            }
            (None, Ok(Err(failure))) => Err(failure.into()),
            (None, Err(_)) => Err(EvalError::Policy("the interpreter panicked".to_owned())),
        };
        (value, trace)
    }
}

/// A failure inside the interpreter, as text, because the interpreter's error type does not leave this file.
enum Failure {
    Policy(String),
    TooLong,
}

impl Failure {
    fn of(error: impl AsRef<dyn std::error::Error + Send + Sync> + std::fmt::Display) -> Self {
        let text = shorten(error.to_string());
        // Inside a function the interpreter turns its limit errors into text.
        let limit = error.as_ref().downcast_ref::<LimitError>().is_some();
        if limit || text.contains("execution exceeded time limit") {
            Self::TooLong
        } else {
            Self::Policy(text)
        }
    }
}

impl From<Failure> for EvalError {
    fn from(failure: Failure) -> Self {
        match failure {
            Failure::Policy(text) => Self::Policy(text),
            // Not the engine's message: it contains the elapsed time, and a replay must fail with the same message.
            Failure::TooLong => Self::Exceeded("the evaluation took too long".to_owned()),
        }
    }
}

fn shown(value: &Value) -> serde_json::Value {
    let text = value.to_json_str().unwrap_or_default();
    if text.len() > SHOWN_BYTES_MAX {
        return serde_json::Value::String(format!("({} bytes)", text.len()));
    }
    serde_json::from_str(&text).unwrap_or(serde_json::Value::Null)
}

/// JSON that keeps sets, keys that are not strings, and all digits.
fn tagged(value: &Value) -> serde_json::Value {
    use serde_json::json;
    match value {
        Value::Null => json!(null),
        Value::Bool(value) => json!(value),
        Value::Number(number) => json!({"number": number.format_decimal()}),
        Value::String(text) => json!(**text),
        Value::Array(items) => items.iter().map(tagged).collect(),
        Value::Set(items) => json!({"set": items.iter().map(tagged).collect::<Vec<_>>()}),
        Value::Object(fields) => {
            let pairs = fields.iter().map(|(key, value)| [tagged(key), tagged(value)]);
            json!({"object": pairs.collect::<Vec<_>>()})
        }
        Value::Undefined => json!({"undefined": true}),
    }
}

/// Shortens a message to a useful length.
fn shorten(mut text: String) -> String {
    if text.len() > MESSAGE_BYTES_MAX {
        let end = (0..=MESSAGE_BYTES_MAX).rev().find(|end| text.is_char_boundary(*end)).unwrap_or(0);
        text.truncate(end);
        text.push('…');
    }
    text
}

#[cfg(test)]
mod tests;

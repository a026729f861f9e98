//! Runs one policy with `gossamer-rego`: compiled and checked once, evaluated many times, never by two threads at once.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use gossamer_rego::{CompileError, Loaded, Machine, Purpose, Value, files};

use crate::evaluation::Evaluated;
use crate::facts::Facts;
use crate::host::Host;
use crate::output::Output;
use crate::{EvalError, PolicySource, Refused, checks};

pub(crate) mod dialect;
pub(crate) mod functions;
mod mistakes;
mod routes;

use dialect::DIALECT;
use functions::Functions;

/// A compiled and checked policy, ready for use by engines.
pub(crate) struct Prepared {
    loaded: Arc<Loaded>,
    /// Compiled when the first explanation is asked for.
    traced: OnceLock<Result<Arc<Loaded>, CompileError>>,
    facts: Facts,
}

/// Evaluates one policy.
pub(crate) struct Engine {
    prepared: Arc<Prepared>,
    machine: Machine<Functions>,
}

// === impl Prepared ===

impl Prepared {
    /// Compiles and checks the source, and plans the evaluation. Of the policy it runs only the rule of its routes.
    ///
    /// An evaluation that takes longer than `limit` fails with `EvalError::Exceeded`.
    pub(crate) fn new(source: &PolicySource, limit: Duration) -> Result<Self, Refused> {
        let data = Value::from(source.data().clone());
        let loaded = Arc::new(Loaded::new(source.module(), data, &DIALECT, Purpose::Decide, limit)?);
        let (routes, warning) = routes::evaluate(&loaded)?;
        let facts = Facts { warning, ..checks::facts(loaded.program(), source.data(), routes) };
        Ok(Self { loaded, traced: OnceLock::new(), facts })
    }

    pub(crate) fn facts(&self) -> &Facts {
        &self.facts
    }

    fn traced(&self) -> Result<Arc<Loaded>, EvalError> {
        let traced = self.traced.get_or_init(|| self.loaded.traced().map(Arc::new));
        traced.clone().map_err(|error| EvalError::Policy(error.to_string()))
    }
}

// === impl Engine ===

impl Engine {
    pub(crate) fn new(prepared: Arc<Prepared>) -> Self {
        Self { machine: Machine::new(Arc::clone(&prepared.loaded)), prepared }
    }

    /// Replaces the time limit of evaluations that are not explained.
    pub(crate) fn with_limit(self, limit: Duration) -> Self {
        Self { machine: self.machine.with_limit(limit), ..self }
    }

    /// Evaluates the policy's output for `input`, a JSON text. `host` answers the policy's lookups.
    pub(crate) fn evaluate(
        &mut self,
        input: &str,
        host: Box<dyn Host>,
        explain: bool,
    ) -> Result<Evaluated, EvalError> {
        let input = Value::from_json_str(input).map_err(|error| EvalError::Policy(error.to_string()))?;
        if explain {
            let mut machine = Machine::new(self.prepared.traced()?);
            let (value, explanation) = machine.explained_output(input, Functions(host))?;
            return Ok((Output::read(&value)?, Some(explanation)));
        }
        let value = self.machine.output(input, Functions(host));
        let value = value.map_err(|error| relocated(self.prepared.loaded.text(), error))?;
        Ok((Output::read(&value)?, None))
    }
}

/// Makes an error that starts with a line name the file of that line.
pub(crate) fn relocated(text: &str, error: EvalError) -> EvalError {
    let EvalError::Policy(message) = &error else { return error };
    files::relocate_failure(text, message).map_or(error, EvalError::Policy)
}

#[cfg(test)]
mod tests;

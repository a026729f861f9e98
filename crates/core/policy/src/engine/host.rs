//! What a running policy can reach outside itself, and how the interpreter's functions access it.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use regorus::Value;

use super::builtins::{self, Builtin, Context};
use super::functions::{self, Function};
use crate::{Answer, BlobReference, BlobText, EvalError, Lookup};

/// Answers a running policy's lookups.
pub(crate) trait Host: Send {
    fn lookup(&mut self, lookup: &Lookup) -> Result<Answer, EvalError>;
    fn blob(&mut self, reference: BlobReference) -> BlobText;
    /// Nanoseconds since 1970, the same throughout one evaluation.
    fn now_ns(&mut self) -> Result<i64, EvalError>;
    /// The body as text, or `None` if it is absent or empty.
    fn body(&mut self) -> Result<Option<String>, EvalError>;
}

/// The current evaluation, shared by the functions of one engine.
#[derive(Clone, Default)]
pub(super) struct Session {
    state: Arc<Mutex<State>>,
    context: Arc<Mutex<Context>>,
}

#[derive(Default)]
struct State {
    host: Option<Box<dyn Host>>,
    /// The failure of a function. It ends the evaluation, whatever the interpreter makes of the error.
    failure: Option<EvalError>,
}

// === impl Session ===

impl Session {
    /// Registers Gossamer's functions with an engine. They take precedence over builtins of the same name.
    pub(super) fn equip(&self, mut engine: regorus::Engine) -> Result<regorus::Engine, EvalError> {
        let unusable =
            |error: String| EvalError::Policy(format!("cannot register functions with the engine: {error}"));
        for &(name, arguments, function) in functions::OURS {
            let session = self.clone();
            let call = move |values: Vec<Value>| Ok(session.call(function, &values)?);
            engine
                .add_extension(name.to_owned(), arguments, Box::new(call))
                .map_err(|error| unusable(error.to_string()))?;
        }
        for builtin in builtins::all() {
            let session = self.clone();
            let call = move |values: Vec<Value>| Ok(session.compute(builtin, &values)?);
            let arguments = u8::try_from(builtin.parameters.len()).unwrap_or(u8::MAX);
            engine
                .add_extension(builtin.name.to_owned(), arguments, Box::new(call))
                .map_err(|error| unusable(error.to_string()))?;
        }
        Ok(engine)
    }

    pub(super) fn open(&self, host: Box<dyn Host>) {
        *self.state() = State { host: Some(host), failure: None };
        self.context().begin_evaluation();
    }

    /// Releases the host. Returns the failure, if there was one.
    pub(super) fn close(&self) -> Option<EvalError> {
        std::mem::take(&mut *self.state()).failure
    }

    fn call(&self, function: Function, arguments: &[Value]) -> Result<Value, EvalError> {
        let mut state = self.state();
        let Some(host) = state.host.as_mut() else {
            return Err(EvalError::Policy("no evaluation is running".to_owned()));
        };
        let outcome = function(host.as_mut(), arguments);
        state.noted(outcome)
    }

    fn compute(&self, builtin: &Builtin, arguments: &[Value]) -> Result<Value, EvalError> {
        let clock = || self.call(functions::now_ns, &[]).ok();
        let outcome = builtin.call(&mut self.context(), arguments, &clock);
        if outcome.is_err() { self.state().noted(outcome) } else { outcome }
    }

    fn context(&self) -> MutexGuard<'_, Context> {
        self.context.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    fn noted(&mut self, outcome: Result<Value, EvalError>) -> Result<Value, EvalError> {
        if let Err(error) = &outcome {
            self.failure.get_or_insert_with(|| error.clone());
        }
        outcome
    }
}

//! What a running policy can reach outside itself, and how the interpreter's functions access it.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use regorus::Value;

use crate::builtins::{self, Builtin, Context};
use crate::dialect::{Dialect, NOW};
use crate::error::RunError;

/// Answers what a policy asks of the world during one evaluation.
pub trait Host: Send + 'static {
    /// Why an evaluation failed, in a function of this host or elsewhere.
    type Error: From<RunError> + std::error::Error + Clone + Send + Sync + 'static;

    /// Answers a call of one of the [dialect's functions](Dialect::functions). An error ends the evaluation.
    fn call(&mut self, name: &str, arguments: &[Value]) -> Result<Value, Self::Error>;

    /// Nanoseconds since 1970, the same throughout one evaluation.
    fn now_ns(&mut self) -> Result<i64, Self::Error>;
}

/// The current evaluation, shared by the functions of one engine.
pub(super) struct Session<H: Host>(Arc<Shared<H>>);

struct Shared<H: Host> {
    state: Mutex<State<H>>,
    context: Mutex<Context>,
}

struct State<H: Host> {
    host: Option<H>,
    /// The failure of a function. It ends the evaluation, whatever the interpreter makes of the error.
    failure: Option<H::Error>,
}

// === impl Session ===

impl<H: Host> Session<H> {
    pub(super) fn new() -> Self {
        let state = Mutex::new(State { host: None, failure: None });
        Self(Arc::new(Shared { state, context: Mutex::default() }))
    }

    /// Registers the host's functions and our builtins with an engine. They take precedence over the interpreter's own.
    pub(super) fn equip(
        &self,
        mut engine: regorus::Engine,
        dialect: &Dialect,
    ) -> Result<regorus::Engine, RunError> {
        let mut register = |name: &str, arity, call: Box<dyn regorus::Extension>| {
            let added = engine.add_extension(name.to_owned(), arity, call);
            added.map_err(|error| {
                RunError::Policy(format!("cannot register functions with the engine: {error}"))
            })
        };
        for function in dialect.functions {
            let shared = Arc::clone(&self.0);
            let call = move |values: Vec<Value>| Ok(shared.ask(|host| host.call(function.name, &values))?);
            register(function.name, function.arity, Box::new(call))?;
        }
        let shared = Arc::clone(&self.0);
        register(NOW.name, NOW.arity, Box::new(move |_: Vec<Value>| Ok(shared.now_ns()?)))?;
        for builtin in builtins::all() {
            let shared = Arc::clone(&self.0);
            let call = move |values: Vec<Value>| Ok(shared.compute(builtin, &values)?);
            let arity = u8::try_from(builtin.parameters.len()).unwrap_or(u8::MAX);
            register(builtin.name, arity, Box::new(call))?;
        }
        Ok(engine)
    }

    pub(super) fn open(&self, host: H) {
        *self.0.state() = State { host: Some(host), failure: None };
        self.0.context().begin_evaluation();
    }

    /// Releases the host. Returns the failure, if there was one.
    pub(super) fn close(&self) -> Option<H::Error> {
        let mut state = self.0.state();
        state.host = None;
        state.failure.take()
    }
}

// === impl Shared ===

impl<H: Host> Shared<H> {
    fn ask(&self, question: impl FnOnce(&mut H) -> Result<Value, H::Error>) -> Result<Value, H::Error> {
        let mut state = self.state();
        let Some(host) = state.host.as_mut() else {
            return Err(RunError::Policy("no evaluation is running".to_owned()).into());
        };
        question(host).map_err(|error| state.noted(error))
    }

    fn now_ns(&self) -> Result<Value, H::Error> {
        self.ask(|host| host.now_ns().map(Value::from))
    }

    fn compute(&self, builtin: &Builtin, arguments: &[Value]) -> Result<Value, H::Error> {
        let outcome = builtin.call(&mut self.context(), arguments, &|| self.now_ns().ok());
        outcome.map_err(|error| self.state().noted(error.into()))
    }

    fn context(&self) -> MutexGuard<'_, Context> {
        self.context.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn state(&self) -> MutexGuard<'_, State<H>> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<H: Host> State<H> {
    fn noted(&mut self, error: H::Error) -> H::Error {
        self.failure.get_or_insert_with(|| error.clone());
        error
    }
}

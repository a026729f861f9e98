//! A compiled policy, loaded into an interpreter that machines copy.

use std::num::{NonZeroU32, NonZeroUsize};
use std::time::Duration;

use regorus::utils::limits::ExecutionTimerConfig;
use regorus::{PolicyLengthConfig, Value};

use super::shown::shorten;
use crate::dialect::Dialect;
use crate::error::CompileError;
use crate::language::{self, Program, Purpose};

/// Units of work between two checks of the clock: about 20 microseconds, so that most routers need none.
const CHECK_INTERVAL: NonZeroU32 = NonZeroU32::MIN.saturating_add(1023);

/// A program in an interpreter that has never run.
pub struct Loaded {
    pub(super) pristine: regorus::Engine,
    pub(super) dialect: &'static Dialect,
    pub(super) data: Value,
    pub(super) constants: Value,
    program: Program,
    text: String,
    limit: Duration,
}

impl Loaded {
    /// Compiles a text of one or more modules. `data` is its data document, and `limit` the time for one evaluation.
    pub fn new(
        text: &str,
        data: Value,
        dialect: &'static Dialect,
        purpose: Purpose,
        limit: Duration,
    ) -> Result<Self, CompileError> {
        let mut program = language::compile(text, &data, dialect, purpose)?;
        let mut engine = regorus::Engine::new();
        // The compiler has its own limits.
        let (max_col, max_file_bytes, max_lines) = (NonZeroU32::MAX, NonZeroUsize::MAX, NonZeroUsize::MAX);
        engine.set_policy_length_config(PolicyLengthConfig { max_col, max_file_bytes, max_lines });
        engine.set_execution_timer_config(timer(limit));
        let unloaded = |error: String| {
            let cause = error.rsplit_once("error: ").map_or(error.as_str(), |(_, cause)| cause);
            CompileError::Syntax(shorten(format!("the interpreter cannot load it: {cause}")))
        };
        let added = engine.add_policy("compiled".to_owned(), std::mem::take(&mut program.text));
        added.map_err(|error| unloaded(error.to_string()))?;
        engine
            .compile_with_entrypoint(&program.entry.as_str().into())
            .map_err(|error| unloaded(error.to_string()))?;
        let constants = std::mem::take(&mut program.constants).into();
        Ok(Self { pristine: engine, dialect, data, constants, program, text: text.to_owned(), limit })
    }

    /// The same policy, compiled for [`Purpose::Explain`].
    pub fn traced(&self) -> Result<Self, CompileError> {
        Self::new(&self.text, self.data.clone(), self.dialect, Purpose::Explain, self.limit)
    }

    pub fn program(&self) -> &Program {
        &self.program
    }

    /// The policy as it was written.
    pub fn text(&self) -> &str {
        &self.text
    }
}

pub(super) fn timer(limit: Duration) -> ExecutionTimerConfig {
    ExecutionTimerConfig { limit, check_interval: CHECK_INTERVAL }
}

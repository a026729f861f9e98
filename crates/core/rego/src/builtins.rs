//! OPA's builtins, with OPA's answers: one file per family, each with a table of names, types and functions.
//!
//! They replace the interpreter's own, which differ from OPA's in many details. All are pure: no network, no files, no
//! randomness, and only the recorded time. A call ends in one of three ways besides its value (`Stop`), and never in
//! another value than OPA's. `docs/reference/builtins.md` is the reference.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use regorus::Value;

use crate::error::RunError;

mod aws;
mod budget;
mod call;
mod collections;
mod encoding;
mod glob;
mod graphs;
mod hashes;
mod json;
mod jwt;
mod keys;
mod networks;
mod numbers;
mod objects;
mod regex;
mod semver;
mod text;
mod time;
mod types;
mod unicode;
mod units;
mod urls;
mod uuid;
pub(crate) mod values;
mod x509;
mod yaml;

use budget::Budget;
use call::Call;
pub use time::rfc3339_ns;
use types::Type;
pub(crate) use yaml::annotation;

/// A function of OPA.
pub(crate) struct Builtin {
    pub(crate) name: &'static str,
    pub(crate) parameters: &'static [Type],
    function: Function,
}

/// What the builtins of one engine keep from call to call.
#[derive(Default)]
pub(crate) struct Context {
    budget: Budget,
    /// Kept between evaluations. It never changes an answer, nor what a call costs of the budget.
    patterns: regex::Patterns,
}

/// Why a call has no value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stop {
    /// OPA's builtin fails too, which makes the call undefined.
    Undefined,
    /// OPA has an answer that cannot be given here. Names the argument or result, and ends the evaluation.
    Unsupported(&'static str),
    /// Names what is beyond a limit, and ends the evaluation.
    Exceeded(&'static str),
}

type Outcome<T = Value> = Result<T, Stop>;
/// The value of `time.now_ns()`. Without one, the evaluation has failed.
type Clock<'a> = &'a dyn Fn() -> Option<Value>;
type Function = fn(&mut Call<'_>) -> Outcome;

const FAMILIES: &[&[Builtin]] = &[
    aws::BUILTINS,
    collections::BUILTINS,
    encoding::BUILTINS,
    glob::BUILTINS,
    graphs::BUILTINS,
    hashes::BUILTINS,
    json::BUILTINS,
    jwt::BUILTINS,
    networks::BUILTINS,
    numbers::BUILTINS,
    objects::BUILTINS,
    regex::BUILTINS,
    semver::BUILTINS,
    text::BUILTINS,
    time::BUILTINS,
    types::BUILTINS,
    units::BUILTINS,
    urls::BUILTINS,
    uuid::BUILTINS,
    x509::BUILTINS,
    yaml::BUILTINS,
];

pub(crate) fn all() -> impl Iterator<Item = &'static Builtin> {
    FAMILIES.iter().copied().flatten()
}

pub(crate) fn named(name: &str) -> Option<&'static Builtin> {
    static BY_NAME: LazyLock<BTreeMap<&str, &Builtin>> =
        LazyLock::new(|| all().map(|builtin| (builtin.name, builtin)).collect());
    BY_NAME.get(name).copied()
}

/// A number as OPA would show it. `None` for other values.
pub(crate) fn spelling(value: &Value) -> Option<String> {
    numbers::spelling(value).ok()
}

const fn builtin(name: &'static str, parameters: &'static [Type], function: Function) -> Builtin {
    Builtin { name, parameters, function }
}

// === impl Builtin ===

impl Builtin {
    pub(crate) fn call(
        &self,
        context: &mut Context,
        arguments: &[Value],
        clock: Clock<'_>,
    ) -> Result<Value, RunError> {
        let name = self.name;
        context.budget.begin_call();
        let mut call =
            Call { arguments, budget: &mut context.budget, patterns: &mut context.patterns, clock };
        match (self.function)(&mut call) {
            Ok(value) => Ok(value),
            Err(Stop::Undefined) => Ok(Value::Undefined),
            Err(Stop::Unsupported(what)) => Err(RunError::Policy(format!("{name} does not support {what}"))),
            Err(Stop::Exceeded(what)) => Err(RunError::Exceeded(format!("{name}: {what}"))),
        }
    }
}

// === impl Context ===

impl Context {
    pub(crate) fn begin_evaluation(&mut self) {
        self.budget = Budget::default();
    }
}

/// What OPA's builtins report as an error makes the call undefined.
trait OrUndefined<T> {
    fn or_undefined(self) -> Outcome<T>;
}

impl<T> OrUndefined<T> for Option<T> {
    fn or_undefined(self) -> Outcome<T> {
        self.ok_or(Stop::Undefined)
    }
}

impl<T, E> OrUndefined<T> for Result<T, E> {
    fn or_undefined(self) -> Outcome<T> {
        self.map_err(|_| Stop::Undefined)
    }
}

/// Makes the call undefined unless `condition` holds.
fn require(condition: bool) -> Outcome<()> {
    if condition { Ok(()) } else { Err(Stop::Undefined) }
}

/// The answer of an `is_valid` builtin: false where the parser makes the call undefined.
fn validity<T>(parsed: Outcome<T>) -> Outcome {
    match parsed {
        Ok(_) => Ok(true.into()),
        Err(Stop::Undefined) => Ok(false.into()),
        Err(stop) => Err(stop),
    }
}

#[cfg(test)]
mod tests;

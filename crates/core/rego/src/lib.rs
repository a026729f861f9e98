#![doc = include_str!("../README.md")]

mod builtins;
mod dialect;
mod engine;
mod error;
mod explanation;
mod language;

pub use builtins::rfc3339_ns;
pub use dialect::{Dialect, HostFunction, SideRule};
pub use engine::{Host, Loaded, Machine, TestRun, Tests, shorten};
pub use error::{CompileError, RunError};
pub use explanation::{BodyOutcome, BodyVerdict, Explanation, RuleOutcome, SourceLine};
pub use language::{Entry, Program, Purpose, RULES_MAX, files, join_files};
pub use regorus::Value;

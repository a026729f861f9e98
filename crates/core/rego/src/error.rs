//! Why a policy was not compiled, and why an evaluation failed.

use serde::{Deserialize, Serialize};

/// Why a text is not compiled.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
pub enum CompileError {
    #[error("cannot parse the module: {0}")]
    Syntax(String),
    #[error("the rule {0} is missing")]
    NoOutput(String),
    /// In OPA's words.
    #[error("rego_recursion_error: rule {rule} is recursive: {path}")]
    Recursive { rule: String, path: String },
    #[error("line {line}: the function {name} is not defined or not allowed here")]
    Function { name: String, line: u32 },
    #[error("line {line}: {what}")]
    Construct { what: String, line: u32 },
    #[error("a module may have at most {max} rules, not {rules}")]
    TooManyRules { rules: usize, max: usize },
    #[error("a chain of dependent rules may have at most {max} links, not {depth}")]
    TooDeep { depth: usize, max: usize },
}

/// Why an evaluation failed, unless a function of its host did.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RunError {
    /// The policy itself failed, for example by a conflict of two rules.
    #[error("{0}")]
    Policy(String),
    /// A value or the work of the builtins went beyond a limit.
    #[error("{0}")]
    Exceeded(String),
    /// The message has no elapsed time, because a replay must fail with the same message.
    #[error("the evaluation took too long")]
    TooLong,
}

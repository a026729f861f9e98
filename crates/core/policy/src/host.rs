//! What a running policy can reach outside itself.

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

/// The host of a rule that is evaluated without a request. It has what its errors call the rule.
pub(crate) struct NoRequest(pub(crate) &'static str);

impl Host for NoRequest {
    fn lookup(&mut self, _: &Lookup) -> Result<Answer, EvalError> {
        Err(EvalError::Policy(format!("{} cannot depend on the registry", self.0)))
    }

    fn blob(&mut self, _: BlobReference) -> BlobText {
        Err(EvalError::Policy(format!("{} cannot depend on a blob", self.0)))
    }

    fn now_ns(&mut self) -> Result<i64, EvalError> {
        Err(EvalError::Policy(format!("{} cannot depend on the time", self.0)))
    }

    fn body(&mut self) -> Result<Option<String>, EvalError> {
        Err(EvalError::Policy(format!("{} cannot depend on a request's body", self.0)))
    }
}

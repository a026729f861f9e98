//! Evaluates the rule that has a policy's routes, without a request and without a registry.

use std::sync::Arc;

use regorus::Value;

use super::{Host, Loaded, Machine};
use crate::language::files;
use crate::routes::{RULE, Routes, Written};
use crate::{Answer, BlobReference, BlobText, EvalError, Lookup, Refused};

struct NoRequest;

impl Host for NoRequest {
    fn lookup(&mut self, _: &Lookup) -> Result<Answer, EvalError> {
        Err(EvalError::Policy("routes cannot depend on the registry".to_owned()))
    }

    fn blob(&mut self, _: BlobReference) -> BlobText {
        Err(EvalError::Policy("routes cannot depend on a blob".to_owned()))
    }

    fn now_ns(&mut self) -> Result<i64, EvalError> {
        Err(EvalError::Policy("routes cannot depend on the time".to_owned()))
    }

    fn body(&mut self) -> Result<Option<String>, EvalError> {
        Err(EvalError::Policy("routes cannot depend on a request's body".to_owned()))
    }
}

/// `text` is the policy's, so that a refusal can name the file.
pub(super) fn evaluate(loaded: &Arc<Loaded>, text: &str) -> Result<Routes, Refused> {
    let Some((entry, line)) = &loaded.program.routes else { return Ok(Routes::default()) };
    let refuse = |what| files::relocate(text, Refused::Construct { what, line: *line });
    let (value, _) = Machine::new(Arc::clone(loaded)).run(entry, Value::Undefined, Box::new(NoRequest));
    let value = value.map_err(|error| {
        if error.is_strike() { Refused::Trial(error) } else { refuse(format!("{RULE}: {error}")) }
    })?;
    if value == Value::Undefined {
        return Err(refuse(format!("{RULE} is undefined: check the rules and the data that it uses")));
    }
    let json = value.as_array().ok().and_then(|_| value.to_json_str().ok());
    let routes = json.and_then(|json| serde_json::from_str(&json).ok());
    let routes = routes
        .ok_or_else(|| refuse(format!("{RULE} must be an array, since the order of routes matters")))?;
    Written { routes, line: *line }.try_into().map_err(refuse)
}

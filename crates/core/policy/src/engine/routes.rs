//! Evaluates the rules that have a policy's routes, refusals and presentation, without a request and without a registry.

use std::sync::Arc;

use regorus::Value;

use super::{Failure, Host, Loaded, Machine};
use crate::language::files;
use crate::routes::{REFUSALS_RULE, RULE, Routes, Written};
use crate::{Answer, BlobReference, BlobText, EvalError, Lookup, Refused, presentation};

/// Has what its errors call the rule.
pub(super) struct NoRequest(pub(super) &'static str);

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

/// Adds a rule's value to the routes.
type Add = fn(Routes, Option<serde_json::Value>) -> Result<Routes, String>;

/// Also returns a warning if a rule is ignored. `text` is the policy's, so that a message can name the file.
///
/// Policies that are older than the rules of refusals and presentation may use their names for something else. So only the
/// time limit refuses a policy for those two: a busy machine may be the cause, and the core then checks it again.
pub(super) fn evaluate(loaded: &Arc<Loaded>, text: &str) -> Result<(Routes, Option<String>), Refused> {
    let mut all = routes(loaded).map_err(|refused| files::relocate(text, refused))?;
    let mut warnings = Vec::new();
    let optional: [(&str, _, Add); 2] = [
        (REFUSALS_RULE, &loaded.program.refusals, Routes::with_refusals),
        (presentation::RULE, &loaded.program.presentation, Routes::with_presentation),
    ];
    for (rule, entry, add) in optional {
        let Some(entry) = entry.clone() else { continue };
        let added = entry.and_then(|(entry, line)| {
            let value = constant(loaded, rule, &entry, line)?;
            add(all.clone(), Some(json(&value))).map_err(|what| Refused::Construct { what, line })
        });
        match added {
            Ok(added) => all = added,
            Err(Refused::Trial(error)) if error == EvalError::from(Failure::TooLong) => {
                return Err(Refused::Trial(error));
            }
            Err(mistake) => warnings.push(format!("{rule} is ignored: {}", files::relocate(text, mistake))),
        }
    }
    Ok((all, (!warnings.is_empty()).then(|| warnings.join("; "))))
}

fn routes(loaded: &Arc<Loaded>) -> Result<Routes, Refused> {
    let Some((entry, line)) = loaded.program.routes.clone() else { return Ok(Routes::default()) };
    let refuse = |what| Refused::Construct { what, line };
    let value = constant(loaded, RULE, &entry, line)?;
    let (Ok(_), serde_json::Value::Array(routes)) = (value.as_array(), json(&value)) else {
        return Err(refuse(format!("{RULE} must be an array, since the order of routes matters")));
    };
    Routes::try_from(Written { routes, line, refusals: None, presentation: None }).map_err(refuse)
}

/// The value of a rule that does not depend on a request.
fn constant(loaded: &Arc<Loaded>, rule: &str, entry: &str, line: u32) -> Result<Value, Refused> {
    let (value, _) =
        Machine::new(Arc::clone(loaded)).run(entry, Value::Undefined, Box::new(NoRequest("routes")));
    let what = match value {
        Err(error) if error.is_strike() => return Err(Refused::Trial(error)),
        Err(error) => format!("{rule}: {error}"),
        Ok(Value::Undefined) => format!("{rule} is undefined: check the rules and the data that it uses"),
        Ok(value) => return Ok(value),
    };
    Err(Refused::Construct { what, line })
}

/// `null` for what JSON cannot express.
pub(super) fn json(value: &Value) -> serde_json::Value {
    value.to_json_str().ok().and_then(|text| serde_json::from_str(&text).ok()).unwrap_or_default()
}

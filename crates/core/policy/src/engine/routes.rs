//! Evaluates the rules that have a policy's routes, refusals and presentation, without a request and without a registry.

use std::sync::Arc;

use gossamer_rego::{CompileError, Entry, Loaded, Machine, RunError, Value, files};

use super::functions::Functions;
use crate::host::NoRequest;
use crate::routes::{REFUSALS_RULE, RULE, Routes, Written};
use crate::{EvalError, Refused, presentation};

/// Adds a rule's value to the routes.
type Add = fn(Routes, Option<serde_json::Value>) -> Result<Routes, String>;

/// Also returns a warning if a rule is ignored.
///
/// Policies that are older than the rules of refusals and presentation may use their names for something else. So only the
/// time limit refuses a policy for those two: a busy machine may be the cause, and the core then checks it again.
pub(super) fn evaluate(loaded: &Arc<Loaded>) -> Result<(Routes, Option<String>), Refused> {
    let mut all = routes(loaded)?;
    let mut warnings = Vec::new();
    let optional: [(&str, Add); 2] =
        [(REFUSALS_RULE, Routes::with_refusals), (presentation::RULE, Routes::with_presentation)];
    for (rule, add) in optional {
        let added = match loaded.program().side_rules.get(rule) {
            None => continue,
            Some(Err(error)) => Err(files::relocate(loaded.text(), error.clone()).into()),
            Some(Ok(entry)) => constant(loaded, rule, entry).and_then(|value| {
                add(all.clone(), Some(json(&value))).map_err(|what| refusal(loaded, entry, what))
            }),
        };
        match added {
            Ok(added) => all = added,
            Err(Refused::Trial(error)) if error == EvalError::from(RunError::TooLong) => {
                return Err(Refused::Trial(error));
            }
            Err(mistake) => warnings.push(format!("{rule} is ignored: {mistake}")),
        }
    }
    Ok((all, (!warnings.is_empty()).then(|| warnings.join("; "))))
}

fn routes(loaded: &Arc<Loaded>) -> Result<Routes, Refused> {
    let Some(Ok(entry)) = loaded.program().side_rules.get(RULE) else { return Ok(Routes::default()) };
    let refuse = |what| refusal(loaded, entry, what);
    let value = constant(loaded, RULE, entry)?;
    let (Ok(_), serde_json::Value::Array(routes)) = (value.as_array(), json(&value)) else {
        return Err(refuse(format!("{RULE} must be an array, since the order of routes matters")));
    };
    Routes::try_from(Written { routes, line: entry.line, refusals: None, presentation: None }).map_err(refuse)
}

/// The value of a rule that does not depend on a request.
fn constant(loaded: &Arc<Loaded>, rule: &str, entry: &Entry) -> Result<Value, Refused> {
    let host = Functions(Box::new(NoRequest("routes")));
    let what = match Machine::new(Arc::clone(loaded)).side_rule(entry, Value::Undefined, host) {
        Err(error) if error.is_strike() => return Err(Refused::Trial(error)),
        Err(error) => format!("{rule}: {error}"),
        Ok(Value::Undefined) => format!("{rule} is undefined: check the rules and the data that it uses"),
        Ok(value) => return Ok(value),
    };
    Err(refusal(loaded, entry, what))
}

/// Refuses a policy for one of its side rules, with the file and the line of that rule.
pub(super) fn refusal(loaded: &Loaded, entry: &Entry, what: String) -> Refused {
    files::relocate(loaded.text(), CompileError::Construct { what, line: entry.line }).into()
}

/// `null` for what JSON cannot express.
pub(super) fn json(value: &Value) -> serde_json::Value {
    value.to_json_str().ok().and_then(|text| serde_json::from_str(&text).ok()).unwrap_or_default()
}

//! Evaluates the rule by which a policy checks its own data.

use std::sync::Arc;
use std::time::Duration;

use gossamer_rego::{Loaded, Machine, Purpose, Value};

use super::dialect::{DIALECT, MISTAKES};
use super::functions::Functions;
use super::routes::{json, refusal};
use crate::host::NoRequest;
use crate::suite::{SuiteError, with_stack};
use crate::{PolicySource, Refused};

/// The rule reads all of the data, and no request waits for it.
const TIME_MAX: Duration = Duration::from_secs(60);

impl PolicySource {
    /// What the policy finds wrong with its data. None if it has no rule for that.
    ///
    /// Only for trusted policies: the rule runs in this process.
    pub fn mistakes(&self) -> Result<Option<Vec<String>>, SuiteError> {
        with_stack(|| evaluate(self).map_err(SuiteError::Refused))
    }
}

/// The rule gets the data as its input. A rule that lists the keys of `data` would depend on itself.
fn evaluate(source: &PolicySource) -> Result<Option<Vec<String>>, Refused> {
    let data = Value::from(source.data().clone());
    let loaded = Arc::new(Loaded::new(source.module(), data.clone(), &DIALECT, Purpose::Decide, TIME_MAX)?);
    let Some(Ok(entry)) = loaded.program().side_rules.get(MISTAKES) else { return Ok(None) };
    let refuse = |what| refusal(&loaded, entry, what);
    let host = Functions(Box::new(NoRequest("the check")));
    let value = Machine::new(Arc::clone(&loaded)).side_rule(entry, data, host);
    let value = value.map_err(|error| refuse(format!("{MISTAKES}: {error}")))?;
    let errors = serde_json::from_value(json(&value));
    errors.map(Some).map_err(|_| refuse(format!("{MISTAKES} must be a set of strings")))
}

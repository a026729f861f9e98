//! Evaluates the rule by which a policy checks its own data.

use std::sync::Arc;
use std::time::Duration;

use regorus::Value;

use super::routes::{NoRequest, json};
use super::{Loaded, Machine};
use crate::language::{MISTAKES, Purpose, files};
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
    let loaded = Loaded::new(source.module(), data.clone(), Purpose::Decide, TIME_MAX)?;
    let Some((entry, line)) = loaded.program.mistakes.clone() else { return Ok(None) };
    let refuse = |what| files::relocate(source.module(), Refused::Construct { what, line });
    let (value, _) = Machine::new(Arc::new(loaded)).run(&entry, data, Box::new(NoRequest("the check")));
    let value = value.map_err(|error| refuse(format!("{MISTAKES}: {error}")))?;
    let errors = serde_json::from_value(json(&value));
    errors.map(Some).map_err(|_| refuse(format!("{MISTAKES} must be a set of strings")))
}

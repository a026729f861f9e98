//! The form in which a plugin's clients expect the core's own refusals. Pure.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::output::is_header_value;

const REASON: &str = "{reason}";

/// Of the rule as JSON.
const BYTES_MAX: usize = 1024;

/// The value of the rule `gossamer_refusals`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Refusals {
    #[serde(skip_serializing_if = "Option::is_none")]
    body: Option<Value>,
    #[serde(skip_serializing_if = "Option::is_none")]
    challenge: Option<String>,
}

impl Refusals {
    pub(super) fn read(written: Value) -> Result<Self, String> {
        if !written.is_object() || written.to_string().len() > BYTES_MAX {
            return Err(format!("it must be an object of at most {BYTES_MAX} bytes"));
        }
        let refusals: Self = serde_json::from_value(written).map_err(|error| error.to_string())?;
        if refusals.body.is_some() && refusals.json("") == refusals.body {
            return Err(format!("body: one of its strings must have {REASON}"));
        }
        if refusals.challenge().is_some_and(|text| text.trim().is_empty() || !is_header_value(text)) {
            return Err("challenge: it must be visible ASCII".to_owned());
        }
        Ok(refusals)
    }

    /// None if clients expect plain text.
    pub fn json(&self, reason: &str) -> Option<Value> {
        self.body.as_ref().map(|body| filled(body, reason))
    }

    /// A further `WWW-Authenticate` of a 401.
    pub fn challenge(&self) -> Option<&str> {
        self.challenge.as_deref()
    }
}

fn filled(template: &Value, reason: &str) -> Value {
    match template {
        Value::String(text) => text.replace(REASON, reason).into(),
        Value::Array(items) => items.iter().map(|item| filled(item, reason)).collect(),
        Value::Object(fields) => {
            Value::Object(fields.iter().map(|(key, value)| (key.clone(), filled(value, reason))).collect())
        }
        Value::Null | Value::Bool(_) | Value::Number(_) => template.clone(),
    }
}

//! Makes the values of fields from whatever type the core has for them.

use serde::Serialize;
use serde_json::Value;

/// A value for a field whose form the API leaves open.
pub fn json(value: &impl Serialize) -> Value {
    // This fails only for maps whose keys are not text, and no value that is shown has one.
    serde_json::to_value(value).unwrap_or_default()
}

/// The value as text, if there is one.
pub fn text(value: Option<impl ToString>) -> Option<String> {
    value.map(|value| value.to_string())
}

/// Each value as text.
pub fn texts(values: impl IntoIterator<Item = impl ToString>) -> Vec<String> {
    values.into_iter().map(|value| value.to_string()).collect()
}

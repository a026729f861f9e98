//! Names claims by dotted paths, in tokens and in the setting `require`.

use std::collections::BTreeMap;

use serde::de::Error as _;
use serde::{Deserialize as _, Deserializer};
use serde_json::{Map, Value};

/// Claims that must have exactly these values, read like `require` of an issuer.
#[derive(Clone, Debug, Default, serde::Deserialize)]
pub struct Required(#[serde(deserialize_with = "required")] BTreeMap<String, String>);

impl Required {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The first claim that has another value, with that value if it has one.
    pub fn unmet(&self, claims: &Map<String, Value>) -> Option<(&str, Option<String>)> {
        self.0.iter().find_map(|(path, expected)| {
            let found = find(claims, path).and_then(scalar);
            (found.as_ref() != Some(expected)).then_some((path.as_str(), found))
        })
    }
}

/// Returns the claim with this name, or else the one at the end of this dotted path. Names may contain dots themselves,
/// as in `kubernetes.io.serviceaccount.name`.
pub(super) fn find<'a>(claims: &'a Map<String, Value>, path: &str) -> Option<&'a Value> {
    let nested = |(dot, _)| find(claims.get(path.get(..dot)?)?.as_object()?, path.get(dot + 1..)?);
    claims.get(path).or_else(|| path.match_indices('.').find_map(nested))
}

/// A text, boolean or number as text. Issuers differ in whether they send `true` or `"true"`.
pub(super) fn scalar(value: &Value) -> Option<String> {
    match value {
        Value::String(text) => Some(text.clone()),
        Value::Bool(_) | Value::Number(_) => Some(value.to_string()),
        Value::Null | Value::Array(_) | Value::Object(_) => None,
    }
}

/// Reads `require`: nested tables become dotted paths.
pub(super) fn required<'de, D: Deserializer<'de>>(from: D) -> Result<BTreeMap<String, String>, D::Error> {
    let mut required = BTreeMap::new();
    let mut open: Vec<(String, Value)> = Map::deserialize(from)?.into_iter().collect();
    while let Some((path, value)) = open.pop() {
        if let Some(table) = value.as_object().filter(|table| !table.is_empty()) {
            open.extend(table.iter().map(|(name, value)| (format!("{path}.{name}"), value.clone())));
            continue;
        }
        let invalid = |why| D::Error::custom(format!("the required claim {path} {why}"));
        let text = scalar(&value).ok_or_else(|| invalid("must be one text, boolean or number"))?;
        if required.insert(path.clone(), text).is_some() {
            return Err(invalid("is given twice"));
        }
    }
    Ok(required)
}

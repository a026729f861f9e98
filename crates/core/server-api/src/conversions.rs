//! Converts between the types of the API and those of the crates that do the work.
//!
//! A conversion names all fields of both sides, unless the other crate's type is non-exhaustive. A renamed or added field
//! then does not compile until somebody has decided what clients get.

mod decisions;
mod mesh;
mod policies;
mod registry;
#[cfg(test)]
mod tests;

use serde::Serialize;
use serde_json::{Map, Value};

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

fn each<'a, T, U: From<&'a T>>(values: &'a [T]) -> Vec<U> {
    values.iter().map(U::from).collect()
}

/// The further fields of a type whose fields depend on its kind.
fn more<const N: usize>(fields: [(&str, Value); N]) -> Map<String, Value> {
    fields.into_iter().map(|(name, value)| (name.to_owned(), value)).collect()
}

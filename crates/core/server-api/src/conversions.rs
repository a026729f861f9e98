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

use serde_json::{Map, Value};

use crate::values::{json, text, texts};

fn each<'a, T, U: From<&'a T>>(values: &'a [T]) -> Vec<U> {
    values.iter().map(U::from).collect()
}

/// The further fields of a type whose fields depend on its kind.
fn more<const N: usize>(fields: [(&str, Value); N]) -> Map<String, Value> {
    fields.into_iter().map(|(name, value)| (name.to_owned(), value)).collect()
}

//! The string literals of a policy, which it compares paths with.

use std::collections::BTreeSet;

use gossamer_rego::Value;

/// Maximum number of literals that are kept. A router has a dozen patterns.
const LITERALS_MAX: usize = 128;

/// Literals longer than this, in bytes, are neither paths nor patterns of paths.
const LITERAL_BYTES_MAX: usize = 256;

/// Returns the literals that could be paths or patterns of paths, in order.
pub(super) fn of(written: &[Value], data: &serde_json::Value) -> Vec<String> {
    let mut literals = BTreeSet::new();
    let mut waiting: Vec<&Value> = written.iter().rev().collect();
    while let Some(value) = waiting.pop() {
        match value {
            Value::String(text) => note(text, &mut literals),
            Value::Array(items) => waiting.extend(items.iter()),
            Value::Set(members) => waiting.extend(members.iter()),
            Value::Object(fields) => waiting.extend(fields.keys().chain(fields.values())),
            Value::Null | Value::Bool(_) | Value::Number(_) | Value::Undefined => {}
        }
    }
    walk(data, &mut literals);
    literals.into_iter().collect()
}

fn note(text: &str, literals: &mut BTreeSet<String>) {
    if literals.len() < LITERALS_MAX && text.len() <= LITERAL_BYTES_MAX && text.contains('/') {
        literals.insert(text.to_owned());
    }
}

/// Recursion is safe: the JSON parser limits nesting to 128 levels.
fn walk(value: &serde_json::Value, literals: &mut BTreeSet<String>) {
    match value {
        serde_json::Value::String(text) => note(text, literals),
        serde_json::Value::Array(items) => items.iter().for_each(|item| walk(item, literals)),
        serde_json::Value::Object(fields) => fields.values().for_each(|field| walk(field, literals)),
        serde_json::Value::Null | serde_json::Value::Bool(_) | serde_json::Value::Number(_) => {}
    }
}

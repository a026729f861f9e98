//! Values as text for tables, and lenient access to the fields of plugins' answers.

use serde_json::Value;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

/// The elements of the list under `key`; none if there is no list.
pub(in crate::command) fn items<'a>(value: &'a Value, key: &str) -> impl Iterator<Item = &'a Value> {
    value.get(key).and_then(Value::as_array).into_iter().flatten()
}

/// The value under `key` as text for a table; empty if there is none.
pub(in crate::command) fn text(value: &Value, key: &str) -> String {
    match value.get(key) {
        None | Some(Value::Null) => String::new(),
        Some(Value::String(text)) => text.clone(),
        Some(other) => other.to_string(),
    }
}

/// Empty if there is none.
pub(in crate::command) fn cell(value: &Option<impl ToString>) -> String {
    value.as_ref().map(ToString::to_string).unwrap_or_default()
}

/// The beginning of a digest, which is enough to recognise it.
pub(in crate::command) fn short(digest: &str) -> String {
    digest.chars().take(19).collect()
}

/// A time that is given in seconds since 1970.
pub(in crate::command) fn date(seconds: impl TryInto<i64> + ToString + Copy) -> String {
    let moment =
        seconds.try_into().ok().and_then(|seconds| OffsetDateTime::from_unix_timestamp(seconds).ok());
    moment.and_then(|moment| moment.format(&Rfc3339).ok()).unwrap_or_else(|| seconds.to_string())
}

//! Reads an object key by key, so that an error names its key. Pure.

use serde::de::DeserializeOwned;
use serde_json::{Map, Value};

const TITLE_CHARS_MAX: usize = 80;

/// The keys that have not been read yet.
pub(super) struct Keys(Map<String, Value>);

impl Keys {
    pub(super) fn of(written: Value) -> Result<Self, String> {
        let Value::Object(keys) = written else { return Err("it must be an object".to_owned()) };
        Ok(Self(keys))
    }

    /// `null` counts as missing.
    pub(super) fn optional<T: DeserializeOwned>(&mut self, key: &str) -> Result<Option<T>, String> {
        serde_json::from_value(self.0.remove(key).unwrap_or_default())
            .map_err(|error| format!("{key}: {error}"))
    }

    pub(super) fn title(&mut self, key: &str) -> Result<String, String> {
        let title: String = self.optional(key)?.unwrap_or_default();
        if title.trim().is_empty()
            || title.chars().count() > TITLE_CHARS_MAX
            || title.contains(char::is_control)
        {
            return Err(format!("{key}: it must be one line of 1 to {TITLE_CHARS_MAX} characters"));
        }
        Ok(title)
    }

    pub(super) fn unread(self) -> impl Iterator<Item = String> {
        self.0.into_iter().map(|(key, _)| key)
    }
}

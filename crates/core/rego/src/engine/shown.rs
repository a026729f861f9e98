//! Values and messages, cut to the size at which they are shown.

use regorus::Value;

/// Maximum length of an interpreter message that is passed on, in bytes. The messages quote values.
const MESSAGE_BYTES_MAX: usize = 2000;

/// Maximum size of a rule's value in an explanation, in bytes of JSON.
const SHOWN_BYTES_MAX: usize = 4096;

pub(super) fn shown(value: &Value) -> serde_json::Value {
    let text = value.to_json_str().unwrap_or_default();
    if text.len() > SHOWN_BYTES_MAX {
        return serde_json::Value::String(format!("({} bytes)", text.len()));
    }
    serde_json::from_str(&text).unwrap_or(serde_json::Value::Null)
}

/// Shortens a message to a useful length.
pub fn shorten(mut text: String) -> String {
    if text.len() > MESSAGE_BYTES_MAX {
        let end = (0..=MESSAGE_BYTES_MAX).rev().find(|end| text.is_char_boundary(*end)).unwrap_or(0);
        text.truncate(end);
        text.push('…');
    }
    text
}

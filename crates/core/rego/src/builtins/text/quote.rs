//! Strings as Go quotes them, and values as OPA prints them.

use regorus::Value;

use crate::builtins::budget::deeper;
use crate::builtins::{Budget, Outcome, numbers, unicode, values};

/// `text` between two `mark`s, with escapes for what is not printable and, if `ascii`, for what is not ASCII.
pub(super) fn quoted(text: &str, mark: char, ascii: bool) -> String {
    let mut out = String::from(mark);
    for c in text.chars() {
        let code = u32::from(c);
        let named =
            "\x07\x08\t\n\x0b\x0c\r".chars().zip("abtnvfr".chars()).find(|(control, _)| *control == c);
        match named {
            Some((_, letter)) => out.extend(['\\', letter]),
            None if c == mark || c == '\\' => out.extend(['\\', c]),
            None if unicode::is_printable(c) && (c.is_ascii() || !ascii) => out.push(c),
            None if c.is_ascii() => out += &format!("\\x{code:02x}"),
            None if code <= 0xffff => out += &format!("\\u{code:04x}"),
            None => out += &format!("\\U{code:08x}"),
        }
    }
    out.push(mark);
    out
}

/// Appends a value in the syntax of Rego.
pub(super) fn print(budget: &mut Budget, out: &mut String, value: &Value, depth: usize) -> Outcome<()> {
    let unkeyed =
        |value| values::elements(value).map(|items| items.into_iter().map(|item| (None, item)).collect());
    let (open, close, parts): (_, _, Vec<_>) = match value {
        Value::Null | Value::Undefined => return budget.push(out, "null"),
        Value::Bool(truth) => return budget.push(out, &truth.to_string()),
        Value::Number(_) => return budget.push(out, &numbers::spelling(value)?),
        Value::String(text) => return budget.push(out, &quoted(text, '"', false)),
        Value::Set(items) if items.is_empty() => return budget.push(out, "set()"),
        Value::Set(_) => ("{", "}", unkeyed(value)?),
        Value::Array(_) => ("[", "]", unkeyed(value)?),
        Value::Object(fields) => {
            ("{", "}", values::entries(fields).into_iter().map(|(key, item)| (Some(key), item)).collect())
        }
    };
    let depth = deeper(depth)?;
    budget.push(out, open)?;
    for (index, (key, item)) in parts.into_iter().enumerate() {
        budget.push(out, if index == 0 { "" } else { ", " })?;
        if let Some(key) = key {
            print(budget, out, key, depth)?;
            budget.push(out, ": ")?;
        }
        print(budget, out, item, depth)?;
    }
    budget.push(out, close)
}

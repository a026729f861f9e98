//! Writes JSON as Go does: keys in order, and the characters that matter in HTML escaped. Sets become arrays.

use std::collections::BTreeMap;

use regorus::Value;
use regorus::value::Object;

use crate::builtins::budget::deeper;
use crate::builtins::{Budget, Outcome, numbers, values};

/// One element per line.
#[derive(Clone, Copy)]
pub(crate) struct Layout<'a> {
    pub(super) prefix: &'a str,
    pub(super) indent: &'a str,
}

struct Writer<'a> {
    budget: &'a mut Budget,
    layout: Option<Layout<'a>>,
    out: String,
}

pub(crate) fn compact(budget: &mut Budget, value: &Value) -> Outcome<String> {
    text(budget, value, None)
}

pub(super) fn text(budget: &mut Budget, value: &Value, layout: Option<Layout<'_>>) -> Outcome<String> {
    let mut writer = Writer { budget, layout, out: String::new() };
    writer.push(layout.map_or("", |layout| layout.prefix))?;
    writer.value(value, 0)?;
    Ok(writer.out)
}

/// The fields of an object by their names in JSON. A key that is not a string is named by its own JSON.
pub(crate) fn fields<'a>(
    budget: &mut Budget,
    object: &'a Object,
    depth: usize,
) -> Outcome<BTreeMap<String, &'a Value>> {
    let mut fields = BTreeMap::new();
    for (key, value) in values::entries(object) {
        let mut writer = Writer { budget, layout: None, out: String::new() };
        match values::text(key) {
            Ok(name) => writer.out += name,
            Err(_) => writer.value(key, depth)?,
        }
        fields.insert(writer.out, value);
    }
    Ok(fields)
}

impl Writer<'_> {
    fn push(&mut self, text: &str) -> Outcome<()> {
        self.budget.push(&mut self.out, text)
    }

    fn line(&mut self, depth: usize) -> Outcome<()> {
        let Some(Layout { prefix, indent }) = self.layout else { return Ok(()) };
        ["\n", prefix]
            .into_iter()
            .chain(std::iter::repeat_n(indent, depth))
            .try_for_each(|part| self.push(part))
    }

    fn value(&mut self, value: &Value, depth: usize) -> Outcome<()> {
        let (open, close, parts): (_, _, Vec<_>) = match value {
            Value::Null | Value::Undefined => return self.push("null"),
            Value::Bool(truth) => return self.push(&truth.to_string()),
            Value::Number(_) => return self.push(&numbers::spelling(value)?),
            Value::String(text) => return self.push(&quoted(text)),
            Value::Array(_) | Value::Set(_) => {
                ("[", "]", values::elements(value)?.into_iter().map(|item| (None, item)).collect())
            }
            Value::Object(object) => {
                let fields = fields(self.budget, object, deeper(depth)?)?;
                ("{", "}", fields.into_iter().map(|(name, item)| (Some(name), item)).collect())
            }
        };
        self.push(open)?;
        for (index, (name, item)) in parts.iter().enumerate() {
            self.push(if index == 0 { "" } else { "," })?;
            self.line(depth + 1)?;
            if let Some(name) = name {
                self.push(&quoted(name))?;
                self.push(if self.layout.is_some() { ": " } else { ":" })?;
            }
            self.value(item, deeper(depth)?)?;
        }
        if !parts.is_empty() {
            self.line(depth)?;
        }
        self.push(close)
    }
}

fn quoted(text: &str) -> String {
    let mut out = String::with_capacity(text.len() + 2);
    out.push('"');
    for c in text.chars() {
        match c {
            '"' | '\\' => out.extend(['\\', c]),
            '\x08' => out += "\\b",
            '\x0c' => out += "\\f",
            '\n' => out += "\\n",
            '\r' => out += "\\r",
            '\t' => out += "\\t",
            ..' ' | '<' | '>' | '&' | '\u{2028}' | '\u{2029}' => out += &format!("\\u{:04x}", u32::from(c)),
            _ => out.push(c),
        }
    }
    out + "\""
}

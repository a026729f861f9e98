//! Parses the HCL literals that schemas have as defaults.

use serde_json::{Map, Value};

use super::kind::whole;
use super::words::Words;

/// Parses a literal: a string in quotes, a number, `true`, `null`, a list, an object.
pub(super) fn read(text: &str) -> Result<Value, String> {
    let mut words = Words::new(text);
    let value = value(&mut words)?;
    words.end()?;
    Ok(value)
}

fn value(words: &mut Words<'_>) -> Result<Value, String> {
    words.deeper(|words| match words.peek() {
        Some('"') => words.quoted().map(Value::String),
        Some('[') => words.series(("[", "]"), value).map(Value::Array),
        Some('{') => {
            let entries = words.series(("{", "}"), |words| {
                let key = words.key()?;
                words.expect("=").or_else(|_| words.expect(":"))?;
                Ok((key, value(words)?))
            })?;
            Ok(Value::Object(entries.into_iter().collect::<Map<_, _>>()))
        }
        _ => match words.word()? {
            "true" => Ok(true.into()),
            "false" => Ok(false.into()),
            "null" => Ok(Value::Null),
            other => match other.parse() {
                Ok(number) => Ok(whole(&number)),
                Err(_) => Err(format!("the expression {other:?}, which is not a literal")),
            },
        },
    })
}

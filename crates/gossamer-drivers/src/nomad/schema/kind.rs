//! The types of attributes, as schemas write them: `string`, `list(number)`, `object({a = string})` …

use std::str::FromStr;

use serde_json::{Map, Value};

use super::Mismatch;
use super::words::Words;

/// A type in HCL.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Type {
    Any,
    String,
    Number,
    Bool,
    List(Box<Type>),
    /// A list without duplicates.
    Set(Box<Type>),
    Map(Box<Type>),
    Object(Vec<(String, Type)>),
    Tuple(Vec<Type>),
}

// === impl Type ===

impl FromStr for Type {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let mut words = Words::new(text);
        let kind = Self::next(&mut words)?;
        words.end()?;
        Ok(kind)
    }
}

impl Type {
    fn next(words: &mut Words<'_>) -> Result<Self, String> {
        let within = |words: &mut Words<'_>| {
            words.expect("(")?;
            let inner = Self::next(words)?;
            words.expect(")")?;
            Ok::<_, String>(Box::new(inner))
        };
        words.deeper(|words| match words.word()? {
            "any" => Ok(Self::Any),
            "string" => Ok(Self::String),
            "number" => Ok(Self::Number),
            "bool" => Ok(Self::Bool),
            "list" => within(words).map(Self::List),
            "set" => within(words).map(Self::Set),
            "map" => within(words).map(Self::Map),
            "object" => {
                words.expect("(")?;
                let fields = words.series(("{", "}"), |words| {
                    let name = words.key()?;
                    words.expect("=")?;
                    Ok((name, Self::next(words)?))
                })?;
                words.expect(")")?;
                Ok(Self::Object(fields))
            }
            "tuple" => {
                words.expect("(")?;
                let items = words.series(("[", "]"), Self::next)?;
                words.expect(")")?;
                Ok(Self::Tuple(items))
            }
            other => Err(format!("the schema has the unknown type {other:?}")),
        })
    }

    /// Converts `value` to this type by HCL's rules.
    pub(super) fn convert(&self, value: &Value, path: &str) -> Result<Value, Mismatch> {
        let wrong = |expected: &str| {
            Err(Mismatch { path: path.to_owned(), reason: format!("{value} is not {expected}") })
        };
        match (self, value) {
            (_, Value::Null) => Ok(Value::Null),
            (Self::Any, value) => Ok(value.clone()),
            (Self::String, Value::Number(_) | Value::Bool(_)) => Ok(value.to_string().into()),
            (Self::String, Value::String(_)) | (Self::Bool, Value::Bool(_)) => Ok(value.clone()),
            (Self::String, _) => wrong("a string"),
            (Self::Bool, Value::String(text)) => match text.as_str() {
                "true" | "1" => Ok(true.into()),
                "false" | "0" => Ok(false.into()),
                _ => wrong("true or false"),
            },
            (Self::Bool, _) => wrong("true or false"),
            (Self::Number, Value::Number(number)) => Ok(whole(number)),
            (Self::Number, Value::String(text)) => match text.parse() {
                Ok(number) => Ok(whole(&number)),
                Err(_) => wrong("a number"),
            },
            (Self::Number, _) => wrong("a number"),
            (Self::List(inner) | Self::Set(inner), Value::Array(items)) => {
                let convert = |(number, item)| inner.convert(item, &format!("{path}[{number}]"));
                let mut items = items.iter().enumerate().map(convert).collect::<Result<Vec<_>, _>>()?;
                if matches!(self, Self::Set(_)) {
                    let all = std::mem::take(&mut items);
                    all.into_iter().for_each(|item| {
                        if !items.contains(&item) {
                            items.push(item)
                        }
                    });
                }
                Ok(items.into())
            }
            (Self::List(_) | Self::Set(_), _) => wrong("a list"),
            // A block of attributes may be given as a list of one, as in the JSON syntax of HCL.
            (Self::Map(_), Value::Array(items)) if matches!(items.as_slice(), [Value::Object(_)]) => {
                items.iter().map(|item| self.convert(item, path)).next().unwrap_or(Ok(Value::Null))
            }
            (Self::Map(inner), Value::Object(entries)) => {
                let convert = |(key, value): (&String, &Value)| {
                    Ok((key.clone(), inner.convert(value, &format!("{path}.{key}"))?))
                };
                entries.iter().map(convert).collect::<Result<Map<_, _>, _>>().map(Value::Object)
            }
            (Self::Object(fields), Value::Object(entries)) => {
                let convert = |(key, kind): &(String, Self)| {
                    let path = format!("{path}.{key}");
                    let missing = || Mismatch { path: path.clone(), reason: "is missing".to_owned() };
                    Ok((key.clone(), kind.convert(entries.get(key).ok_or_else(missing)?, &path)?))
                };
                fields.iter().map(convert).collect::<Result<Map<_, _>, _>>().map(Value::Object)
            }
            (Self::Map(_) | Self::Object(_), _) => wrong("an object"),
            (Self::Tuple(kinds), Value::Array(items)) if kinds.len() == items.len() => {
                let both = kinds.iter().zip(items).enumerate();
                both.map(|(number, (kind, item))| kind.convert(item, &format!("{path}[{number}]"))).collect()
            }
            (Self::Tuple(kinds), _) => wrong(&format!("a list of {}", kinds.len())),
        }
    }
}

/// Converts whole numbers to integers, as which they are encoded, however they were written.
#[expect(clippy::cast_possible_truncation, reason = "whole, and within what a double holds exactly")]
pub(super) fn whole(number: &serde_json::Number) -> Value {
    const EXACT: f64 = 9_007_199_254_740_992.0;
    match number.as_f64() {
        Some(float) if number.is_f64() && float.fract() == 0.0 && float.abs() <= EXACT => {
            (float as i64).into()
        }
        _ => Value::Number(number.clone()),
    }
}

//! What a plain scalar stands for in Go's YAML: the core schema of YAML 1.2, with the integers of Go.

use regorus::Value;

use crate::builtins::{Outcome, Stop, numbers};

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Plain {
    Null,
    Boolean(bool),
    Integer(i128),
    Float(f64),
    /// `<<`, which merges mappings if it is a key.
    Merge,
    Text,
}

impl Plain {
    pub(super) fn of(text: &str) -> Self {
        match text {
            "" | "~" | "null" | "Null" | "NULL" => Self::Null,
            "true" | "True" | "TRUE" => Self::Boolean(true),
            "false" | "False" | "FALSE" => Self::Boolean(false),
            ".nan" | ".NaN" | ".NAN" => Self::Float(f64::NAN),
            ".inf" | ".Inf" | ".INF" | "+.inf" | "+.Inf" | "+.INF" => Self::Float(f64::INFINITY),
            "-.inf" | "-.Inf" | "-.INF" => Self::Float(f64::NEG_INFINITY),
            "<<" => Self::Merge,
            _ if text.starts_with('.') && !numbers::is_grouped(text) => float(text),
            _ if text.starts_with(|c: char| c.is_ascii_digit() || "+-.".contains(c)) => {
                let digits = text.replace('_', "");
                integer(&digits).map_or_else(|| float(&digits), Self::Integer)
            }
            _ => Self::Text,
        }
    }

    /// The value goes through JSON, which has no infinity.
    pub(super) fn value(self, text: &str) -> Outcome {
        match self {
            Self::Null => Ok(Value::Null),
            Self::Boolean(truth) => Ok(truth.into()),
            Self::Integer(integer) => Ok(integer.into()),
            Self::Float(float) if !float.is_finite() => Err(Stop::Undefined),
            Self::Float(float) if float.abs() < 1e21 => numbers::of_text(&float.to_string()),
            Self::Float(float) => Ok(float.into()),
            Self::Merge | Self::Text => Ok(text.into()),
        }
    }

    /// The name of a field in JSON. A fraction has the digits of a 32-bit float there.
    pub(super) fn key(self, text: &str) -> Outcome<String> {
        match self {
            Self::Null => Err(Stop::Undefined),
            Self::Boolean(truth) => Ok(truth.to_string()),
            Self::Integer(integer) => Ok(integer.to_string()),
            Self::Float(float) => Ok(match (float as f32).to_string().as_str() {
                "NaN" => ".nan".to_owned(),
                "inf" => ".inf".to_owned(),
                "-inf" => "-.inf".to_owned(),
                short => printed(short.parse().unwrap_or(float)),
            }),
            Self::Merge | Self::Text => Ok(text.to_owned()),
        }
    }
}

pub(super) fn printed(float: f64) -> String {
    format!(
        "{}{}",
        if float.is_sign_negative() { "-" } else { "" },
        numbers::digits::general(float.abs(), None)
    )
}

fn float(text: &str) -> Plain {
    text.parse().ok().filter(|float: &f64| float.is_finite()).map_or(Plain::Text, Plain::Float)
}

/// In 64 bits, with or without a sign. A leading zero means octal.
fn integer(text: &str) -> Option<i128> {
    let unsigned = text.strip_prefix(['+', '-']).unwrap_or(text).to_ascii_lowercase();
    let prefixes = [("0x", 16), ("0o", 8), ("0b", 2), ("0", 8), ("", 10)];
    let (digits, radix) = prefixes.into_iter().find_map(|(prefix, radix)| {
        Some((unsigned.strip_prefix(prefix).filter(|digits| !digits.is_empty())?, radix))
    })?;
    if digits.starts_with(['+', '-']) && !(text.starts_with("0b") || text.starts_with("0o")) {
        return None;
    }
    let size = i128::from_str_radix(digits, radix).ok()?;
    let integer = if text.starts_with('-') { -size } else { size };
    (i64::try_from(integer).is_ok() || (u64::try_from(integer).is_ok() && !text.starts_with('+')))
        .then_some(integer)
}

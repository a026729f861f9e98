//! What either side says about a case, in a form that can be compared.

use serde_json::{Value, json};

#[derive(Clone, Debug)]
pub(crate) enum Answer {
    /// What JSON cannot tell apart is tagged: `{"number": "1"}`, `{"set": [..]}` and `{"object": [[key, value], ..]}`.
    Value(Value),
    Undefined,
    /// Not compiled, or not admitted.
    Refused(String),
    /// The evaluation ended with an error.
    Failed(String),
    /// The program itself broke.
    Panicked(String),
}

impl Answer {
    /// Whether both say the same. The wording of errors does not count.
    pub(crate) fn agrees_with(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Value(left), Self::Value(right)) => canonical(left) == canonical(right),
            (Self::Undefined, Self::Undefined)
            | (Self::Refused(_), Self::Refused(_))
            | (Self::Failed(_), Self::Failed(_)) => true,
            _ => false,
        }
    }
}

impl std::fmt::Display for Answer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let line = |text: &str| text.split_whitespace().collect::<Vec<_>>().join(" ");
        match self {
            Self::Value(value) => write!(f, "{:.600}", rego(value)),
            Self::Undefined => f.write_str("undefined"),
            Self::Refused(why) => write!(f, "refused: {:.300}", line(why)),
            Self::Failed(why) => write!(f, "failed: {:.300}", line(why)),
            Self::Panicked(why) => write!(f, "panicked: {:.300}", line(why)),
        }
    }
}

/// One spelling for each value: sets and objects sorted, `1.0` as `1`.
fn canonical(value: &Value) -> Value {
    match value {
        Value::Array(items) => items.iter().map(canonical).collect(),
        Value::Object(tagged) => match tagged.iter().next().unwrap() {
            (tag, Value::String(text)) if tag == "number" => json!({"number": number(text)}),
            (tag, Value::Array(items)) => {
                let mut items: Vec<Value> = items.iter().map(canonical).collect();
                items.sort_by_key(Value::to_string);
                json!({tag: items})
            }
            _ => value.clone(),
        },
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => value.clone(),
    }
}

/// A number with all its digits. Only a fraction that is longer than 15 digits is cut: Gossamer shows a nearby double.
fn number(text: &str) -> String {
    let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let all = format!("{}{fraction}", whole.trim_start_matches(['-', '+']));
    let digits = all.trim_matches('0');
    let zeros = all.len() - all.trim_end_matches('0').len();
    let exponent = exponent.parse::<i64>().unwrap_or(0) + zeros as i64 - fraction.len() as i64;
    let sign = if text.starts_with('-') { "-" } else { "" };
    match text.parse::<f64>() {
        Ok(_) if digits.is_empty() => "0".to_owned(),
        Ok(nearest) if exponent < 0 && digits.len() > 15 => format!("about {nearest:.11e}"),
        Ok(_) | Err(_) => format!("{sign}{digits}e{exponent}"),
    }
}

fn rego(value: &Value) -> String {
    let list =
        |items: &[Value], show: fn(&Value) -> String| items.iter().map(show).collect::<Vec<_>>().join(", ");
    match value {
        Value::Array(items) => format!("[{}]", list(items, rego)),
        Value::Object(tagged) => match tagged.iter().next().unwrap() {
            (tag, Value::String(text)) if tag == "number" => text.clone(),
            (tag, Value::Array(items)) if tag == "set" && items.is_empty() => "set()".to_owned(),
            (tag, Value::Array(items)) if tag == "set" => format!("{{{}}}", list(items, rego)),
            (_, Value::Array(pairs)) => {
                format!("{{{}}}", list(pairs, |pair| format!("{}: {}", rego(&pair[0]), rego(&pair[1]))))
            }
            _ => value.to_string(),
        },
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => value.to_string(),
    }
}

#[test]
fn only_equal_values_agree() {
    let agree = |left: Value, right: Value| Answer::Value(left).agrees_with(&Answer::Value(right));
    let number = |text: &str| json!({"number": text});
    assert!(agree(number("1.0"), number("1")) && agree(number("1e2"), number("100")));
    assert!(agree(number("-0.0"), number("0")) && !agree(number("-1"), number("1")));
    assert!(!agree(number("18446744073709551616"), number("18446744073709551617")));
    assert!(!agree(number("0.3"), number("0.30000000000000004")));
    assert!(agree(json!({"set": ["a", "b"]}), json!({"set": ["b", "a"]})));
    assert!(!agree(json!({"set": ["a"]}), json!(["a"])) && !agree(json!(["a", "b"]), json!(["b", "a"])));
    assert!(!Answer::Undefined.agrees_with(&Answer::Value(json!(false))));
}

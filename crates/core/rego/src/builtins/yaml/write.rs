//! Writes YAML as Go does: block style, two spaces, keys in natural order, and quotes only where they are needed.

use std::cmp::Ordering;

use regorus::Value;

use super::scalar::{self, Plain};
use crate::builtins::budget::deeper;
use crate::builtins::{Budget, Call, Outcome, Stop, json, numbers, require, unicode, values};

/// The longest key that Go writes without `?`, in bytes.
const KEY_BYTES_MAX: usize = 128;

/// What YAML 1.1 takes for a boolean.
const OLD_BOOLEANS: &str = "y Y yes Yes YES on On ON n N no No NO off Off OFF";

const TIMESTAMPS: [&str; 4] = [
    "2006-1-2T15:4:5.999999999Z07:00",
    "2006-1-2t15:4:5.999999999Z07:00",
    "2006-1-2 15:4:5.999999999",
    "2006-1-2",
];

pub(super) fn marshal(call: &mut Call<'_>) -> Outcome {
    let (value, mut out) = (call.value(0)?, String::new());
    block(call.budget, &mut out, value, 0)?;
    Ok(out.into())
}

/// Appends whole lines. The first one is already indented.
fn block(budget: &mut Budget, out: &mut String, value: &Value, depth: usize) -> Outcome<()> {
    let children: Vec<(Option<String>, &Value)> = match value {
        Value::Null | Value::Undefined => return budget.push(out, "null\n"),
        Value::Bool(truth) => return budget.push(out, &format!("{truth}\n")),
        Value::Number(_) => return budget.push(out, &(number(value)? + "\n")),
        Value::String(text) => return string(budget, out, text, depth.max(1)),
        Value::Array(_) | Value::Set(_) => {
            values::elements(value)?.into_iter().map(|item| (None, item)).collect()
        }
        Value::Object(object) => {
            let mut fields: Vec<_> = json::write::fields(budget, object, depth)?.into_iter().collect();
            fields.sort_by(|(left, _), (right, _)| natural(left, right));
            fields.into_iter().map(|(name, item)| (Some(name), item)).collect()
        }
    };
    if children.is_empty() {
        return budget.push(out, if let Value::Object(_) = value { "{}\n" } else { "[]\n" });
    }
    let indent = "  ".repeat(depth);
    for (index, (name, child)) in children.into_iter().enumerate() {
        budget.push(out, if index == 0 { "" } else { &indent })?;
        let nested = values::object(child).is_ok_and(|fields| !fields.is_empty())
            || values::elements(child).is_ok_and(|items| !items.is_empty());
        match name {
            None => budget.push(out, "- ")?,
            Some(name) if name.len() > 1000 => {
                return Err(Stop::Unsupported("a key of more than 1000 bytes"));
            }
            Some(name) if name.len() > KEY_BYTES_MAX || name.contains(['\n', '\r']) => {
                budget.push(out, "? ")?;
                string(budget, out, &name, depth + 1)?;
                budget.push(out, &format!("{indent}: "))?;
            }
            Some(name) if nested => budget.push(out, &format!("{}:\n{indent}  ", inline(&name)?))?,
            Some(name) => budget.push(out, &format!("{}: ", inline(&name)?))?,
        }
        block(budget, out, child, deeper(depth)?)?;
    }
    Ok(())
}

/// OPA writes JSON, reads that as YAML, and writes what it has read.
fn number(value: &Value) -> Outcome<String> {
    let spelled = numbers::spelling(value)?;
    Ok(if let Plain::Float(float) = Plain::of(&spelled) { scalar::printed(float) } else { spelled })
}

fn is_special(c: char) -> bool {
    (c.is_control() && !matches!(c, '\t' | '\n')) || c > '\u{ffff}'
}

/// Appends a string and a line break. Several lines become a literal block, if their spaces allow it.
fn string(budget: &mut Budget, out: &mut String, text: &str, depth: usize) -> Outcome<()> {
    let one_line = inline(text)?;
    if !text.contains('\n') || text.ends_with(' ') || text.contains(" \n") || text.contains(is_special) {
        return budget.push(out, &(one_line + "\n"));
    }
    let chomping = match text.strip_suffix('\n') {
        None => "-",
        Some(rest) if rest.is_empty() || rest.ends_with('\n') => "+",
        Some(_) => "",
    };
    budget.push(out, &format!("|{}{chomping}\n", if text.starts_with([' ', '\n']) { "2" } else { "" }))?;
    let indent = "  ".repeat(depth);
    text.split_terminator('\n').try_for_each(|line| {
        budget.push(out, &format!("{}{line}\n", if line.is_empty() { "" } else { &indent }))
    })
}

fn inline(text: &str) -> Outcome<String> {
    require(
        !text.contains(|c| matches!(c, '\x7f'..='\u{84}' | '\u{86}'..='\u{9f}' | '\u{fffe}' | '\u{ffff}')),
    )?;
    if text.contains(['\u{85}', '\u{2028}', '\u{2029}', '\u{feff}']) {
        return Err(Stop::Unsupported("the characters U+0085, U+2028, U+2029 and U+FEFF"));
    }
    if text.contains(|c: char| c.is_control() || is_special(c)) || looks_like_another_type(text) {
        return Ok(format!("\"{}\"", text.chars().map(escaped).collect::<String>()));
    }
    let indicates = text.starts_with(|c| "#,[]{}&*!|>'\"%@` ".contains(c))
        || ["---", "...", "- ", "? "].iter().any(|start| text.starts_with(start))
        || matches!(text, "-" | "?")
        || text.ends_with([' ', ':'])
        || text.contains(": ")
        || text.contains(" #");
    Ok(if indicates { format!("'{}'", text.replace('\'', "''")) } else { text.to_owned() })
}

fn looks_like_another_type(text: &str) -> bool {
    let digits = |part: &str| part.bytes().all(|byte| byte == b'_' || byte.is_ascii_digit());
    let sixtieth = |part: &str| matches!(part.as_bytes(), [b'0'..=b'9'] | [b'0'..=b'5', b'0'..=b'9']);
    let unsigned = text.strip_prefix(['+', '-']).unwrap_or(text);
    let (whole, fraction) = unsigned.split_once('.').unwrap_or((unsigned, ""));
    let base_60 =
        whole.split_once(':').is_some_and(|(first, rest)| digits(first) && rest.split(':').all(sixtieth));
    let numeric = unsigned.starts_with(|c: char| c.is_ascii_digit());
    Plain::of(text) != Plain::Text
        || OLD_BOOLEANS.split(' ').any(|word| word == text)
        || (numeric && base_60 && digits(fraction))
        || (numeric && TIMESTAMPS.iter().any(|layout| gossamer_gotime::parse(layout, text).is_ok()))
}

fn escaped(c: char) -> String {
    match "\0\x07\x08\t\n\x0b\x0c\r\x1b\"\\"
        .chars()
        .zip("0abtnvfre\"\\".chars())
        .find(|(known, _)| *known == c)
    {
        Some((_, letter)) => format!("\\{letter}"),
        None if c.is_control() => format!("\\x{:02X}", u32::from(c)),
        None if is_special(c) => format!("\\U{:08X}", u32::from(c)),
        None => c.to_string(),
    }
}

/// Runs of digits compare as numbers, and letters come after other characters unless they follow a digit.
fn natural(left: &str, right: &str) -> Ordering {
    let differing = left.char_indices().zip(right.chars()).find(|((_, left), right)| left != right);
    let Some(((offset, a), b)) = differing else { return left.len().cmp(&right.len()) };
    let (common, letters) = (left.split_at(offset).0, (unicode::is_letter(a), unicode::is_letter(b)));
    let digits_before = common.split_at(common.trim_end_matches(|c: char| c.is_ascii_digit()).len()).1;
    let start = i64::from((a == '0' || b == '0') && digits_before.contains(|c| c != '0'));
    let run = |text: &str| {
        let digits = text.bytes().skip(offset).take_while(u8::is_ascii_digit);
        digits.fold((start, 0), |(number, count), digit| {
            (number.wrapping_mul(10).wrapping_add((digit - b'0').into()), count + 1)
        })
    };
    match letters {
        (true, true) => a.cmp(&b),
        (false, false) => (run(left), a).cmp(&(run(right), b)),
        (first, second) if digits_before.is_empty() => first.cmp(&second),
        (first, second) => second.cmp(&first),
    }
}

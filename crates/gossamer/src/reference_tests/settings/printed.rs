//! Finds a default in what `{:#?}` prints of parsed settings. They hold secrets and patterns, and have no `Serialize`.

use toml::Value;

use super::file::literal;

/// The single values in the field at the end of `names`, without the brackets and type names around them.
pub(super) fn field<'a>(printed: &'a str, names: &[&str]) -> Option<Vec<&'a str>> {
    let mut lines: Vec<_> = printed.lines().collect();
    for name in names {
        let label = format!("{name}: ");
        let labelled = lines.iter().enumerate().filter(|(_, line)| line.trim_start().starts_with(&label));
        let (start, &outermost) = labelled.min_by_key(|(_, line)| indentation(line))?;
        let inner = lines[start + 1..].iter().take_while(|line| indentation(line) > indentation(outermost));
        let first = outermost.trim_start().strip_prefix(&label)?;
        lines = std::iter::once(first).chain(inner.copied()).collect();
    }
    let values = lines.into_iter().filter_map(|line| line.trim().strip_suffix(','));
    Some(values.filter(|value| ![")", "]", "}"].contains(value)).collect())
}

/// What a file might say to produce these values: one value, a duration in milliseconds, or a list.
pub(super) fn guesses(values: &[&str]) -> Vec<Value> {
    let mut guesses = Vec::new();
    if let [value] = values {
        guesses.push(literal(value));
        guesses.extend(milliseconds(value).map(Value::Integer));
    }
    guesses.push(Value::Array(values.iter().copied().map(literal).collect()));
    guesses
}

fn milliseconds(duration: &str) -> Option<i64> {
    match duration.strip_suffix("ms") {
        Some(milliseconds) => milliseconds.parse().ok(),
        None => Some(duration.strip_suffix('s')?.parse::<i64>().ok()? * 1000),
    }
}

fn indentation(line: &str) -> usize {
    line.len() - line.trim_start().len()
}

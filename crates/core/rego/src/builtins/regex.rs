//! The `regex` builtins, with the syntax and the meaning of Go's regular expressions (RE2).

use regorus::Value;

use super::types::{NUMBER, STRING};
use super::{Budget, Builtin, Call, OrUndefined, Outcome, builtin, require, unicode, validity};

mod classes;
mod compiled;
mod overlap;
mod syntax;

use compiled::Match;
pub(super) use compiled::Patterns;

pub(super) const BUILTINS: &[Builtin] = &[
    builtin("re_match", &[STRING, STRING], is_match),
    builtin("regex.find_all_string_submatch_n", &[STRING, STRING, NUMBER], |call| {
        find(call, |budget, found| budget.texts(found.groups()))
    }),
    builtin("regex.find_n", &[STRING, STRING, NUMBER], |call| {
        find(call, |budget, found| budget.text(found.group(0).unwrap_or_default().to_owned()))
    }),
    builtin("regex.globs_match", &[STRING, STRING], overlap::globs_match),
    builtin("regex.is_valid", &[STRING], |call| validity(call.text(0).and_then(syntax::check))),
    builtin("regex.match", &[STRING, STRING], is_match),
    builtin("regex.replace", &[STRING, STRING, STRING], replace),
    builtin("regex.split", &[STRING, STRING], split),
    builtin("regex.template_match", &[STRING, STRING, STRING, STRING], template_match),
];

fn is_match(call: &mut Call<'_>) -> Outcome {
    let (pattern, text) = (call.text(0)?, call.text(1)?);
    call.patterns.with(call.budget, pattern, text, |compiled, _| Ok(compiled.is_match(text).into()))
}

/// At most `n` matches, or all if `n` is negative.
fn find(call: &mut Call<'_>, value: fn(&mut Budget, &Match<'_>) -> Outcome) -> Outcome {
    let (pattern, text) = (call.text(0)?, call.text(1)?);
    let most = usize::try_from(call.integer(2)?).unwrap_or(usize::MAX);
    let mut values = Vec::new();
    call.patterns.with(call.budget, pattern, text, |compiled, budget| {
        compiled.each(text, most, &mut |found| {
            budget.elements(1)?;
            value(budget, found).map(|value| values.push(value))
        })
    })?;
    Ok(values.into())
}

/// An empty match at either end of the text makes no empty part.
fn split(call: &mut Call<'_>) -> Outcome {
    let (pattern, text) = (call.text(0)?, call.text(1)?);
    let (mut parts, mut last) = (Vec::new(), 0..0);
    call.patterns.with(call.budget, pattern, text, |compiled, budget| {
        compiled.each(text, usize::MAX, &mut |found| {
            budget.visit()?;
            parts.extend(text.get(last.end..found.range.start).filter(|_| found.range.end > 0));
            last = found.range.clone();
            Ok(())
        })
    })?;
    if last.start != text.len() || (text.is_empty() && !pattern.is_empty()) {
        parts.extend(text.get(last.end..));
    }
    call.budget.texts(parts)
}

fn replace(call: &mut Call<'_>) -> Outcome {
    let (text, pattern, template) = (call.text(0)?, call.text(1)?, call.text(2)?);
    let (mut out, mut end) = (String::new(), 0);
    call.patterns.with(call.budget, pattern, text, |compiled, budget| {
        compiled.each(text, usize::MAX, &mut |found| {
            budget.steps(1, 256 + template.len())?;
            budget.push(&mut out, text.get(end..found.range.start).unwrap_or_default())?;
            end = found.range.end;
            expand(template, found, &mut |part| budget.push(&mut out, part))
        })
    })?;
    call.budget.push(&mut out, text.get(end..).unwrap_or_default())?;
    Ok(out.into())
}

/// `$1`, `$name` and `${name}` stand for groups, `$$` and any other `$` for a dollar sign.
fn expand(mut template: &str, found: &Match<'_>, push: &mut dyn FnMut(&str) -> Outcome<()>) -> Outcome<()> {
    while let Some((literal, rest)) = template.split_once('$') {
        push(literal)?;
        let braced = rest.strip_prefix('{');
        let start = braced.unwrap_or(rest);
        let after = start.trim_start_matches(|c| c == '_' || unicode::is_letter(c) || unicode::is_digit(c));
        let name = start.split_at(start.len() - after.len()).0;
        let after = if braced.is_some() { after.strip_prefix('}') } else { Some(after) };
        if let Some(after) = after.filter(|_| !name.is_empty()) {
            let number = name.parse().ok().filter(|_| name == "0" || !name.starts_with('0'));
            push(number.map_or_else(|| found.named(name), |number| found.group(number)).unwrap_or_default())?;
            template = after;
        } else {
            push("$")?;
            template = rest.strip_prefix('$').unwrap_or(rest);
        }
    }
    push(template)
}

/// The template is literal text with expressions between two delimiters, and must match all of the text.
fn template_match(call: &mut Call<'_>) -> Outcome {
    let (template, text) = (call.text(0)?, call.text(1)?);
    let delimiter = |index| call.text(index)?.parse::<char>().ok().filter(char::is_ascii).or_undefined();
    let (open, close) = (delimiter(2)?, delimiter(3)?);
    let (mut pattern, mut inner, mut depth) = (String::from("^"), String::new(), 0usize);
    for c in template.chars() {
        let outside = depth == 0;
        if c == open {
            depth += 1;
        } else if c == close {
            depth = depth.checked_sub(1).or_undefined()?;
        }
        match (outside, depth == 0) {
            (true, true) => {
                pattern.extend(r"\.+*?()|[]{}^$".contains(c).then_some('\\').into_iter().chain([c]))
            }
            (true, false) => inner.clear(),
            (false, false) => inner.push(c),
            (false, true) => {
                syntax::check(&format!("^{inner}$"))?;
                pattern += &format!("({inner})");
            }
        }
    }
    require(depth == 0)?;
    call.patterns
        .with(call.budget, &(pattern + "$"), text, |compiled, _| Ok(Value::from(compiled.is_match(text))))
}

//! Builtins on strings. Positions and lengths count characters.

use regorus::Value;

use super::types::{ARRAY, LIST, NUMBER, OBJECT, STRING, Type};
use super::values::{self, array_of};
use super::{Budget, Builtin, Call, OrUndefined, Outcome, builtin, require, unicode};

pub(super) mod quote;
pub(super) mod sprintf;
mod verbs;

const TWO: &[Type] = &[STRING, STRING];
const STRINGS: Type = STRING.or(LIST.of(STRING));

pub(super) const BUILTINS: &[Builtin] = &[
    builtin("concat", &[STRING, LIST.of(STRING)], concat),
    builtin("contains", TWO, |call| Ok(call.text(0)?.contains(call.text(1)?).into())),
    builtin("endswith", TWO, |call| Ok(call.text(0)?.ends_with(call.text(1)?).into())),
    builtin("indexof", TWO, index_of),
    builtin("indexof_n", TWO, indexes_of),
    builtin("lower", &[STRING], |call| Ok(lower(call.text(0)?).into())),
    builtin("replace", &[STRING, STRING, STRING], |call| {
        let (text, pair) = (call.text(0)?, (call.text(1)?, call.text(2)?));
        replace(call.budget, text, &[pair])
    }),
    builtin("split", TWO, |call| {
        let parts = split(call.text(0)?, call.text(1)?);
        call.budget.texts(parts)
    }),
    builtin("sprintf", &[STRING, ARRAY], sprintf::sprintf),
    builtin("startswith", TWO, |call| Ok(call.text(0)?.starts_with(call.text(1)?).into())),
    builtin("strings.any_prefix_match", &[STRINGS, STRINGS], |call| {
        any_match(call, |text, affix| text.starts_with(affix))
    }),
    builtin("strings.any_suffix_match", &[STRINGS, STRINGS], |call| {
        any_match(call, |text, affix| text.ends_with(affix))
    }),
    builtin("strings.count", TWO, |call| Ok(call.text(0)?.matches(call.text(1)?).count().into())),
    builtin("strings.replace_n", &[OBJECT, STRING], replace_n),
    builtin("strings.reverse", &[STRING], |call| Ok(call.text(0)?.chars().rev().collect::<String>().into())),
    builtin("strings.split_n", &[STRING, STRING, NUMBER], split_n),
    builtin("substring", &[STRING, NUMBER, NUMBER], substring),
    builtin("trim", TWO, |call| trim(call, |text, cut| text.trim_matches(cut))),
    builtin("trim_left", TWO, |call| trim(call, |text, cut| text.trim_start_matches(cut))),
    builtin("trim_prefix", TWO, |call| {
        Ok(call.text(0)?.strip_prefix(call.text(1)?).unwrap_or(call.text(0)?).into())
    }),
    builtin("trim_right", TWO, |call| trim(call, |text, cut| text.trim_end_matches(cut))),
    builtin("trim_space", &[STRING], |call| Ok(call.text(0)?.trim().into())),
    builtin("trim_suffix", TWO, |call| {
        Ok(call.text(0)?.strip_suffix(call.text(1)?).unwrap_or(call.text(0)?).into())
    }),
    builtin("trace", &[STRING], |call| call.text(0).map(|_| true.into())),
    builtin("upper", &[STRING], |call| {
        Ok(call.text(0)?.chars().map(unicode::upper).collect::<String>().into())
    }),
];

pub(super) fn lower(text: &str) -> String {
    if text.is_ascii() { text.to_ascii_lowercase() } else { text.chars().map(unicode::lower).collect() }
}

fn strings(collection: &Value) -> Outcome<Vec<&str>> {
    values::elements(collection)?.into_iter().map(values::text).collect()
}

fn concat(call: &mut Call<'_>) -> Outcome {
    let (delimiter, parts) = (call.text(0)?, strings(call.value(1)?)?);
    call.budget.bytes(parts.iter().map(|part| part.len() + delimiter.len()).sum())?;
    Ok(parts.join(delimiter).into())
}

fn any_match(call: &mut Call<'_>, matches: fn(&str, &str) -> bool) -> Outcome {
    let listed = |index| call.text(index).map(|one| vec![one]).or_else(|_| strings(call.value(index)?));
    let (texts, affixes) = (listed(0)?, listed(1)?);
    call.budget.steps(texts.len(), affixes.iter().map(|affix| 1 + affix.len() / 16).sum())?;
    Ok(texts.iter().any(|text| affixes.iter().any(|affix| matches(text, affix))).into())
}

fn index_of(call: &mut Call<'_>) -> Outcome {
    let (text, part) = (call.text(0)?, call.text(1)?);
    require(!part.is_empty())?;
    Ok(text.split_once(part).map_or(Value::from(-1), |(before, _)| before.chars().count().into()))
}

/// Occurrences may overlap.
fn indexes_of(call: &mut Call<'_>) -> Outcome {
    let (text, part) = (call.text(0)?, call.text(1)?);
    require(!part.is_empty())?;
    call.budget.steps(text.len(), 1 + part.len() / 16)?;
    let mut found = Vec::new();
    for (index, (offset, _)) in text.char_indices().enumerate() {
        if text.split_at(offset).1.starts_with(part) {
            call.budget.elements(1)?;
            found.push(index);
        }
    }
    Ok(array_of(found))
}

/// A negative length takes the rest.
fn substring(call: &mut Call<'_>) -> Outcome {
    let start = usize::try_from(call.integer(1)?).or_undefined()?;
    let length = usize::try_from(call.integer(2)?).unwrap_or(usize::MAX);
    Ok(call.text(0)?.chars().skip(start).take(length).collect::<String>().into())
}

fn trim(call: &mut Call<'_>, trim: for<'t> fn(&'t str, &dyn Fn(char) -> bool) -> &'t str) -> Outcome {
    let mut cut: Vec<char> = call.text(1)?.chars().collect();
    cut.sort_unstable();
    Ok(trim(call.text(0)?, &|c| cut.binary_search(&c).is_ok()).into())
}

/// An empty delimiter splits into characters.
fn split<'a>(text: &'a str, delimiter: &'a str) -> impl Iterator<Item = &'a str> {
    text.split(delimiter).filter(move |part| !(part.is_empty() && delimiter.is_empty()))
}

/// The first `n` parts, or the last `-n`.
fn split_n(call: &mut Call<'_>) -> Outcome {
    let (text, delimiter, n) = (call.text(0)?, call.text(1)?, call.integer(2)?);
    let wanted = usize::try_from(n.unsigned_abs()).unwrap_or(usize::MAX);
    let skipped = if n < 0 { split(text, delimiter).count().saturating_sub(wanted) } else { 0 };
    call.budget.texts(split(text, delimiter).skip(skipped).take(wanted))
}

fn replace_n(call: &mut Call<'_>) -> Outcome {
    let pairs = values::entries(call.object(0)?).into_iter();
    let pairs = pairs.map(|(old, new)| Ok((values::text(old)?, values::text(new)?)));
    let (pairs, text) = (pairs.collect::<Outcome<Vec<_>>>()?, call.text(1)?);
    replace(call.budget, text, &pairs)
}

/// One pass, in which the first pair that matches at a position wins. An empty text matches once at every byte, even
/// inside a character.
fn replace(budget: &mut Budget, text: &str, pairs: &[(&str, &str)]) -> Outcome {
    if let [(old, new)] = pairs
        && !old.is_empty()
    {
        budget.bytes(text.len().saturating_add(text.matches(old).count().saturating_mul(new.len())))?;
        return Ok(text.replace(old, new).into());
    }
    budget.steps(text.len(), pairs.iter().map(|(old, _)| 1 + old.len() / 16).sum())?;
    budget.bytes(text.len())?;
    let (mut rest, mut out, mut after_empty) = (text.as_bytes(), Vec::new(), false);
    loop {
        let applies = |old: &str| rest.starts_with(old.as_bytes()) && !(after_empty && old.is_empty());
        if let Some((old, new)) = pairs.iter().find(|(old, _)| applies(old)) {
            budget.bytes(new.len())?;
            out.extend_from_slice(new.as_bytes());
            (rest, after_empty) = (rest.split_at(old.len()).1, old.is_empty());
        } else if let Some((byte, after)) = rest.split_first() {
            out.push(*byte);
            (rest, after_empty) = (after, false);
        } else {
            return values::utf8(out).map(Value::from);
        }
    }
}

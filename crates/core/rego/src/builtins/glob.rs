//! Globs as OPA matches them: `*` and `?` stop at delimiters, `**` does not, `[a-c]` and `[!abc]` match one character,
//! and `{a,b}` one of several globs.
//!
//! Matching follows all positions in the text at once, so it takes no longer than pattern times text, and there is
//! nothing to compile or to keep.

use std::iter::Peekable;
use std::str::Chars;

use regorus::Value;

use super::budget::deeper;
use super::types::{ARRAY, NULL, STRING};
use super::{Builtin, Call, OrUndefined, Outcome, builtin, require, values};

pub(super) const BUILTINS: &[Builtin] = &[
    builtin("glob.match", &[STRING, NULL.or(ARRAY.of(STRING)), STRING], is_match),
    builtin("glob.quote_meta", &[STRING], quote_meta),
];

enum Part {
    Character(char),
    /// `?`
    One,
    /// `*`
    Segment,
    /// `**`
    Anything,
    Class {
        negated: bool,
        ranges: Vec<(char, char)>,
    },
    Alternatives(Vec<Vec<Part>>),
}

type Pattern<'a> = Peekable<Chars<'a>>;

fn quote_meta(call: &mut Call<'_>) -> Outcome {
    let quoted =
        call.text(0)?.chars().flat_map(|c| r"*?\[]{}".contains(c).then_some('\\').into_iter().chain([c]));
    call.budget.text(quoted.collect())
}

/// Null means no delimiters, and an empty array means the dot.
fn is_match(call: &mut Call<'_>) -> Outcome {
    let (pattern, text) = (call.text(0)?, call.text(2)?);
    let delimiters = match call.array(1) {
        Ok([]) => vec!['.'],
        Ok(listed) => {
            listed.iter().map(|item| values::text(item)?.parse().or_undefined()).collect::<Outcome<_>>()?
        }
        Err(_) => require(*call.value(1)? == Value::Null).map(|()| Vec::new())?,
    };
    call.budget.steps(pattern.len() + delimiters.len(), text.len() + 1)?;
    let parts = sequence(&mut pattern.chars().peekable(), 0)?;
    let text: Vec<(char, bool)> = text.chars().map(|c| (c, delimiters.contains(&c))).collect();
    Ok((advance(&parts, &text, vec![0]).last() == Some(&text.len())).into())
}

/// The positions at which `parts` can end if they start at one of `positions`. Both ascend. The text says of each
/// character whether it is a delimiter.
fn advance(parts: &[Part], text: &[(char, bool)], mut positions: Vec<usize>) -> Vec<usize> {
    let step = |positions: &mut Vec<usize>, fits: &dyn Fn(char, bool) -> bool| {
        positions.retain_mut(|position| {
            *position += 1;
            text.get(*position - 1).is_some_and(|(c, delimits)| fits(*c, *delimits))
        });
    };
    for part in parts {
        let Some(first) = positions.first().copied() else { break };
        match part {
            Part::Character(wanted) => step(&mut positions, &|c, _| c == *wanted),
            Part::One => step(&mut positions, &|_, delimits| !delimits),
            Part::Class { negated, ranges } => {
                step(&mut positions, &|c, _| {
                    ranges.iter().any(|(low, high)| (*low..=*high).contains(&c)) != *negated
                });
            }
            Part::Anything => positions = (first..=text.len()).collect(),
            Part::Segment => {
                for start in std::mem::take(&mut positions) {
                    if positions.last().is_none_or(|last| *last < start) {
                        let run = text.iter().skip(start).take_while(|(_, delimits)| !delimits).count();
                        positions.extend(start..=start + run);
                    }
                }
            }
            Part::Alternatives(globs) => {
                let starts = std::mem::take(&mut positions);
                for glob in globs {
                    positions.extend(advance(glob, text, starts.clone()));
                    positions.sort();
                    positions.dedup();
                }
            }
        }
    }
    positions
}

/// Inside braces, stops before `,` and `}`.
fn sequence(pattern: &mut Pattern<'_>, depth: usize) -> Outcome<Vec<Part>> {
    let mut parts = Vec::new();
    while let Some(c) = pattern.next_if(|c| depth == 0 || !matches!(c, ',' | '}')) {
        parts.push(match c {
            '?' => Part::One,
            '*' if pattern.next_if_eq(&'*').is_some() => Part::Anything,
            '*' => Part::Segment,
            '[' => class(pattern)?,
            '{' => {
                let mut globs = vec![sequence(pattern, deeper(depth)?)?];
                while pattern.next().or_undefined()? == ',' {
                    globs.push(sequence(pattern, depth + 1)?);
                }
                Part::Alternatives(globs)
            }
            '\\' => Part::Character(pattern.next().or_undefined()?),
            c => Part::Character(c),
        });
    }
    Ok(parts)
}

/// Either one range or a list of characters, never both.
fn class(pattern: &mut Pattern<'_>) -> Outcome<Part> {
    let negated = pattern.next_if_eq(&'!').is_some();
    let mut ranges = Vec::new();
    if pattern.clone().nth(1) == Some('-') {
        let (low, high) = (pattern.next().or_undefined()?, pattern.nth(1).or_undefined()?);
        require(low <= high)?;
        ranges.push((low, high));
    } else {
        while let Some(c) = pattern.next_if(|c| *c != ']') {
            let c = if c == '\\' { pattern.next().or_undefined()? } else { c };
            ranges.push((c, c));
        }
    }
    require(pattern.next() == Some(']') && !ranges.is_empty())?;
    Ok(Part::Class { negated, ranges })
}

//! `regex.globs_match`: whether two simple expressions have a text in common.
//!
//! OPA's search is not complete: it misses some common texts, such as the `a` of `a` and `ab*`. A policy must decide
//! as it does there, so this searches the same way.

use std::iter::Peekable;
use std::str::Chars;

use regex_syntax::hir::{ClassUnicode, ClassUnicodeRange};

use crate::builtins::budget::deeper;
use crate::builtins::{Budget, Call, OrUndefined, Outcome, Stop, require};

#[derive(PartialEq)]
enum Atom {
    Character(char),
    Any,
    Class(ClassUnicode),
}

struct Token {
    atom: Atom,
    /// `+` or `*`.
    repeat: Option<char>,
}

pub(super) fn globs_match(call: &mut Call<'_>) -> Outcome {
    let (left, right) = (tokens(call.text(0)?)?, tokens(call.text(1)?)?);
    let plain = |(left, right): &(&Token, &Token)| left.repeat.is_none() && right.repeat.is_none();
    // Equal ends are cut off, but for one token on each side.
    let head: Vec<_> = left.iter().zip(&right).take_while(plain).collect();
    let start = head.len().saturating_sub(1);
    let (left, right) = (left.split_at(start).1, right.split_at(start).1);
    let tail: Vec<_> = left.iter().rev().zip(right.iter().rev()).take_while(plain).collect();
    if !head.iter().chain(&tail).all(|(left, right)| left.meets(right)) {
        return Ok(false.into());
    }
    let cut = tail.len().saturating_sub(1);
    overlap(call.budget, left.split_at(left.len() - cut).0, right.split_at(right.len() - cut).0, 0)
        .map(Into::into)
}

fn overlap(budget: &mut Budget, mut left: &[Token], mut right: &[Token], depth: usize) -> Outcome<bool> {
    while let (Some((first, left_rest)), Some((second, right_rest))) =
        (left.split_first(), right.split_first())
    {
        budget.visit()?;
        match (first.repeat, second.repeat) {
            (Some(_), _) => return repetition(budget, (first, left_rest), right, deeper(depth)?),
            (None, Some(_)) => return repetition(budget, (second, right_rest), left, deeper(depth)?),
            (None, None) if first.meets(second) => (left, right) = (left_rest, right_rest),
            (None, None) => return Ok(false),
        }
    }
    Ok(left.is_empty() && right.is_empty())
}

/// One side begins with the repeated `token`, and goes on with `after`.
fn repetition(
    budget: &mut Budget,
    (token, after): (&Token, &[Token]),
    other: &[Token],
    depth: usize,
) -> Outcome<bool> {
    let (mut rest, once) = (other, token.repeat == Some('+'));
    if once {
        let Some((_, others)) = other.split_first().filter(|(first, _)| token.meets(first)) else {
            return Ok(false);
        };
        rest = others;
    }
    let found = loop {
        budget.visit()?;
        let Some((first, others)) = rest.split_first() else { break after.is_empty() };
        if after.first().is_some_and(|next| next.meets(first)) && overlap(budget, after, rest, depth)? {
            break true;
        }
        if !token.meets(first) {
            break false;
        }
        rest = others;
    };
    Ok(found
        || (once
            && other.first().is_some_and(|first| first.repeat.is_some())
            && overlap(budget, after, other, depth)?))
}

impl Token {
    fn meets(&self, other: &Self) -> bool {
        let shared = |class: &ClassUnicode, low, high| {
            class.iter().any(|range| range.start() <= high && low <= range.end())
        };
        match (&self.atom, &other.atom) {
            (Atom::Any, _) | (_, Atom::Any) => true,
            (Atom::Character(left), Atom::Character(right)) => left == right,
            (Atom::Character(c), Atom::Class(class)) | (Atom::Class(class), Atom::Character(c)) => {
                shared(class, *c, *c)
            }
            (Atom::Class(left), Atom::Class(right)) => {
                let mut both = left.clone();
                both.intersect(right);
                !both.ranges().is_empty()
            }
        }
    }
}

/// Two repetitions of the same atom become one.
fn tokens(pattern: &str) -> Outcome<Vec<Token>> {
    let (mut pattern, mut tokens) = (pattern.chars().peekable(), Vec::<Token>::new());
    while let Some(c) = pattern.next() {
        let atom = match c {
            '\\' => Atom::Character(pattern.next().or_undefined()?),
            '.' => Atom::Any,
            '[' => class(&mut pattern)?,
            ']' | '+' | '*' => return Err(Stop::Undefined),
            c => Atom::Character(c),
        };
        let repeat = pattern.next_if(|c| matches!(c, '+' | '*'));
        match tokens.last_mut() {
            Some(last) if last.atom == atom && last.repeat.is_some() && repeat.is_some() => {
                last.repeat = last.repeat.max(repeat)
            }
            Some(_) | None => tokens.push(Token { atom, repeat }),
        }
    }
    Ok(tokens)
}

fn class(pattern: &mut Peekable<Chars<'_>>) -> Outcome<Atom> {
    let (mut ranges, mut previous) = (Vec::new(), None);
    loop {
        let (c, ends_range) = match pattern.next().or_undefined()? {
            ']' => return Ok(Atom::Class(ClassUnicode::new(ranges))),
            '-' => (pattern.next_if(|c| !matches!(c, ']' | '-')).or_undefined()?, true),
            c => (c, false),
        };
        let c = if c == '\\' { pattern.next().or_undefined()? } else { c };
        let low = if ends_range { previous.or_undefined()? } else { c };
        require(low <= c)?;
        ranges.push(ClassUnicodeRange::new(low, c));
        previous = (!ends_range).then_some(c);
    }
}

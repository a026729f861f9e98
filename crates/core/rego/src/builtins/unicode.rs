//! Unicode as OPA knows it: classes of characters, and case mappings of one character to one.

use std::sync::LazyLock;

use regex_syntax::hir::{Class, ClassUnicode, ClassUnicodeRange, HirKind};

static PRINTABLE: LazyLock<ClassUnicode> =
    LazyLock::new(|| class(r"[\pL\pM\pN\pP\pS ]").unwrap_or_else(ClassUnicode::empty));
static LETTERS: LazyLock<ClassUnicode> = LazyLock::new(|| class(r"\pL").unwrap_or_else(ClassUnicode::empty));
static DIGITS: LazyLock<ClassUnicode> =
    LazyLock::new(|| class(r"\p{Nd}").unwrap_or_else(ClassUnicode::empty));

/// A class in the syntax of `regex_syntax`.
pub(super) fn class(expression: &str) -> Option<ClassUnicode> {
    let kind = regex_syntax::parse(expression).ok()?.into_kind();
    if let HirKind::Literal(literal) = &kind {
        return Some(of(std::str::from_utf8(&literal.0).ok()?.chars()));
    }
    if let HirKind::Class(Class::Unicode(class)) = kind { Some(class) } else { None }
}

pub(super) fn of(characters: impl IntoIterator<Item = char>) -> ClassUnicode {
    ClassUnicode::new(characters.into_iter().map(|c| ClassUnicodeRange::new(c, c)))
}

fn has(class: &ClassUnicode, c: char) -> bool {
    let ranges = class.ranges();
    ranges.get(ranges.partition_point(|range| range.end() < c)).is_some_and(|range| range.start() <= c)
}

pub(super) fn is_printable(c: char) -> bool {
    if c.is_ascii() { !c.is_ascii_control() } else { has(&PRINTABLE, c) }
}

pub(super) fn is_letter(c: char) -> bool {
    if c.is_ascii() { c.is_ascii_alphabetic() } else { has(&LETTERS, c) }
}

pub(super) fn is_digit(c: char) -> bool {
    if c.is_ascii() { c.is_ascii_digit() } else { has(&DIGITS, c) }
}

pub(super) fn lower(c: char) -> char {
    if c == 'İ' { 'i' } else { mapped(c, c.to_lowercase()) }
}

pub(super) fn upper(c: char) -> char {
    // Greek letters with a iota below: Rust knows only their mapping to two letters.
    let distance = match u32::from(c) {
        0x1f80..=0x1f87 | 0x1f90..=0x1f97 | 0x1fa0..=0x1fa7 => 8,
        0x1fb3 | 0x1fc3 | 0x1ff3 => 9,
        _ => return mapped(c, c.to_uppercase()),
    };
    char::from_u32(u32::from(c) + distance).unwrap_or(c)
}

fn mapped(c: char, mut mapping: impl Iterator<Item = char>) -> char {
    match (mapping.next(), mapping.next()) {
        (Some(other), None) => other,
        _ => c,
    }
}

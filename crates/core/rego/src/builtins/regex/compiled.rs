//! Compiled expressions, kept per engine and used by one thread at a time.
//!
//! A class such as `\pL` or `[^/]` compiles to a large automaton over UTF-8, and a repetition multiplies it. So an
//! expression is compiled for the characters that it will meet: ASCII, nearly always.

use std::collections::HashMap;
use std::ops::Range;

use regex_automata::Input;
use regex_automata::meta::{Cache, Regex};
use regex_automata::util::captures::Captures;
use regex_syntax::hir::{ClassUnicode, ClassUnicodeRange};

use super::syntax::{self, Parsed};
use crate::builtins::{Budget, Outcome, Stop, unicode};

/// Maximum number of expressions that an engine keeps. A router has a handful.
const KEPT_MAX: usize = 128;

/// Maximum size of the compiled expressions that an engine keeps, each times the number of its groups, in bytes.
const KEPT_BYTES_MAX: usize = 8 * 1024 * 1024;

/// Maximum size of an expression that is compiled for all characters, in bytes. It takes about 10 ms to compile.
const GENERAL_BYTES_MAX: usize = 512 * 1024;

/// Maximum size of an expression that is compiled for ASCII, or for the characters of one text, in bytes.
const SPECIAL_BYTES_MAX: usize = 2 * 1024 * 1024;

/// Maximum memory of the states that one expression builds while it runs, in bytes.
const STATES_BYTES_MAX: usize = 128 * 1024;

/// Maximum size of an expression times the number of its groups, in bytes. A search may keep every group for every state.
const GROUPED_BYTES_MAX: usize = 16 * 1024 * 1024;

const TOO_LARGE: Stop = Stop::Exceeded("a regular expression that is too large, or has too many groups");

/// Expressions by their text, or why they cannot be used.
#[derive(Default)]
pub(crate) struct Patterns {
    for_ascii: HashMap<String, Outcome<Compiled>>,
    for_all: HashMap<String, Outcome<Compiled>>,
    bytes: usize,
}

pub(super) struct Compiled {
    regex: Regex,
    cache: Cache,
    captures: Captures,
    /// The names of the groups from 1 on, or empty texts.
    names: Vec<String>,
    positions: usize,
}

pub(super) struct Match<'a> {
    pub(super) range: Range<usize>,
    text: &'a str,
    captures: &'a Captures,
    names: &'a [String],
}

// === impl Patterns ===

impl Patterns {
    /// Runs `search` with `pattern` compiled for `text`.
    pub(super) fn with<T>(
        &mut self,
        budget: &mut Budget,
        pattern: &str,
        text: &str,
        search: impl FnOnce(&mut Compiled, &mut Budget) -> Outcome<T>,
    ) -> Outcome<T> {
        let ascii = text.is_ascii();
        let mut special;
        let compiled = match self.get(pattern, ascii) {
            Err(TOO_LARGE) if !ascii => {
                budget.steps(1, GENERAL_BYTES_MAX)?;
                special = Compiled::new(pattern, &unicode::of(text.chars()), SPECIAL_BYTES_MAX)?;
                &mut special
            }
            kept => kept?,
        };
        budget.steps(compiled.positions, text.len())?;
        search(compiled, budget)
    }

    fn get(&mut self, pattern: &str, ascii: bool) -> Outcome<&mut Compiled> {
        if !self.table(ascii).contains_key(pattern) {
            let (last, bytes_max) =
                if ascii { ('\x7f', SPECIAL_BYTES_MAX) } else { (char::MAX, GENERAL_BYTES_MAX) };
            let compiled =
                Compiled::new(pattern, &ClassUnicode::new([ClassUnicodeRange::new('\0', last)]), bytes_max);
            if self.count() >= KEPT_MAX || self.bytes > KEPT_BYTES_MAX {
                *self = Self::default();
            }
            self.bytes += pattern.len()
                + compiled
                    .as_ref()
                    .map_or(0, |compiled| compiled.regex.memory_usage() * (compiled.names.len() + 1));
            self.table(ascii).insert(pattern.to_owned(), compiled);
        }
        self.table(ascii).get_mut(pattern).ok_or(TOO_LARGE)?.as_mut().map_err(|stop| *stop)
    }

    fn table(&mut self, ascii: bool) -> &mut HashMap<String, Outcome<Compiled>> {
        if ascii { &mut self.for_ascii } else { &mut self.for_all }
    }

    pub(crate) fn count(&self) -> usize {
        self.for_ascii.len() + self.for_all.len()
    }
}

// === impl Compiled ===

impl Compiled {
    fn new(pattern: &str, alphabet: &ClassUnicode, bytes_max: usize) -> Outcome<Self> {
        let Parsed { hir, names, positions } = syntax::parse(pattern, alphabet)?;
        let bytes_max = bytes_max.min(GROUPED_BYTES_MAX / (names.len() + 1));
        let config = Regex::config().nfa_size_limit(Some(bytes_max)).hybrid_cache_capacity(STATES_BYTES_MAX);
        let regex = Regex::builder().configure(config).build_from_hir(&hir).map_err(|_| TOO_LARGE)?;
        Ok(Self { cache: regex.create_cache(), captures: regex.create_captures(), regex, names, positions })
    }

    pub(super) fn is_match(&mut self, text: &str) -> bool {
        // Stopping at the earliest match would miss one that surrounds an empty match inside a character.
        self.regex.search_half_with(&mut self.cache, &Input::new(text).earliest(text.is_ascii())).is_some()
    }

    /// Visits at most `most` matches. An empty match directly after another match does not count.
    pub(super) fn each(
        &mut self,
        text: &str,
        mut most: usize,
        visit: &mut dyn FnMut(&Match<'_>) -> Outcome<()>,
    ) -> Outcome<()> {
        let (mut start, mut last_end) = (0, None);
        while most > 0 && start <= text.len() {
            self.regex.search_captures_with(
                &mut self.cache,
                &Input::new(text).range(start..),
                &mut self.captures,
            );
            let Some(range) = self.captures.get_match().map(|found| found.range()) else { break };
            let repeated = range.is_empty() && last_end == Some(range.end);
            let next = text.get(range.end..).and_then(|rest| rest.chars().next()).map_or(1, char::len_utf8);
            (start, last_end) = (range.end + if range.is_empty() { next } else { 0 }, Some(range.end));
            if !repeated {
                visit(&Match { range, text, captures: &self.captures, names: &self.names })?;
                most -= 1;
            }
        }
        Ok(())
    }
}

// === impl Match ===

impl<'a> Match<'a> {
    pub(super) fn group(&self, number: usize) -> Option<&'a str> {
        let span = self.captures.get_group(number.min(self.names.len() + 1))?;
        self.text.get(span.range())
    }

    /// A group that did not take part in the match is empty.
    pub(super) fn groups(&self) -> impl Iterator<Item = &'a str> {
        (0..=self.names.len()).map(|number| self.group(number).unwrap_or_default())
    }

    /// Several groups may have the same name.
    pub(super) fn named(&self, name: &str) -> Option<&'a str> {
        self.names
            .iter()
            .zip(1..)
            .filter(|(known, _)| *known == name)
            .find_map(|(_, number)| self.group(number))
    }
}

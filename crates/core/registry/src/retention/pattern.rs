//! The patterns of rules: regular expressions, which people easily mistake for globs.

use regex::Regex;
use regex_automata::Anchored;
use regex_automata::hybrid::dfa::DFA;
use regex_automata::util::start;
use serde::de::Error as _;
use serde::{Deserialize, Deserializer};

/// Characters that only someone who means a regular expression writes.
const REGEX_ONLY: [char; 7] = ['\\', '+', '(', '|', '^', '$', '{'];

/// A regular expression, with what its author may have meant instead.
pub(super) struct Pattern<'r> {
    regex: &'r Regex,
    /// The pattern read as a glob, if that is a plausible reading and another one.
    glob: Option<Regex>,
    /// Whether it repeats a single character, as `v*` does, which nobody means.
    pub(super) is_glob: bool,
}

// === impl Pattern ===

impl<'r> Pattern<'r> {
    pub(super) fn of(regex: &'r Regex) -> Self {
        let (translated, is_glob) = translate(text(regex));
        let glob = (translated != text(regex)).then(|| anchored(&translated).ok()).flatten();
        Self { regex, glob, is_glob }
    }

    /// Whether either reading matches.
    pub(super) fn may_match(&self, name: &str) -> bool {
        self.regex.is_match(name) || self.glob.as_ref().map_or(self.is_glob, |glob| glob.is_match(name))
    }

    /// The pattern as it was configured.
    pub(super) fn text(&self) -> &'r str {
        text(self.regex)
    }

    /// Whether a name in the pattern begins with this word, unlike in `build-artifacts` or `team/artifacts`.
    pub(super) fn has_word(&self, word: &str) -> bool {
        let is_of_name =
            |character: char| character.is_alphanumeric() || matches!(character, '-' | '_' | '/');
        self.text().split(|character| !is_of_name(character)).any(|name| name.split('/').next() == Some(word))
    }

    /// False only if no name with this beginning matches.
    pub(super) fn may_begin_with(&self, beginning: &str) -> bool {
        is_ruled_out(self.regex, beginning) != Some(true)
    }

    /// What is wrong with the pattern, and what to write instead.
    pub(super) fn objection(&self) -> Option<String> {
        let text = text(self.regex);
        let (meant, _) = translate(text);
        if self.is_glob {
            return Some(format!(
                "`{text}` looks like a glob, but patterns are regular expressions, so its rule deletes nothing; \
                 write `{meant}`"
            ));
        }
        self.glob.is_some().then(|| {
            format!(
                "`{text}` may be a glob or a regular expression, so its rule deletes only what both would; write \
                 `({meant})` for the glob or `({text})` for the regular expression"
            )
        })
    }
}

/// Whether the expression's automaton has failed after this beginning of a text. None if it has no automaton.
fn is_ruled_out(regex: &Regex, beginning: &str) -> Option<bool> {
    let automaton = DFA::new(regex.as_str()).ok()?;
    let mut cache = automaton.create_cache();
    let mut state = automaton.start_state(&mut cache, &start::Config::new().anchored(Anchored::Yes)).ok()?;
    for byte in beginning.bytes() {
        state = automaton.next_state(&mut cache, state, byte).ok()?;
    }
    Some(state.is_dead())
}

/// Writes the wildcards of a glob as a regular expression, and returns whether `text` can only be meant as a glob.
fn translate(text: &str) -> (String, bool) {
    let is_plain = !text.contains(REGEX_ONLY);
    let (mut translated, mut is_glob) = (String::new(), false);
    let (mut after_literal, mut in_class, mut previous) = (true, false, ' ');
    let mut characters = text.chars().peekable();
    while let Some(character) = characters.next() {
        let mut is_literal = false;
        match character {
            '\\' => {
                let escaped = characters.next();
                is_literal = escaped.is_some_and(|escaped| !escaped.is_alphanumeric());
                translated.extend([character].into_iter().chain(escaped));
            }
            '!' if previous == '[' && is_plain => translated.push('^'),
            '*' if !in_class && (after_literal || (is_plain && matches!(previous, ']' | '?'))) => {
                is_glob |= after_literal;
                if characters.next_if_eq(&'*').is_some() {
                    characters.next_if_eq(&'/'); // `a/**/b` matches `a/b`
                }
                translated.push_str(".*");
            }
            '?' if !in_class && is_plain => translated.push('.'),
            _ => {
                in_class = character == '[' || (in_class && character != ']');
                is_literal = character.is_alphanumeric() || matches!(character, '-' | '_' | '/');
                translated.push(character);
            }
        }
        (after_literal, previous) = (is_literal, character);
    }
    (translated, is_glob)
}

fn anchored(text: &str) -> Result<Regex, regex::Error> {
    Regex::new(&format!("^(?:{text})$"))
}

/// The pattern as it was configured.
fn text(regex: &Regex) -> &str {
    let whole = regex.as_str();
    whole.strip_prefix("^(?:").and_then(|text| text.strip_suffix(")$")).unwrap_or(whole)
}

fn parse(text: &str) -> Result<Regex, String> {
    anchored(text).map_err(|error| match translate(text) {
        (meant, true) if anchored(&meant).is_ok() => {
            format!("`{text}` is a glob, but patterns are regular expressions; write `{meant}`")
        }
        _ => error.to_string(),
    })
}

pub(super) fn whole<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Regex, D::Error> {
    parse(&String::deserialize(deserializer)?).map_err(D::Error::custom)
}

pub(super) fn each_whole<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<Regex>, D::Error> {
    Vec::<String>::deserialize(deserializer)?
        .iter()
        .map(|text| parse(text).map_err(D::Error::custom))
        .collect()
}

//! Credentials by host, in the netrc format of curl and ftp. Pure.
//!
//! Up to 0.4.0, `repositories PATTERN,PATTERN` bound an entry to repositories. Only an upgrade uses such an entry.

use std::fmt;
use std::iter::Peekable;

use crate::binding::{Binding, InvalidBinding, KEYWORD};

/// The words that every reader of the file knows.
const STANDARD: [&str; 6] = ["machine", "default", "login", "password", "account", "macdef"];

/// A word that lacks no more letters of the keyword than this, and has no more others, is taken for a slip.
const SLIPS_MAX: usize = 3;

/// A user and a password. Never printed.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Login {
    pub user: String,
    pub password: String,
}

/// The entries of a file.
#[derive(Debug, Default)]
pub(crate) struct Netrc(pub(crate) Vec<Entry>);

#[derive(Debug, Default)]
pub(crate) struct Entry {
    /// That of `default` has none.
    pub(crate) host: Option<String>,
    line: usize,
    pub(crate) login: Login,
    binding: Option<Binding>,
    /// Whether its binding cannot be understood. Nobody may use the login then.
    has_mistake: bool,
    /// As in curl, an unbound entry may have words without a meaning.
    has_unknown_word: bool,
}

struct Word {
    text: String,
    line: usize,
    /// The first word after an empty line, which ends a macro.
    follows_gap: bool,
}

// === impl Netrc ===

impl Netrc {
    pub(crate) fn parse(text: &str) -> Self {
        // The first entry only collects what stands before those of the file.
        let mut entries = Vec::new();
        let mut entry = Entry::default();
        let mut words = words(text).into_iter().peekable();
        let mut is_in_macro = false;
        while let Some(word) = words.next() {
            is_in_macro &= !word.follows_gap;
            let mut value = || words.next().map(|word| word.text).unwrap_or_default();
            match word.text.as_str() {
                kind @ ("machine" | "default") => {
                    let host = (kind == "machine").then(&mut value);
                    let next = Entry { host, line: word.line, ..Entry::default() };
                    entries.push(std::mem::replace(&mut entry, next));
                    is_in_macro = false;
                }
                "login" => entry.login.user = value(),
                "password" => entry.login.password = value(),
                "account" => drop(value()),
                "macdef" => is_in_macro = true,
                _ if is_in_macro => {}
                KEYWORD => entry.bind(&mut words),
                text if resembles_binding(text) => entry.has_mistake = true,
                _ => entry.has_unknown_word = true,
            }
        }
        entries.push(entry);
        let mut entries = entries.into_iter().map(Entry::checked);
        let preamble = entries.next().filter(|preamble| !preamble.is_unbound());
        let mut entries: Vec<_> = entries.collect();
        if let Some(first) = preamble.and(entries.first_mut()) {
            first.has_mistake = true;
        }
        Self(entries)
    }

    /// The host's entry comes before that of `default`.
    pub(crate) fn unbound(&self, host: &str, has_default: bool) -> Option<&Login> {
        let find = |host| self.0.iter().find(|entry| entry.is_for(host) && entry.is_unbound());
        let entry = find(Some(host)).or_else(|| if has_default { find(None) } else { None });
        entry.map(|entry| &entry.login)
    }

    pub(crate) fn has(&self, host: &str) -> bool {
        self.0.iter().any(|entry| entry.is_for(Some(host)) || entry.is_for(None))
    }
}

// === impl Entry ===

impl Entry {
    fn bind(&mut self, words: &mut Peekable<impl Iterator<Item = Word>>) {
        let patterns = words.next_if(|word| !STANDARD.contains(&word.text.as_str()));
        match (patterns.map(|patterns| Binding::of(patterns.text.split(','))), &mut self.binding) {
            (Some(Ok(more)), Some(binding)) => binding.extend(&more),
            (Some(Ok(first)), binding @ None) => *binding = Some(first),
            (Some(Err(InvalidBinding)) | None, _) => self.has_mistake = true,
        }
    }

    fn checked(self) -> Self {
        Self { has_mistake: self.has_mistake || (self.has_unknown_word && self.binding.is_some()), ..self }
    }

    pub(crate) fn is_for(&self, host: Option<&str>) -> bool {
        match (&self.host, host) {
            (Some(own), Some(host)) => {
                own.trim_matches(['[', ']']).eq_ignore_ascii_case(host.trim_matches(['[', ']']))
            }
            (None, None) => true,
            (Some(_), None) | (None, Some(_)) => false,
        }
    }

    pub(crate) fn is_unbound(&self) -> bool {
        self.binding.is_none() && !self.has_mistake
    }

    pub(crate) fn binding(&self) -> Option<&Binding> {
        if self.has_mistake { None } else { self.binding.as_ref() }
    }

    pub(crate) fn name(&self) -> String {
        // Someone may have written a URL with its password in place of the host.
        match self.host.as_ref().and_then(|host| host.rsplit('@').next()) {
            Some(host) => format!("the login for {host} (line {})", self.line),
            None => format!("the default login, for every host (line {})", self.line),
        }
    }
}

/// Whether an unknown word is probably the keyword with a slip, or a pattern that has lost it.
fn resembles_binding(word: &str) -> bool {
    let word = word.to_ascii_lowercase();
    let mut lacking: Vec<char> = KEYWORD.chars().collect();
    let is_extra = |letter: &char| {
        let place = lacking.iter().position(|wanted| wanted == letter);
        place.map(|place| lacking.swap_remove(place)).is_none()
    };
    let extra = word.chars().filter(is_extra).count();
    (extra <= SLIPS_MAX && lacking.len() <= SLIPS_MAX)
        || word.starts_with("repo")
        || word.starts_with("project")
        || word.contains("artifacts/")
        || word.contains("/*")
        || word.ends_with("**")
}

fn words(text: &str) -> Vec<Word> {
    let mut words = Vec::new();
    let mut follows_gap = false;
    for (line, content) in (1..).zip(text.lines()) {
        follows_gap |= content.trim().is_empty();
        for text in split(content) {
            words.push(Word { text, line, follows_gap: std::mem::take(&mut follows_gap) });
        }
    }
    words
}

/// A word in double quotes may have spaces, and a backslash in it escapes the next character.
fn split(line: &str) -> Vec<String> {
    let (mut words, mut letters) = (Vec::<String>::new(), line.chars());
    while let Some(first) = letters.find(|letter| !letter.is_whitespace()) {
        if first == '#' && words.last().is_none_or(|last| last != "password") {
            break;
        }
        let mut word = String::new();
        if first == '"' {
            while let Some(letter) = letters.next().filter(|letter| *letter != '"') {
                word.extend(if letter == '\\' { letters.next() } else { Some(letter) });
            }
        } else {
            word.push(first);
            word.extend(letters.by_ref().take_while(|letter| !letter.is_whitespace()));
        }
        words.push(word);
    }
    words
}

impl fmt::Debug for Login {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Login(..)")
    }
}

#[cfg(test)]
mod tests;

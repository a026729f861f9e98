//! Credentials by host, in the netrc format of curl and ftp, and the repositories that may use them. Pure.
//!
//! `repositories PATTERN,PATTERN` binds an entry. curl and 0.1.0 skip both words, as they skip all unknown ones.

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
pub(crate) struct Netrc(Vec<Entry>);

#[derive(Debug, Default)]
struct Entry {
    /// That of `default` has none.
    host: Option<String>,
    line: usize,
    login: Login,
    binding: Option<Binding>,
    /// With one, nobody may use the login.
    mistake: Option<Mistake>,
    /// The line of a word without a meaning. Unbound entries may have such words, because 0.1.0 skipped them.
    unknown: Option<usize>,
}

/// Why a binding cannot be understood. It quotes no word, since any may be a part of a password.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Mistake {
    #[error("line {0}: {rule}, joined by commas without spaces", rule = InvalidBinding)]
    Patterns(usize),
    #[error("line {0} has a word that looks like a binding; write `{KEYWORD} PATTERN,PATTERN`")]
    Misspelt(usize),
    #[error("line {0} has an unknown word; patterns are joined by commas without spaces")]
    Unknown(usize),
    #[error("a binding stands before this entry; put it after `machine HOST` or `default`")]
    Misplaced,
}

/// What a file has for one request.
#[derive(Debug, Default)]
pub(crate) struct Choice<'a> {
    pub(crate) login: Option<&'a Login>,
    pub(crate) withheld: Option<Withheld>,
}

/// Why a login for the host was not chosen.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Withheld {
    #[error("it is bound to other repositories")]
    Bound,
    #[error("it is bound to no repository; the operator can add this one to its `repositories`")]
    Unbound,
    #[error("its binding is invalid: {0}")]
    Invalid(Mistake),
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
                KEYWORD => entry.bind(word.line, &mut words),
                text if resembles_binding(text) => entry.mistake = Some(Mistake::Misspelt(word.line)),
                _ => entry.unknown = Some(word.line),
            }
        }
        entries.push(entry);
        let mut entries = entries.into_iter().map(Entry::checked);
        let preamble = entries.next().filter(|preamble| !preamble.is_unbound());
        let mut entries: Vec<_> = entries.collect();
        if let Some(first) = preamble.and(entries.first_mut()) {
            first.mistake = Some(Mistake::Misplaced);
        }
        Self(entries)
    }

    /// The host's entries come before those of `default`, and among each a bound one before an unbound one.
    pub(crate) fn choose(&self, host: &str, repository: Option<&str>, has_default: bool) -> Choice<'_> {
        let mut withheld = None;
        for wanted in [Some(host), None].into_iter().filter(|wanted| has_default || wanted.is_some()) {
            let entries = || self.0.iter().filter(|entry| entry.is_for(wanted));
            if let Some(own) = entries().find(|entry| entry.is_bound_to(repository)) {
                return Choice { login: Some(&own.login), withheld };
            }
            let invalid = entries().find_map(|entry| entry.mistake).map(Withheld::Invalid);
            let bound = entries().any(|entry| entry.binding.is_some()).then_some(Withheld::Bound);
            withheld = withheld.or(invalid).or(bound);
            if let Some(common) = entries().find(|entry| entry.is_unbound()) {
                return Choice { login: Some(&common.login), withheld };
            }
        }
        Choice { login: None, withheld }
    }

    /// Like [`choose`](Self::choose), without the entries that are bound to no repository.
    pub(crate) fn choose_bound(&self, host: &str, repository: Option<&str>, has_default: bool) -> Choice<'_> {
        let bound =
            |wanted| self.0.iter().find(|entry| entry.is_for(wanted) && entry.is_bound_to(repository));
        let own = bound(Some(host)).or_else(|| bound(None).filter(|_| has_default));
        let of_all = self.choose(host, repository, has_default);
        let unbound = (own.is_none() && of_all.login.is_some()).then_some(Withheld::Unbound);
        Choice { login: own.map(|entry| &entry.login), withheld: of_all.withheld.or(unbound) }
    }

    /// Names the entries that no repository may use, because they name none.
    pub(crate) fn unbound(&self) -> impl Iterator<Item = String> {
        self.0.iter().filter(|entry| entry.is_unbound()).map(Entry::name)
    }

    /// Names the entries that nobody may use, with the reason.
    pub(crate) fn invalid(&self) -> impl Iterator<Item = (String, Mistake)> {
        self.0.iter().filter_map(|entry| Some((entry.name(), entry.mistake?)))
    }
}

// === impl Entry ===

impl Entry {
    fn bind(&mut self, line: usize, words: &mut Peekable<impl Iterator<Item = Word>>) {
        let patterns = words.next_if(|word| !STANDARD.contains(&word.text.as_str()));
        match (patterns.map(|patterns| Binding::of(patterns.text.split(','))), &mut self.binding) {
            (Some(Ok(more)), Some(binding)) => binding.extend(&more),
            (Some(Ok(first)), binding @ None) => *binding = Some(first),
            (Some(Err(InvalidBinding)) | None, _) => self.mistake = Some(Mistake::Patterns(line)),
        }
    }

    fn checked(self) -> Self {
        let unknown = self.unknown.filter(|_| self.binding.is_some()).map(Mistake::Unknown);
        Self { mistake: self.mistake.or(unknown), ..self }
    }

    fn is_for(&self, host: Option<&str>) -> bool {
        match (&self.host, host) {
            (Some(own), Some(host)) => {
                own.trim_matches(['[', ']']).eq_ignore_ascii_case(host.trim_matches(['[', ']']))
            }
            (None, None) => true,
            (Some(_), None) | (None, Some(_)) => false,
        }
    }

    fn is_unbound(&self) -> bool {
        self.binding.is_none() && self.mistake.is_none()
    }

    fn is_bound_to(&self, repository: Option<&str>) -> bool {
        self.mistake.is_none() && self.binding.as_ref().is_some_and(|binding| binding.covers(repository))
    }

    fn name(&self) -> String {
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

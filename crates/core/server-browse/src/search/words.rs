//! What a user has typed, and how well a name matches it.

use percent_encoding::percent_decode_str;

use super::lines::Needle;
use crate::content::shown_name;

const BYTES_MAX: usize = 2_048;
const WORDS_MAX: usize = 16;

/// Fewer digits would match by chance among a million digests.
const DIGITS_MIN: usize = 6;
const ALGORITHMS: [&str; 2] = ["sha256", "sha512"];

/// Where a word is in a name, the best first. Each implies those after it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Rank {
    Whole,
    LastComponent,
    Component,
    Beginning,
    Anywhere,
}

pub(super) struct Word {
    pub(super) text: String,
    /// By rank.
    needles: [Needle; 5],
}

pub struct Query {
    /// Without a digest that is given with its algorithm.
    pub(super) words: Vec<Word>,
    pub(super) digest: Option<DigestPrefix>,
}

pub(super) struct DigestPrefix {
    /// Without one, the digits may as well be a part of a name.
    pub(super) algorithm: Option<&'static str>,
    pub(super) digits: String,
}

/// Separates words, and components like a slash.
fn is_separator(letter: char) -> bool {
    matches!(letter, ':' | '@' | '=') || letter.is_whitespace() || letter.is_control()
}

/// Appends letter by letter, since the lower case of a whole text depends on where a sigma is.
///
/// Formats store `typing_extensions` and `ruamel.yaml` with hyphens, and helm `1+b` as `1_b`. The dots of numbers stay.
fn fold(text: &str, folded: &mut String) {
    let mut letters = text.chars().peekable();
    while let Some(letter) = letters.next() {
        match letter {
            '_' | '+' => folded.push('-'),
            '.' if letters.peek().is_some_and(char::is_ascii_alphabetic) => folded.push('-'),
            'a'..='z' | '-'..='9' => folded.push(letter),
            _ if is_separator(letter) => folded.push('/'),
            _ => folded.extend(letter.to_lowercase()),
        }
    }
}

/// A name in the form in which it is searched, with marks for its two ends.
pub(super) fn line(name: &str) -> String {
    let mut line = String::with_capacity(name.len() + 4);
    line.push_str("\t/");
    fold(name.trim_start_matches('@'), &mut line);
    line.push_str("/\n");
    line
}

/// Of a plugin's URL only the end is kept, since its routes have words that no name has.
fn without_host(pasted: &str, own_host: Option<&str>) -> String {
    let url = pasted.split_once("://").map(|(_, rest)| rest);
    let Some((first, path)) = url.unwrap_or(pasted).split_once('/') else { return pasted.to_owned() };
    let has_port = first.rsplit_once(':').is_some_and(|(_, port)| port.parse::<u16>().is_ok());
    if url.is_some() && path.starts_with("artifacts/") {
        let last =
            path.split(['?', '#']).next().and_then(|path| path.trim_end_matches('/').rsplit('/').next());
        return percent_decode_str(last.unwrap_or(path)).decode_utf8_lossy().into_owned();
    }
    let is_host = url.is_some() || has_port || own_host.is_some_and(|own| own.eq_ignore_ascii_case(first));
    if is_host && !path.is_empty() { path } else { pasted }.to_owned()
}

fn is_digits(word: &str) -> bool {
    word.len() >= DIGITS_MIN && word.bytes().all(|byte| byte.is_ascii_hexdigit())
}

// === impl Rank ===

impl Rank {
    pub(super) const ALL: [Self; 5] =
        [Self::Whole, Self::LastComponent, Self::Component, Self::Beginning, Self::Anywhere];

    /// What a line of this rank has. The last word counts most: it is the tag or the version.
    pub(super) fn needles<'a>(self, words: &[&'a Word]) -> Vec<&'a Needle> {
        let of_others = if self <= Self::Component { Self::Component } else { Self::Anywhere };
        let rank = |position| if position + 1 == words.len() { self } else { of_others };
        words
            .iter()
            .enumerate()
            .filter_map(|(position, word)| word.needles.get(rank(position) as usize))
            .collect()
    }

    pub(super) fn of(line: &str, words: &[&Word]) -> Option<Self> {
        if !words.iter().all(|word| line.contains(&word.text)) {
            return None;
        }
        Self::ALL
            .into_iter()
            .find(|rank| rank.needles(words).iter().all(|needle| needle.is_in(line.as_bytes())))
    }
}

// === impl Word ===

impl Word {
    fn new(text: String) -> Self {
        let around = [("\t/", "/\n"), ("/", "/\n"), ("/", "/"), ("/", ""), ("", "")];
        Self { needles: around.map(|(before, after)| Needle::new(&format!("{before}{text}{after}"))), text }
    }
}

// === impl Query ===

impl Query {
    pub fn parse(typed: &str, own_host: Option<&str>) -> Result<Self, String> {
        if typed.len() > BYTES_MAX {
            return Err(format!("a search can have at most {BYTES_MAX} bytes"));
        }
        let mut words = Vec::new();
        let mut digest = None;
        for pasted in typed.split_whitespace() {
            let mut pasted = without_host(pasted, own_host).to_ascii_lowercase();
            for algorithm in ALGORITHMS {
                let Some((before, digits)) = pasted.rsplit_once(&format!("{algorithm}:")) else { continue };
                if !is_digits(digits) || digest.is_some() {
                    return Err(format!(
                        "give one digest, with at least {DIGITS_MIN} of its hexadecimal digits"
                    ));
                }
                digest = Some(DigestPrefix { algorithm: Some(algorithm), digits: digits.to_owned() });
                pasted = before.to_owned();
            }
            for word in shown_name(&pasted)
                .split(is_separator)
                .map(|word| word.trim_matches('/').trim_end_matches('.'))
            {
                let mut folded = String::new();
                fold(word, &mut folded);
                words.extend((!folded.is_empty()).then_some(folded));
            }
        }
        if words.len() > WORDS_MAX {
            return Err(format!("a search can have at most {WORDS_MAX} words"));
        }
        let bare = words.iter().filter(|word| is_digits(word)).max_by_key(|word| word.len());
        let digest = digest.or(bare.map(|digits| DigestPrefix { algorithm: None, digits: digits.clone() }));
        if words.is_empty() && digest.is_none() {
            return Err("give a word to search for".to_owned());
        }
        Ok(Self { words: words.into_iter().map(Word::new).collect(), digest })
    }

    /// The words that a name in this repository must have: those that the repository's lacks, or else the last one.
    pub(super) fn within(&self, repository: &str) -> Vec<&Word> {
        let lacking: Vec<_> = self.words.iter().filter(|word| !repository.contains(&word.text)).collect();
        if lacking.is_empty() { self.words.last().into_iter().collect() } else { lacking }
    }

    /// Without such a word, versions would only repeat their packages.
    pub(super) fn names_version(&self) -> bool {
        let is_version =
            |text: &str| text.trim_start_matches('v').starts_with(|first: char| first.is_ascii_digit());
        self.words.iter().any(|word| is_version(&word.text))
    }
}

// === impl DigestPrefix ===

impl DigestPrefix {
    pub(super) fn with_algorithms(&self) -> Vec<String> {
        let algorithms =
            ALGORITHMS.into_iter().filter(|known| self.algorithm.is_none_or(|given| given == *known));
        algorithms.map(|algorithm| format!("{algorithm}:{}", self.digits)).collect()
    }
}

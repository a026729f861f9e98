//! How lists are filtered and sorted. Pure.

use std::cmp::Reverse;

use serde::Deserialize;
use time::OffsetDateTime;

/// The entries of a page.
pub(super) const PAGE: usize = 50;

/// With [`Paging::after`], the tags or repositories of a page. Each of them takes further queries.
pub(super) const DESCRIBED_PAGE: usize = 200;

/// With [`Paging::after`], the other entries of a page. Each page reads all files again.
pub(super) const LONG_PAGE: usize = 10_000;

#[derive(Clone, Copy, Debug, Default, PartialEq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Sort {
    #[default]
    Newest,
    Oldest,
    Name,
    /// The highest first.
    Version,
    Largest,
}

/// Words that a name must all contain, in any case.
pub struct Filter(Vec<String>);

/// Which page of a list is wanted.
pub struct Paging {
    pub filter: Filter,
    pub sort: Sort,
    pub offset: usize,
    /// In place of an offset, the last name of the page before. It is empty for the first page.
    pub after: Option<String>,
}

impl Sort {
    /// A key that only this name has, so that a page can begin after it.
    pub(super) fn position(self, name: &str) -> impl Ord + use<> {
        (self.key(name, None, 0), name.to_owned())
    }

    /// Of what was pushed at the same time, the higher number counts as newer.
    pub(super) fn key(self, name: &str, pushed: Option<OffsetDateTime>, bytes: u64) -> impl Ord + use<> {
        let time = pushed.map_or(0, OffsetDateTime::unix_timestamp_nanos);
        let name = natural(name, self == Self::Version);
        match self {
            Self::Newest => (-time, Vec::new(), Reverse(name)),
            Self::Version => (0, Vec::new(), Reverse(name)),
            Self::Oldest => (time, name, Reverse(Vec::new())),
            Self::Name => (0, name, Reverse(Vec::new())),
            Self::Largest => (-i128::from(bytes), name, Reverse(Vec::new())),
        }
    }
}

impl Filter {
    pub fn new(words: Option<&str>) -> Self {
        let mut words: Vec<_> = words.unwrap_or_default().split_whitespace().map(folded).collect();
        words.sort();
        words.dedup();
        Self(words)
    }

    pub(super) fn admits(&self, name: &str) -> bool {
        if self.0.is_empty() {
            return true;
        }
        let name = folded(name);
        self.0.iter().all(|word| name.contains(word))
    }
}

/// Formats store `typing_extensions` and `ruamel.yaml` with hyphens.
fn folded(name: &str) -> String {
    name.to_lowercase().replace(['_', '.', '+'], "-")
}

/// Bytes that sort numbers by their value. In a version, `1.0-rc1`, `1.0rc1`, `1.0.dev1` and `1.0~1` come before `1.0`.
fn natural(name: &str, is_version: bool) -> Vec<u8> {
    const PRERELEASE: u8 = 0;
    const END: u8 = 1;
    let name = name.to_lowercase();
    let (epoch, name) = if is_version { version(&name) } else { (0, name) };
    let mut key = Vec::new();
    for run in name.as_bytes().chunk_by(|left, right| left.is_ascii_digit() == right.is_ascii_digit()) {
        match run {
            [b'0'..=b'9', ..] => {
                let digits = run.iter().skip_while(|digit| **digit == b'0');
                key.extend([b'0', u8::try_from(digits.clone().count()).unwrap_or(u8::MAX)]);
                key.extend(digits);
            }
            b"v" if is_version && key.is_empty() => {}
            _ if is_version && is_prerelease(run, key.is_empty()) => {
                key.push(PRERELEASE);
                key.extend(run);
            }
            _ => key.extend(run),
        }
    }
    [&[epoch], &*key, &[END]].concat()
}

/// The epoch and the rest, in which Maven's snapshots and Go's pseudo-versions are spelled as pre-releases.
fn version(text: &str) -> (u8, String) {
    let with_epoch = text.split_once([':', '!']).and_then(|(epoch, rest)| Some((epoch.parse().ok()?, rest)));
    let (epoch, text) = with_epoch.unwrap_or((0, text));
    let after_hyphen = text.split_once('-').map_or("", |(_, rest)| rest);
    let digits: Vec<_> = after_hyphen.split(|letter: char| !letter.is_ascii_digit()).map(str::len).collect();
    let is_dated = matches!(*digits, [8, 6, ..] | [1, 14, ..]);
    (epoch, if is_dated { text.replacen('-', "-a.", 1) } else { text.to_owned() })
}

/// Whether the text between two numbers lowers a version. Most words raise it, as in `1ubuntu2` and `1.post1`.
fn is_prerelease(between: &[u8], is_first: bool) -> bool {
    const WORDS: [&[u8]; 7] = [b"alpha", b"beta", b"cr", b"dev", b"pre", b"preview", b"rc"];
    is_first
        || matches!(between, [b'~', ..] | [b'-', b'a'..=b'z', ..])
        || between.split(|byte| b".-".contains(byte)).any(|word| WORDS.contains(&word))
        // Before a revision, as in `3.3a-1`, a letter is a later release.
        || between.split(|byte| *byte == b'.').any(|word| matches!(word, b"a" | b"b" | b"c" | b"m"))
}

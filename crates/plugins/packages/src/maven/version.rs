//! Maven's versions: their order, and the builds of snapshots. Pure.

use std::cmp::Ordering;

pub(super) const SNAPSHOT: &str = "SNAPSHOT";

/// What stands for `SNAPSHOT` in a deployed file's name: `20260131.235959-7`.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Build {
    pub timestamp: String,
    pub number: u32,
}

/// A part of a version, the lowest first.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Token {
    PreRelease(u8),
    Release,
    ServicePack,
    Word(String),
    Hyphen,
    /// Its length and its digits, without leading zeros.
    Number(usize, String),
}

impl Build {
    /// The build with which a text begins, and the rest.
    pub(super) fn split(text: &str) -> Option<(Self, &str)> {
        let (timestamp, text) = text.split_once('-')?;
        let rest = text.trim_start_matches(|letter: char| letter.is_ascii_digit());
        let number = text.strip_suffix(rest)?.parse().ok()?;
        let shape = timestamp.bytes().map(|byte| if byte.is_ascii_digit() { b'0' } else { byte });
        shape.eq(*b"00000000.000000").then(|| (Self { timestamp: timestamp.into(), number }, rest))
    }

    /// The build with which a version ends, and what precedes it.
    pub(super) fn of(version: &str) -> Option<(Self, &str)> {
        let (stem, build) = version.split_at(version.rmatch_indices('-').nth(1).map_or(0, |(at, _)| at + 1));
        Self::split(build).filter(|(_, rest)| rest.is_empty()).map(|(build, _)| (build, stem))
    }
}

/// What follows a build that is named by its commit: `5be1c07a94-1`, or after `git describe`, `v1.2-g5be1c07-3`.
pub(super) fn after_commit(text: &str) -> Option<&str> {
    text.match_indices('-').find_map(|(hyphen, _)| {
        let (before, number) = (text.get(..hyphen)?, text.get(hyphen + 1..)?);
        let commit = before.rsplit('-').next()?.trim_start_matches('g');
        let is_commit = commit.len() >= 7 && commit.bytes().all(|byte| byte.is_ascii_hexdigit());
        let rest = number.trim_start_matches(|letter: char| letter.is_ascii_digit());
        (is_commit && rest != number && rest.starts_with(['.', '-'])).then_some(rest)
    })
}

/// With `SNAPSHOT` in place of a build.
pub(super) fn base(version: &str) -> String {
    Build::of(version).map_or_else(|| version.into(), |(_, stem)| format!("{stem}{SNAPSHOT}"))
}

/// Empty for a release. The builds of each snapshot count separately.
pub(super) fn retention_group(version: &str) -> String {
    let is_early = |token: &Token| {
        matches!(token, Token::PreRelease(_))
            || matches!(token, Token::Word(word) if ["dev", "ea", "pre", "preview"].contains(&&**word))
    };
    match base(version) {
        base if base.ends_with(SNAPSHOT) => base,
        base if tokens(&base.replace(['+', '_'], "-")).iter().any(is_early) => "pre-release".into(),
        _ => String::new(),
    }
}

/// Orders as Maven 3.9 does, with builds in the place of their snapshot.
///
/// Maven's comparison has cycles, such as `1 < 1-1 < 1.0.alpha.1 < 1`, and a sort needs a total order. So each token is
/// first compared by whether the rest of the version, from there on, lowers or raises what precedes it.
fn rank(version: &str) -> Vec<(Ordering, Token)> {
    let (base, mut effect) = (base(version), Ordering::Equal);
    let mut key = vec![(effect, Token::Release)];
    for token in tokens(&base).into_iter().rev() {
        effect = match token {
            Token::PreRelease(_) => Ordering::Less,
            Token::Release | Token::Hyphen | Token::Number(0, _) => effect,
            Token::ServicePack | Token::Word(_) | Token::Number(..) => Ordering::Greater,
        };
        key.extend(effect.is_ne().then_some((effect, token)));
    }
    key.reverse();
    key
}

/// Like [`rank`], without ties.
pub(super) fn key(version: &str) -> impl Ord + use<> {
    (rank(version), base(version), Build::of(version).map(|(build, _)| build))
}

/// A snapshot stands for all its builds. To Maven, any text is a version.
pub(super) fn compare_with_bound(version: &str, bound: &str) -> Option<Ordering> {
    let builds = Build::of(version).zip(Build::of(bound));
    Some(
        rank(version)
            .cmp(&rank(bound))
            .then(builds.map_or(Ordering::Equal, |(own, other)| own.0.cmp(&other.0))),
    )
}

fn tokens(version: &str) -> Vec<Token> {
    let (version, mut tokens) = (version.to_lowercase(), Vec::new());
    let (mut rest, is_digit) = (version.as_str(), |letter: char| letter.is_ascii_digit());
    let hyphen = |tokens: &mut Vec<Token>| {
        while tokens.pop_if(|last| matches!(last, Token::Release | Token::Number(0, _))).is_some() {}
        tokens.push(Token::Hyphen);
    };
    while !rest.is_empty() {
        let is_number = rest.starts_with(is_digit) || rest.starts_with(['.', '-']);
        let end = rest.find(|letter| ".-".contains(letter) || is_digit(letter) != is_number);
        let (text, after) = rest.split_at(end.unwrap_or(rest.len()));
        // `1.RC1` is `1-RC1`.
        if !is_number
            && !after.starts_with(['.', '-'])
            && !matches!(tokens.last(), None | Some(Token::Hyphen))
        {
            hyphen(&mut tokens);
        }
        tokens.push(match (text.trim_start_matches('0'), after.starts_with(is_digit)) {
            (digits, _) if is_number => Token::Number(digits.len(), digits.into()),
            ("alpha", _) | ("a", true) => Token::PreRelease(0),
            ("beta", _) | ("b", true) => Token::PreRelease(1),
            ("milestone", _) | ("m", true) => Token::PreRelease(2),
            ("rc" | "cr", _) => Token::PreRelease(3),
            ("snapshot", _) => Token::PreRelease(4),
            ("ga" | "final" | "release", _) => Token::Release,
            ("sp", _) => Token::ServicePack,
            (word, _) => Token::Word(word.into()),
        });
        if !after.starts_with('.') {
            hyphen(&mut tokens);
        }
        rest = after.strip_prefix(['.', '-']).unwrap_or(after);
    }
    tokens
}

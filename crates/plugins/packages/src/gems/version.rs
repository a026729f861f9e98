//! RubyGems' versions: numbers and words, of which any word makes a pre-release. Pure.

use std::cmp::{Ordering, Reverse};

/// What follows a run of zeros in a version, which is compared as if endless zeros came after it.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Step<'a> {
    /// The sooner it comes, the lower the version.
    Word {
        zeros: usize,
        word: &'a str,
    },
    End,
    /// The sooner it comes, the higher the version. It may have any length.
    Number {
        zeros: Reverse<usize>,
        length: usize,
        digits: &'a str,
    },
}

pub(super) fn is_version(text: &str) -> bool {
    let is_segment =
        |segment: &str| !segment.is_empty() && segment.bytes().all(|byte| byte.is_ascii_alphanumeric());
    let first = text.split('.').next().unwrap_or_default();
    text.split('.').all(is_segment) && !is_pre_release(first)
}

/// Clients take `1.0` and `1.0.0` for the same version, so a lock file could get either.
pub(super) fn is_same(one: &str, other: &str) -> bool {
    [one, other].into_iter().all(is_version) && rank(one) == rank(other)
}

pub(super) fn is_pre_release(version: &str) -> bool {
    version.bytes().any(|byte| byte.is_ascii_alphabetic())
}

/// RubyGems reads a hyphen as `.pre.`.
pub(super) fn compare_with_bound(version: &str, bound: &str) -> Option<Ordering> {
    let bound = bound.replace('-', ".pre.");
    is_version(&bound).then(|| rank(&version.replace('-', ".pre.")).cmp(&rank(&bound)))
}

/// Versions compare as these do.
pub(super) fn rank(version: &str) -> Vec<Step<'_>> {
    let mut steps = Vec::new();
    let mut zeros = 0;
    let mut has_word = false;
    for segment in segments(version) {
        let digits = segment.trim_start_matches('0');
        if digits.is_empty() {
            zeros += 1;
            continue;
        }
        if is_pre_release(segment) {
            // `1.0.a` is `1.a`.
            steps.push(Step::Word { zeros: if has_word { zeros } else { 0 }, word: segment });
            has_word = true;
        } else {
            steps.push(Step::Number { zeros: Reverse(zeros), length: digits.len(), digits });
        }
        zeros = 0;
    }
    steps.push(Step::End);
    steps
}

/// `1.rc2` has `1`, `rc` and `2`.
fn segments(version: &str) -> impl Iterator<Item = &str> {
    let is_alike = |one: &u8, other: &u8| one.is_ascii_digit() == other.is_ascii_digit();
    version.split('.').flat_map(move |part| part.as_bytes().chunk_by(is_alike)).flat_map(str::from_utf8)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_rise_as_rubygems_says() {
        let rising = [
            "0.9",
            "1.0.a",
            "1.a.1",
            "1.b.a",
            "1.0.0.b",
            "1.0.rc2",
            "1.0.rc10",
            "1",
            "1.0.0.1",
            "1.0.1.a",
            "1.0.1",
            "1.10",
            "99999999999999999999999",
        ];
        assert!(rising.map(rank).is_sorted_by(|one, other| one < other));
        assert_eq!(["1.0.0", "01.0.a0"].map(rank), ["1", "1.a"].map(rank));
    }
}

//! What the patterns and ranges of `protect` name.

use std::cmp::Ordering;

use gossamer_guards::{Order, Verdict, Versions};
use gossamer_wildcard::{Syntax, split_version};

use crate::{KeepRule, names_pre_release};

const PATTERN_BYTES_MAX: usize = 255;

impl KeepRule {
    /// Whether a pattern names the tag. One with `/` or `:`, which no tag has, names `REPOSITORY` or `REPOSITORY:TAG`.
    pub fn protects_image(&self, repository: &str, tag: &str) -> bool {
        self.protect.iter().any(|pattern| {
            let (repositories, tags) = split_image(pattern);
            // People leave out the team, or the prefix of a cache.
            let is_of_repository = Syntax::Package.matches(repositories, repository)
                || Syntax::Package.matches(&format!("*/{repositories}"), repository);
            let is_in_range = || numbers(tag).is_some() && is_in_range(tags, tag, &numeric_order);
            is_of_repository && (Syntax::Package.matches(tags, tag) || is_in_range())
        })
    }

    /// Whether a pattern names the package, or one of these names of a version: its number, a tag or a file.
    pub fn protects(&self, package: &str, names: &[&str]) -> bool {
        // NuGet's versions are stored in lower case.
        let is_named = |pattern: &str| {
            let lower = pattern.to_lowercase();
            names
                .iter()
                .any(|name| Syntax::Package.matches(pattern, name) || Syntax::Package.matches(&lower, name))
        };
        self.protect.iter().any(|pattern| {
            let (packages, versions) = split_version(pattern);
            is_named(pattern.as_str()) || (is_of_package(packages, package) && versions.is_none_or(is_named))
        })
    }

    /// Whether a range has the version, in the order of its format.
    pub fn protects_by_range(&self, package: &str, version: &str, order: &Order) -> bool {
        self.protect.iter().any(|pattern| {
            let (packages, range) = split_range(pattern);
            is_of_package(packages, package) && is_in_range(range, version, order)
        })
    }

    /// The versions that its ranges name, which an order must know.
    pub fn bounds(&self) -> Vec<String> {
        let ranges = self.protect.iter().filter_map(|pattern| range(split_range(pattern).1));
        ranges.flat_map(|range| range.bounds().map(str::to_owned).collect::<Vec<_>>()).collect()
    }
}

/// For tags and plain files, which have no format: by their dotted numbers, and a pre-release before its release.
pub fn numeric_order(one: &str, other: &str) -> Option<Ordering> {
    let rank = |version: &str| Some((numbers(version)?, !names_pre_release(version)));
    Some(rank(one)?.cmp(&rank(other)?))
}

/// Without trailing zeros, so that `1.2` equals `1.2.0`. None for a tag such as `main` or `3f2a9c1`.
fn numbers(version: &str) -> Option<Vec<u64>> {
    let dotted = version.strip_prefix('v').unwrap_or(version).split(['-', '+', '_', '~']).next()?;
    let mut numbers: Vec<u64> = dotted.split('.').map(|number| number.parse().ok()).collect::<Option<_>>()?;
    while numbers.last() == Some(&0) {
        numbers.pop();
    }
    Some(numbers)
}

/// The patterns for repositories and for tags.
pub(crate) fn split_image(pattern: &str) -> (&str, &str) {
    match pattern.split_once([':', '@']) {
        Some(both) => both,
        None if pattern.contains('/') => (pattern, "*"),
        None => ("*", pattern),
    }
}

/// The pattern for packages, and the text that may be a range.
pub(crate) fn split_range(pattern: &str) -> (&str, &str) {
    match split_version(pattern) {
        (packages, Some(versions)) => (packages, versions),
        (versions, None) => ("*", versions),
    }
}

/// A single version is a pattern.
pub(crate) fn is_range(text: &str) -> bool {
    text.trim_start().starts_with(['<', '>', '=']) || text.contains("||")
}

pub(crate) fn range(text: &str) -> Option<Versions> {
    is_range(text).then(|| Versions::parse(text, false).ok()).flatten()
}

fn is_in_range(text: &str, version: &str, order: &Order) -> bool {
    // Nothing is deleted by a guess at what a bound means.
    range(text).is_some_and(|range| {
        range.has_odd_bound(order) || range.verdict(version, order) != Verdict::Unaffected
    })
}

/// Some formats take `My_Lib` for `my-lib`, and a pattern had better protect too much.
fn is_of_package(pattern: &str, package: &str) -> bool {
    let folded = |name: &str| name.to_lowercase().replace(['_', '.'], "-");
    Syntax::Package.matches(pattern, package) || Syntax::Package.matches(&folded(pattern), &folded(package))
}

/// A regular expression, as `core.toml` has them, or a list would protect nothing.
pub(crate) fn check_pattern(pattern: &str) -> Result<(), String> {
    if pattern.is_empty() || pattern.len() > PATTERN_BYTES_MAX {
        return Err(format!("a protected pattern has 1 to {PATTERN_BYTES_MAX} bytes"));
    }
    if ["sha256:", "sha512:"].iter().any(|algorithm| pattern.contains(algorithm)) {
        return Err(format!("{pattern:?} has a digest; protect a tag or a version"));
    }
    if range(split_range(pattern).1).is_some() || range(split_image(pattern).1).is_some() {
        return Ok(());
    }
    let is_regular = pattern.contains(['\\', '|', '$', '(', '{', ','])
        || ["^", ".*", "v.*"].iter().any(|start| pattern.starts_with(start))
        || [".+", "]+", "-.*"].iter().any(|piece| pattern.contains(piece));
    if is_regular {
        return Err(format!(
            "{pattern:?} looks like a regular expression or a list; give each pattern by itself, with the wildcards \
             * and ?, as in 'v*', or a range such as '>=1.0.0 <2.0.0'"
        ));
    }
    Ok(())
}

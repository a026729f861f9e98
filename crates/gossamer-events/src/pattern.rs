//! Patterns that select repositories by name.

use std::fmt;
use std::str::FromStr;

use gossamer_oci::RepositoryName;
use gossamer_wildcard::Syntax;
use serde::{Deserialize, Serialize};

/// The same as for repository names.
const PATTERN_BYTES_MAX: usize = 255;

/// A repository name in which `*` matches any text within one component and `**` matches any number of components,
/// including none: `artifacts/*/docs`, `teams/**`.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String")]
pub struct RepositoryPattern(String);

/// The text is not a valid pattern of repositories.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a pattern is a repository name of at most {PATTERN_BYTES_MAX} bytes that may contain * and **")]
pub struct InvalidRepositoryPattern;

// === impl RepositoryPattern ===

impl RepositoryPattern {
    pub fn as_str(&self) -> &str {
        &self.0
    }

    pub fn matches(&self, repository: &RepositoryName) -> bool {
        self.matches_name(repository.as_str())
    }

    pub(crate) fn matches_name(&self, name: &str) -> bool {
        Syntax::Components.matches(&self.0, name)
    }
}

impl TryFrom<String> for RepositoryPattern {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        text.parse().map_err(|error: InvalidRepositoryPattern| format!("{text:?}: {error}"))
    }
}

impl FromStr for RepositoryPattern {
    type Err = InvalidRepositoryPattern;

    fn from_str(text: &str) -> Result<Self, InvalidRepositoryPattern> {
        let allowed = |byte: u8| {
            byte.is_ascii_lowercase() || byte.is_ascii_digit() || matches!(byte, b'.' | b'_' | b'-' | b'*')
        };
        let component = |part: &str| {
            !part.is_empty() && part.bytes().all(allowed) && (part == "**" || !part.contains("**"))
        };
        let valid = text.len() <= PATTERN_BYTES_MAX && text.split('/').all(component);
        if valid { Ok(Self(text.to_owned())) } else { Err(InvalidRepositoryPattern) }
    }
}

impl fmt::Display for RepositoryPattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl fmt::Debug for RepositoryPattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}", self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stars_stand_for_parts_and_double_stars_for_paths() {
        for (pattern, repository, expected) in [
            ("a/b", "a/b", true),
            ("a/b", "a/b/c", false),
            ("a/*", "a/b", true),
            ("a/*", "a/b/c", false),
            ("a/b*c", "a/bxxc", true),
            ("a/**", "a", true),
            ("a/**", "a/b/c", true),
            ("**/c", "a/b/c", true),
            ("a/**/c", "a/c", true),
            ("a/**/c", "a/b/d", false),
        ] {
            let parsed: RepositoryPattern = pattern.parse().unwrap();
            assert_eq!(parsed.matches(&repository.parse().unwrap()), expected, "{pattern} {repository}");
        }
        for wrong in ["", "/", "a//b", "a/***", "A", "a b"] {
            assert_eq!(wrong.parse::<RepositoryPattern>(), Err(InvalidRepositoryPattern), "{wrong}");
        }
    }
}

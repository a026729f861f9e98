//! The syntaxes of patterns, and the questions that callers ask.

use crate::matcher;
use crate::pieces::Pieces;

/// What the wildcards of a pattern mean. A component is the text between two slashes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Syntax {
    /// As in access rules: `*` matches any text within a component, and `**` any text.
    Rule,
    /// `*` matches any text within a component. A component `**` matches any number of components, also none.
    Components,
    /// `*` matches any text.
    Name,
    /// Like `Rule`. Besides, `?` matches one character except a slash, and `[a-c]` or `[!a-c]` one of a class.
    Shell,
    /// Like `Shell`, but `*` matches any text.
    Package,
}

impl Syntax {
    /// Whether all of `text` matches. The number of steps is at most the product of the two lengths.
    pub fn matches(self, pattern: &str, text: &str) -> bool {
        if self == Self::Components {
            // With a slash after each component, the last one needs no rule of its own.
            let pattern = format!("{pattern}/");
            return matcher::matches(Pieces::new(self, &pattern), &format!("{text}/"));
        }
        matcher::matches(Pieces::new(self, pattern), text)
    }

    /// Whether `PACKAGE` or `PACKAGE@VERSION`, each part of which is a pattern, names this version of this package.
    pub fn names_version(self, pattern: &str, package: &str, version: &str) -> bool {
        let (packages, versions) = split_version(pattern);
        self.matches(packages, package) && versions.is_none_or(|versions| self.matches(versions, version))
    }
}

/// The parts of `PACKAGE@VERSION`. A package may begin with `@`.
pub fn split_version(text: &str) -> (&str, Option<&str>) {
    match text.rsplit_once('@') {
        Some((package, version)) if !package.is_empty() => (package, Some(version)),
        Some(_) | None => (text, None),
    }
}

//! Keeps readers to the repositories that they were given. Pure.
//!
//! The readers of a plugin's repository are a rule for `NAME/**`, since its parts are below its name. No pattern of a rule
//! can tell those from nested repositories, or all images from all packages. So the policy reads such a rule only for
//! questions about the repositories that it is meant for.

use std::collections::HashMap;

use gossamer_guards::{ALL_IMAGES, Scope};

use super::authz::Question;
use super::index;
use super::settings::{Right, Rule};

/// The rule for the readers of a repository or a pattern.
#[derive(Clone, Debug, PartialEq)]
pub struct ReadersRule {
    name: String,
    pub(super) rule: Rule,
}

/// The rules for readers whose patterns match more than they are meant for.
#[derive(Debug, Default)]
pub(super) struct Readers {
    /// The place of the first among all rules.
    first: usize,
    names: Vec<String>,
    of_repositories: HashMap<String, Vec<String>>,
    of_patterns: Vec<ReadersRule>,
}

impl ReadersRule {
    pub(super) fn new(name: &str, principals: Vec<String>) -> Self {
        let below = format!("{name}/**");
        let repositories = match Scope::of(name) {
            _ if name == ALL_IMAGES => vec!["**".to_owned()],
            _ if is_exact(name) || name.ends_with("**") => vec![name.to_owned()],
            Scope::Pattern(_) => vec![name.to_owned(), below],
            Scope::Repository(_) | Scope::Team(_) => vec![below],
        };
        Self { name: name.to_owned(), rule: Rule { principals, repositories, actions: vec![Right::Pull] } }
    }

    /// Whether the rule matches only what it is meant for, so that the policy can read it for any question.
    pub(super) fn is_exact(&self) -> bool {
        is_exact(&self.name)
    }

    pub(super) fn covers(&self, repository: &str) -> bool {
        Scope::of(&self.name).covers(repository, None)
    }
}

/// A name of images is exact, unless a wildcard in its first component also matches `artifacts`.
fn is_exact(name: &str) -> bool {
    let first = name.split('/').next().unwrap_or_default();
    first != "artifacts" && !first.contains('*')
}

impl Readers {
    pub(super) fn new(first: usize, rules: &[ReadersRule]) -> Self {
        let mut readers = Self { first, ..Self::default() };
        for shared in rules {
            readers.names.push(shared.name.clone());
            if let Scope::Pattern(_) = Scope::of(&shared.name) {
                readers.of_patterns.push(shared.clone());
            } else {
                readers.of_repositories.insert(shared.name.clone(), shared.rule.principals.clone());
            }
        }
        readers
    }

    /// Whether the rule at this place is for the readers of other repositories than the question is about.
    pub(super) fn is_of_other(&self, place: usize, question: &Question<'_>) -> bool {
        let Some(name) = place.checked_sub(self.first).and_then(|place| self.names.get(place)) else {
            return false;
        };
        !question.whole_repository().is_some_and(|repository| Scope::of(name).covers(repository, None))
    }

    /// Whether the principal is no reader of the repository, but the rule for the readers of others may match its name.
    pub(super) fn would_overreach(&self, question: &Question<'_>) -> bool {
        let Some((asked, whole)) = question.repository.zip(question.whole_repository()) else { return false };
        let names = index::names(&question.principal);
        let is_among = |readers: &[String]| readers.iter().any(|reader| names.contains(reader));
        let reads = |repository: &str| self.of_repositories.get(repository).is_some_and(|all| is_among(all));
        let patterns: Vec<_> =
            self.of_patterns.iter().filter(|shared| is_among(&shared.rule.principals)).collect();
        if reads(whole) || patterns.iter().any(|shared| shared.covers(whole)) {
            return false;
        }
        let mut above = std::iter::successors(Some(asked.as_str()), |name| Some(name.rsplit_once('/')?.0));
        !patterns.is_empty() || above.any(reads)
    }
}

#[cfg(test)]
mod tests;

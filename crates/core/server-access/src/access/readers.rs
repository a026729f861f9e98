//! Keeps the readers of a plugin's repository from the repositories that are nested in it. Pure.
//!
//! Readers are a rule for `NAME/**`, since the repository's parts are below its name. No pattern can tell those from
//! nested repositories, so the policy reads such a rule only for questions about its own repository.

use std::collections::HashMap;

use super::authz::Question;
use super::index;
use super::settings::Rule;

/// The rules for readers, with the repository of each.
#[derive(Debug, Default)]
pub(super) struct Readers {
    /// The place of the first among all rules.
    first: usize,
    repositories: Vec<String>,
    principals: HashMap<String, Vec<String>>,
}

impl Readers {
    pub(super) fn new(first: usize, rules: &[Rule]) -> Self {
        let mut readers = Self { first, ..Self::default() };
        for rule in rules {
            let pattern = rule.repositories.first().map_or("", String::as_str);
            let repository = pattern.trim_end_matches("/**").to_owned();
            readers.principals.insert(repository.clone(), rule.principals.clone());
            readers.repositories.push(repository);
        }
        readers
    }

    /// Whether the rule at this place is for the readers of another repository than the question is about.
    pub(super) fn is_of_other(&self, place: usize, question: &Question<'_>) -> bool {
        let repository = place.checked_sub(self.first).and_then(|place| self.repositories.get(place));
        repository.is_some_and(|repository| Some(repository.as_str()) != question.whole_repository())
    }

    /// Whether the principal is no reader of the repository, but the pattern of another one's readers matches its name.
    pub(super) fn would_overreach(&self, question: &Question<'_>) -> bool {
        let Some(asked) = question.repository.map(|name| name.as_str()) else { return false };
        let names = index::names(&question.principal);
        let reads = |repository: &str| {
            self.principals.get(repository).is_some_and(|readers| readers.iter().any(|it| names.contains(it)))
        };
        let mut matching = std::iter::successors(Some(asked), |name| Some(name.rsplit_once('/')?.0));
        !question.whole_repository().is_some_and(reads) && matching.any(reads)
    }
}

#[cfg(test)]
mod tests;

//! Finds the few rules that may answer a question, so that `authz.rego` need not read all. Pure.
//!
//! The policy still decides. The index must return every rule that the built-in policy would apply, and may return
//! others.

use std::collections::{BTreeSet, HashMap};

use super::authz::Question;
use super::settings::{OWN_NAMESPACE, Right, Rule};
use super::{Action, Principal};

/// The rules, by their places in the list.
#[derive(Debug, Default)]
pub(super) struct RuleIndex {
    rules: Vec<Entry>,
    by_principal: ByStart,
    by_repository: ByStart,
}

#[derive(Debug)]
struct Entry {
    principals: Vec<Literals>,
    repositories: Vec<Literals>,
    actions: Vec<Right>,
}

/// The texts of a pattern that every matching name contains, in this order. It begins with the first and ends with the
/// last.
#[derive(Debug)]
struct Literals(Vec<String>);

/// Rules by the texts with which the names begin that their patterns match.
#[derive(Debug, Default)]
struct ByStart {
    rules: HashMap<String, Vec<usize>>,
    /// Those of the keys, so that a search need not try every beginning of a name.
    lengths: BTreeSet<usize>,
}

// === impl RuleIndex ===

impl RuleIndex {
    pub(super) fn new(rules: &[Rule]) -> Self {
        let mut index = Self::default();
        for (place, rule) in rules.iter().enumerate() {
            // The policy also reads `a/**` as `a`.
            let parents = rule.repositories.iter().filter_map(|pattern| pattern.strip_suffix("/**"));
            let repositories = rule.repositories.iter().map(String::as_str).chain(parents);
            let entry = Entry {
                principals: rule.principals.iter().map(|pattern| Literals::of(pattern)).collect(),
                repositories: repositories
                    .map(|pattern| Literals::of(&pattern.replace(OWN_NAMESPACE, "*")))
                    .collect(),
                actions: rule.actions.clone(),
            };
            index.by_principal.insert(place, entry.principals.iter().map(Literals::start));
            index.by_repository.insert(place, entry.repositories.iter().map(Literals::start));
            index.rules.push(entry);
        }
        index
    }

    /// The places of the rules that may grant what is asked. A place can be repeated.
    pub(super) fn candidates(&self, question: &Question<'_>) -> impl Iterator<Item = usize> + Send {
        let names = names(&question.principal);
        let repository = question.repository.map(|repository| repository.as_str());
        let of_principal = names.iter().flat_map(|name| self.by_principal.find(name)).collect::<Vec<_>>();
        let of_repository = repository.map(|name| self.by_repository.find(name));
        let count = |lists: &[&[usize]]| lists.iter().map(|list| list.len()).sum::<usize>();
        let fewer = of_repository.filter(|lists| count(lists) < count(&of_principal)).unwrap_or(of_principal);
        fewer.into_iter().flatten().copied().filter(move |place| {
            self.rules.get(*place).is_some_and(|rule| {
                let is_there = |name| rule.repositories.iter().any(|pattern| pattern.may_match(name));
                let grants = rule.actions.iter().any(|given| question.is_granted_by(*given));
                grants && repository.is_none_or(is_there) && rule.may_mean(&names)
            })
        })
    }

    /// Every repository that a rule grants `principal` this action in begins with one of these.
    pub(super) fn starts(&self, principal: &Principal, action: Action) -> BTreeSet<&str> {
        let names = names(principal);
        let places = names.iter().flat_map(|name| self.by_principal.find(name)).flatten();
        let rules = places.filter_map(|place| self.rules.get(*place));
        let granting = rules.filter(|rule| rule.grants(action) && rule.may_mean(&names));
        granting
            .flat_map(|rule| &rule.repositories)
            .map(|pattern| pattern.start().trim_end_matches('/'))
            .collect()
    }
}

/// The names under which a rule can mean this principal.
pub(super) fn names(principal: &Principal) -> Vec<String> {
    let mut names = vec![principal.name().into_owned()];
    names.extend(principal.groups().iter().map(|group| format!("group/{group}")));
    // The policy also reads an issuer's group `company//dev` as `company/dev`.
    let paths = principal.groups().iter().filter(|group| group.contains("//"));
    names.extend(paths.map(|group| format!("group/{}", group.replacen("//", "/", 1))));
    if matches!(principal, Principal::User(_)) {
        names.extend(["authenticated", "anonymous"].map(str::to_owned));
    }
    names
}

// === impl Entry ===

impl Entry {
    fn may_mean(&self, names: &[String]) -> bool {
        self.principals.iter().any(|pattern| names.iter().any(|name| pattern.may_match(name)))
    }

    fn grants(&self, action: Action) -> bool {
        self.actions.iter().any(|given| given.grants(action))
    }
}

// === impl Literals ===

impl Literals {
    fn of(pattern: &str) -> Self {
        let mut literals = Vec::new();
        let mut literal = String::new();
        let mut depth = 0_usize;
        for (place, character) in pattern.char_indices() {
            match character {
                // Where a class or an escape ends is left to the policy: only what follows the last one counts.
                '[' | '\\' => {
                    let rest = pattern.get(place..).unwrap_or_default();
                    let tail = rest.rsplit(['[', ']', '{', '}', '\\']).next().unwrap_or_default();
                    literals.push(literal);
                    literals.extend(tail.split(['*', '?']).map(str::to_owned));
                    return Self(literals);
                }
                '{' => depth += 1,
                '}' if depth > 0 => depth -= 1,
                '*' | '?' => {}
                _ if depth > 0 => {}
                _ => {
                    literal.push(character);
                    continue;
                }
            }
            if !literal.is_empty() || literals.is_empty() {
                literals.push(std::mem::take(&mut literal));
            }
        }
        literals.push(literal);
        Self(literals)
    }

    fn start(&self) -> &str {
        self.0.first().map_or("", String::as_str)
    }

    fn may_match(&self, name: &str) -> bool {
        let [first, middle @ .., last] = self.0.as_slice() else { return name == self.start() };
        let between = name.strip_prefix(first.as_str()).and_then(|rest| rest.strip_suffix(last.as_str()));
        let after = |rest, literal: &String| Some(str::split_once(rest, literal.as_str())?.1);
        between.and_then(|between| middle.iter().try_fold(between, after)).is_some()
    }
}

// === impl ByStart ===

impl ByStart {
    fn insert<'a>(&mut self, place: usize, starts: impl Iterator<Item = &'a str>) {
        let mut shortest: Option<&str> = None;
        for start in starts.collect::<BTreeSet<_>>() {
            // A name that begins with `a/` is found by `a` already.
            if shortest.is_none_or(|shortest| !start.starts_with(shortest)) {
                self.lengths.insert(start.len());
                self.rules.entry(start.to_owned()).or_default().push(place);
                shortest = Some(start);
            }
        }
    }

    fn find(&self, name: &str) -> Vec<&[usize]> {
        let starts = self.lengths.range(..=name.len()).filter_map(|length| name.get(..*length));
        starts.filter_map(|start| self.rules.get(start)).map(Vec::as_slice).collect()
    }
}

#[cfg(test)]
mod tests;

//! What shadows decided differently, grouped by outcome and by the rules that differed. Bounded.

use std::collections::{BTreeMap, BTreeSet};

use gossamer_oci::PluginName;
use gossamer_policy::{Decision, Difference};
use semver::Version;
use serde::Serialize;
use serde_json::Value;

/// How many pairs of versions are remembered; those with the fewest requests are dropped first.
const PAIRS_MAX: usize = 32;

/// How many sets of rules are distinguished for one change of outcome, so that harmless ones never displace a denial.
const GROUPS_MAX: usize = 64;

/// The versions that were compared.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Pair {
    pub(super) plugin: PluginName,
    /// The active version.
    pub(super) ours: Version,
    /// The shadow.
    pub(super) theirs: Version,
}

/// The notes on all pairs.
#[derive(Debug, Default)]
pub struct Differences {
    pairs: BTreeMap<Pair, Notes>,
}

#[derive(Debug, Default)]
struct Notes {
    requests: u64,
    different: u64,
    /// Different, but beyond the sets that are distinguished.
    others: u64,
    groups: BTreeMap<Change, BTreeMap<BTreeSet<String>, Noted>>,
}

/// How the outcome of a request would change. The gravest comes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Change {
    /// Whether the outcome is the same, and only its details differ.
    is_detail: bool,
    to: Outcome,
    from: Outcome,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Outcome {
    Deny,
    Failure,
    NotFound,
    Redirect,
    Blob,
    Forward,
}

/// Requests for which the same rules differed.
#[derive(Clone, Debug, Serialize)]
pub struct Noted {
    pub count: u64,
    /// The first of them.
    pub witness: Difference,
}

/// How a shadow has decided, compared with the active version.
///
/// Internal to the server's crates: `gossamer_server` does not export it, so its fields may change.
#[derive(Debug, Serialize)]
pub struct Comparison {
    pub active: Version,
    pub shadow: Version,
    pub requests: u64,
    pub different: u64,
    /// Different, but in none of the groups.
    pub others: u64,
    /// Denials first, and of one outcome the most frequent.
    pub differences: Vec<DifferenceGroup>,
}

/// Requests whose outcome would change in the same way, because of the same rules.
///
/// Internal to the server's crates: `gossamer_server` does not export it, so its fields may change.
#[derive(Debug, Serialize)]
pub struct DifferenceGroup {
    pub from: &'static str,
    pub to: &'static str,
    pub rules: BTreeSet<String>,
    pub count: u64,
    /// The first of them.
    pub witness: Difference,
}

// === impl Differences ===

impl Differences {
    /// Counts a request that was compared; `None` means the same decision.
    pub(super) fn note(&mut self, pair: Pair, difference: Option<Difference>) {
        self.make_room(&pair);
        let notes = self.pairs.entry(pair).or_default();
        notes.requests += 1;
        let Some(witness) = difference else { return };
        notes.different += 1;
        let rules = witness.rules.iter().map(|rule| rule.rule.clone()).collect();
        let groups = notes.groups.entry(Change::of(&witness)).or_default();
        if groups.len() >= GROUPS_MAX && !groups.contains_key(&rules) {
            notes.others += 1;
            return;
        }
        groups.entry(rules).or_insert(Noted { count: 0, witness }).count += 1;
    }

    /// Returns one comparison for each pair of versions of `plugin`.
    pub(super) fn comparisons(&self, plugin: &PluginName) -> Vec<Comparison> {
        let pairs = self.pairs.iter().filter(|(pair, _)| pair.plugin == *plugin);
        pairs.map(|(pair, notes)| comparison(pair, notes)).collect()
    }

    /// Returns the comparisons as JSON.
    pub(super) fn show(&self, plugin: &PluginName) -> Value {
        serde_json::to_value(self.comparisons(plugin)).unwrap_or_default()
    }

    fn make_room(&mut self, pair: &Pair) {
        if self.pairs.len() < PAIRS_MAX || self.pairs.contains_key(pair) {
            return;
        }
        let least = self.pairs.iter().min_by_key(|(_, notes)| notes.requests).map(|(pair, _)| pair.clone());
        if let Some(least) = least {
            self.pairs.remove(&least);
        }
    }
}

// === impl Change ===

impl Change {
    pub fn of(difference: &Difference) -> Self {
        let outcome = |decision: &Decision| match decision {
            Decision::Deny { .. } => Outcome::Deny,
            Decision::NotFound { .. } => Outcome::NotFound,
            Decision::Redirect { .. } => Outcome::Redirect,
            Decision::Blob { .. } => Outcome::Blob,
            Decision::Forward { .. } => Outcome::Forward,
        };
        let from = outcome(&difference.ours);
        let to = difference.theirs.as_ref().map_or(Outcome::Failure, outcome);
        Self { is_detail: from == to, to, from }
    }
}

// === impl Outcome ===

impl Outcome {
    fn word(self) -> &'static str {
        match self {
            Self::Deny => "deny",
            Self::Failure => "failure",
            Self::NotFound => "not_found",
            Self::Redirect => "redirect",
            Self::Blob => "blob",
            Self::Forward => "forward",
        }
    }
}

fn comparison(pair: &Pair, notes: &Notes) -> Comparison {
    let mut groups = Vec::new();
    for (Change { from, to, .. }, by_rules) in &notes.groups {
        let mut by_rules: Vec<_> = by_rules.iter().collect();
        by_rules.sort_by_key(|(_, noted)| std::cmp::Reverse(noted.count));
        groups.extend(by_rules.into_iter().map(|(rules, Noted { count, witness })| DifferenceGroup {
            from: from.word(),
            to: to.word(),
            rules: rules.clone(),
            count: *count,
            witness: witness.clone(),
        }));
    }
    Comparison {
        active: pair.ours.clone(),
        shadow: pair.theirs.clone(),
        requests: notes.requests,
        different: notes.different,
        others: notes.others,
        differences: groups,
    }
}

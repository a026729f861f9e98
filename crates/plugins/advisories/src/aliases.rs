//! Follows aliases in both directions and at any depth. Pure.

use std::collections::{BTreeSet, HashMap};

use gossamer_guards::{Advisory, Severity};

/// Of one flaw. A few records bundle hundreds of others.
const ALIASES_MAX: usize = 64;

#[derive(Default)]
pub(crate) struct Aliases {
    neighbours: HashMap<String, BTreeSet<String>>,
    severities: HashMap<String, Severity>,
}

impl Aliases {
    pub(crate) fn add(&mut self, Advisory { id, stated_aliases, stated_severity, .. }: &Advisory) {
        for alias in stated_aliases {
            self.neighbours.entry(id.clone()).or_default().insert(alias.clone());
            self.neighbours.entry(alias.clone()).or_default().insert(id.clone());
        }
        let highest = self.severities.entry(id.clone()).or_default();
        *highest = (*stated_severity).max(*highest);
    }

    /// Sets its aliases and its severity.
    pub(crate) fn complete(&self, advisory: &mut Advisory) {
        let mut found = BTreeSet::new();
        let mut open = vec![&advisory.id];
        while let Some(id) = open.pop().filter(|_| found.len() < ALIASES_MAX) {
            let next = self.neighbours.get(id).into_iter().flatten();
            open.extend(next.filter(|alias| **alias != advisory.id && found.insert(*alias)));
        }
        let of_aliases = found
            .iter()
            .copied()
            .chain(&advisory.upstream)
            .filter_map(|id| self.severities.get(id))
            .copied()
            .max();
        let own = Some(advisory.stated_severity).filter(|own| *own != Severity::Unrated);
        advisory.severity = own.or(of_aliases).unwrap_or_default();
        advisory.aliases = found.into_iter().take(ALIASES_MAX).cloned().collect();
    }
}

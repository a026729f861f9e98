//! Which versions are too old to be kept. Pure.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use gossamer_keep::{Ages, Entry, KeepRule};

use crate::{Digest, RepositoryName};

/// A file, and where the registry has it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Item {
    pub name: String,
    pub part: RepositoryName,
    pub manifest: Digest,
}

/// Tells users a fetched file from an own one of that name.
const FETCHED: &str = " (fetched)";

impl Item {
    #[doc(hidden)]
    pub fn fetched(name: &str, part: RepositoryName, manifest: Digest) -> Self {
        Self { name: format!("{name}{FETCHED}"), part, manifest }
    }

    /// The file's name at the upstream, if it was [fetched](Self::fetched).
    #[doc(hidden)]
    pub fn fetched_name(&self) -> Option<&str> {
        self.name.strip_suffix(FETCHED)
    }
}

/// The newest versions of each group, such as a package, and the files of all others.
#[derive(Debug)]
pub struct Newest<V> {
    rule: KeepRule,
    groups: HashMap<(String, String), Versions<V>>,
    surplus: Vec<Item>,
}

type Versions<V> = BTreeMap<V, (Entry, Vec<Item>)>;

impl<V: Ord> Newest<V> {
    /// At least one version stays.
    pub fn new(keep: usize) -> Self {
        Self::under(KeepRule::of_count(keep.max(1).try_into().unwrap_or(u32::MAX)))
    }

    pub(super) fn under(rule: KeepRule) -> Self {
        Self { rule, groups: HashMap::new(), surplus: Vec::new() }
    }

    /// In any order. The files of one version stay or go together.
    pub fn add(&mut self, group: String, version: V, item: Item) {
        // The version has no text, so any that no other version of the group has will do.
        let known = self.groups.get(&(group.clone(), String::new())).map_or(0, BTreeMap::len);
        self.add_entry(
            Entry { package: group, version: known.to_string(), ..Entry::default() },
            version,
            item,
        );
    }

    /// Like [`add`](Self::add), with all that a rule can ask about but the ages.
    #[doc(hidden)]
    pub fn add_entry(&mut self, entry: Entry, version: V, item: Item) {
        let is_protected = entry.is_protected;
        let versions = self.groups.entry((entry.package.clone(), entry.group.clone())).or_default();
        let (first, items) = versions.entry(version).or_insert((entry, Vec::new()));
        first.is_protected |= is_protected;
        items.push(item);
    }

    #[doc(hidden)]
    pub fn rule(&self) -> &KeepRule {
        &self.rule
    }

    pub(super) fn parts(&self) -> BTreeSet<RepositoryName> {
        let items = self.groups.values().flat_map(BTreeMap::values).flat_map(|(_, items)| items);
        items.map(|item| item.part.clone()).collect()
    }

    /// For a format that does its own counting.
    #[doc(hidden)]
    pub fn add_surplus(&mut self, item: Item) {
        self.surplus.push(item);
    }

    /// By name.
    pub fn surplus(self) -> Vec<Item> {
        self.surplus_at(&HashMap::new())
    }

    pub(super) fn surplus_at(mut self, ages: &HashMap<RepositoryName, HashMap<Digest, Ages>>) -> Vec<Item> {
        let ages_of = |item: &Item| {
            ages.get(&item.part).and_then(|part| part.get(&item.manifest)).copied().unwrap_or_default()
        };
        let versions = self.groups.into_values().flat_map(|versions| versions.into_values().rev());
        let entries = versions.map(|(entry, items)| {
            let ages = items.iter().map(ages_of).reduce(Ages::youngest).unwrap_or_default();
            (Entry { ages, ..entry }, items)
        });
        self.surplus.extend(self.rule.surplus(entries).into_iter().flatten());
        self.surplus.sort_by(|one, other| one.name.cmp(&other.name));
        self.surplus
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

        #[test]
        fn a_file_goes_if_its_group_has_enough_newer_versions(files in prop::collection::vec((0..3_u8, 0..8_u8), 0..40), keep in 1..4_usize) {
            let mut newest = Newest::new(keep);
            let mut expected = Vec::new();
            for (number, (group, version)) in files.iter().enumerate() {
                let item = Item { name: format!("{number:02}"), part: "a".parse().unwrap(), manifest: Digest::sha256(b"") };
                let newer: BTreeSet<_> = files.iter().filter(|other| other.0 == *group && other.1 > *version).collect();
                expected.extend((newer.len() >= keep).then(|| item.clone()));
                newest.add(group.to_string(), *version, item);
            }
            prop_assert_eq!(newest.surplus(), expected);
        }
    }
}

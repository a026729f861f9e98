//! Which versions are too old to be kept. Pure.

use std::collections::{BTreeMap, HashMap};

use crate::{Digest, RepositoryName};

/// A file, and where the registry has it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Item {
    pub name: String,
    pub part: RepositoryName,
    pub manifest: Digest,
}

/// The newest versions of each group, such as a package, and the files of all others.
#[derive(Debug)]
pub struct Newest<V> {
    keep: usize,
    groups: HashMap<String, BTreeMap<V, Vec<Item>>>,
    surplus: Vec<Item>,
}

impl<V: Ord> Newest<V> {
    /// At least one version stays.
    pub fn new(keep: usize) -> Self {
        Self { keep: keep.max(1), groups: HashMap::new(), surplus: Vec::new() }
    }

    /// In any order. The files of one version stay or go together.
    pub fn add(&mut self, group: String, version: V, item: Item) {
        let versions = self.groups.entry(group).or_default();
        versions.entry(version).or_default().push(item);
        if versions.len() > self.keep {
            self.surplus.extend(versions.pop_first().into_iter().flat_map(|(_, items)| items));
        }
    }

    #[doc(hidden)]
    pub fn kept(&self) -> usize {
        self.keep
    }

    /// For a format that does its own counting.
    #[doc(hidden)]
    pub fn add_surplus(&mut self, item: Item) {
        self.surplus.push(item);
    }

    /// By name.
    pub fn surplus(mut self) -> Vec<Item> {
        self.surplus.sort_by(|one, other| one.name.cmp(&other.name));
        self.surplus
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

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

//! Which versions a rule deletes. Pure.

use std::collections::{HashMap, HashSet};

use serde::{Deserialize, Serialize};

use crate::KeepRule;

const PRE_RELEASE_WORDS: [&str; 9] =
    ["alpha", "beta", "canary", "dev", "nightly", "pre", "preview", "rc", "snapshot"];

/// In seconds. The default stands for what is new or unknown, which no rule by time deletes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ages {
    pub stored: u64,
    /// Since it was last used or stored.
    pub unused: u64,
    /// Somebody has brought it back since the rule was set, so no clean-up deletes it by itself.
    pub is_restored: bool,
}

/// A file or an image. All entries of one package and version are as young and as protected as any of them.
#[derive(Clone, Debug, Default)]
pub struct Entry {
    pub package: String,
    pub version: String,
    /// A package's versions are counted apart for each group, such as an architecture.
    pub group: String,
    pub is_pre_release: bool,
    /// It stays, and is not counted.
    pub is_protected: bool,
    /// It stays and is counted, as the version that `latest` names.
    pub is_pinned: bool,
    /// Clients cannot choose it, so it is not counted.
    pub is_unusable: bool,
    pub ages: Ages,
}

impl Ages {
    /// The ages of what consists of both.
    pub fn youngest(self, other: Self) -> Self {
        Self {
            stored: self.stored.min(other.stored),
            unused: self.unused.min(other.unused),
            is_restored: self.is_restored || other.is_restored,
        }
    }
}

impl KeepRule {
    /// What belongs to the entries that are deleted. Within each group, the highest version must come first.
    pub fn surplus<T>(&self, entries: impl IntoIterator<Item = (Entry, T)>) -> Vec<T> {
        let (entries, items): (Vec<_>, Vec<_>) = entries.into_iter().unzip();
        items.into_iter().zip(self.decide(&entries)).filter_map(|(item, goes)| goes.then_some(item)).collect()
    }

    fn decide(&self, entries: &[Entry]) -> Vec<bool> {
        let versions_where = |holds: &dyn Fn(&Entry) -> bool| -> HashSet<_> {
            entries
                .iter()
                .filter(|entry| holds(entry))
                .map(|entry| (&entry.package, &entry.version))
                .collect()
        };
        let protected = versions_where(&|entry| entry.is_protected);
        let spared = versions_where(&|entry| entry.is_pinned || self.is_young(entry.ages));
        let mut groups = HashMap::<_, HashSet<_>>::new();
        let decisions = entries.iter().map(|entry| {
            let version = (&entry.package, &entry.version);
            let Some(count) = self.count(entry.is_pre_release).filter(|_| !protected.contains(&version))
            else {
                return false;
            };
            let counted = groups.entry((&entry.package, &entry.group, entry.is_pre_release)).or_default();
            if counted.len() < count as usize {
                counted.extend((!entry.is_unusable).then_some(version));
                return false;
            }
            !counted.contains(&version) && !spared.contains(&version)
        });
        decisions.collect()
    }

    /// How many versions of this kind stay whatever their age. None for all.
    pub fn count(&self, is_pre_release: bool) -> Option<u32> {
        match (self.versions, self.pre_releases) {
            (None, None) => self.has_time().then_some(0),
            (_, Some(count)) if is_pre_release => Some(count),
            (versions, _) => versions.filter(|count| *count > 0),
        }
    }

    /// Whether a time of the rule keeps it.
    pub fn is_young(&self, ages: Ages) -> bool {
        self.older_than.as_ref().is_some_and(|period| ages.stored < period.seconds)
            || self.unused_for.as_ref().is_some_and(|period| ages.unused < period.seconds)
    }
}

/// For versions whose format does not say it: `2.0-rc1` is one, but neither `2.0-alpine` nor `dev`.
pub fn names_pre_release(version: &str) -> bool {
    let version = version.to_lowercase();
    let number = version.strip_prefix('v').unwrap_or(&version);
    let mut words = number.split(|letter: char| !letter.is_ascii_alphabetic());
    number.starts_with(|letter: char| letter.is_ascii_digit())
        && words.any(|word| PRE_RELEASE_WORDS.contains(&word))
}

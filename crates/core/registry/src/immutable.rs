//! Says which tags of images neither move nor go. Pure.

use std::collections::BTreeMap;

use gossamer_guards::Scope;
use gossamer_oci::attachments::named_after;
use gossamer_oci::{RepositoryName, Tag};
use gossamer_wildcard::Syntax;
use rpds::RedBlackTreeMapSync;

use crate::quota::teams::TeamShares;

/// The patterns of tags, by the name of a repository, a pattern of repositories, or `team:NAME`.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ImmutableRules {
    /// There can be very many, so copies share them.
    of_repositories: RedBlackTreeMapSync<String, Vec<String>>,
    wide: BTreeMap<String, Vec<String>>,
}

/// The patterns that hold in one repository, each after the name whose setting it is.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ImmutableTags(Vec<(String, String)>);

impl ImmutableRules {
    /// Replaces the patterns of one repository, pattern or team.
    pub fn set(&mut self, name: &str, patterns: Vec<String>) {
        self.of_repositories.remove_mut(name);
        self.wide.remove(name);
        match Scope::of(name) {
            _ if patterns.is_empty() => {}
            Scope::Repository(_) => self.of_repositories.insert_mut(name.to_owned(), patterns),
            Scope::Pattern(_) | Scope::Team(_) => drop(self.wide.insert(name.to_owned(), patterns)),
        }
    }

    pub fn is_empty(&self) -> bool {
        self.of_repositories.is_empty() && self.wide.is_empty()
    }

    /// The caller leaves out caches, whose tags follow their upstream.
    pub fn of(&self, repository: &RepositoryName, teams: &TeamShares) -> ImmutableTags {
        let name = repository.as_str();
        if name.starts_with("artifacts/")
            || crate::clean_up::is_notes(repository)
            || name == gossamer_oci::PLUGIN_ARCHIVES
        {
            return ImmutableTags::default();
        }
        let team = teams.owner(name).map(|share| share.team.as_str());
        let wide = self.wide.iter().filter(|(holder, _)| Scope::of(holder).covers(name, team));
        let mut patterns = Vec::new();
        for (holder, own) in wide.chain(self.of_repositories.get_key_value(name)) {
            patterns.extend(own.iter().map(|pattern| (holder.clone(), pattern.clone())));
        }
        ImmutableTags(patterns)
    }
}

impl ImmutableTags {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Each pattern after the name whose setting it is.
    pub fn patterns(&self) -> &[(String, String)] {
        &self.0
    }

    /// The entry that makes the tag immutable. cosign moves its tags with each signature, so they never are.
    pub fn rule_for(&self, tag: &Tag) -> Option<&(String, String)> {
        let matching = self.0.iter().find(|(_, pattern)| Syntax::Shell.matches(pattern, tag.as_str()));
        matching.filter(|_| named_after(tag).is_none())
    }

    pub fn has(&self, tag: &Tag) -> bool {
        self.rule_for(tag).is_some()
    }
}

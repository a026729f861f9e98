//! Says which tags of images neither move nor go. Pure.

use std::collections::BTreeMap;

use gossamer_guards::Scope;
use gossamer_oci::attachments::named_after;
use gossamer_oci::{RepositoryName, Tag};
use gossamer_wildcard::Syntax;

use crate::quota::teams::TeamShares;

/// The patterns of tags, by the name of a repository, a pattern of repositories, or `team:NAME`.
#[derive(Debug, Default, PartialEq)]
pub struct ImmutableRules {
    of_repositories: BTreeMap<String, Vec<String>>,
    wide: BTreeMap<String, Vec<String>>,
}

/// The patterns that hold in one repository, each after the name whose setting it is.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ImmutableTags(Vec<(String, String)>);

impl ImmutableRules {
    pub fn new(rules: impl IntoIterator<Item = (String, Vec<String>)>) -> Self {
        let (of_repositories, wide) =
            rules.into_iter().partition(|(name, _)| matches!(Scope::of(name), Scope::Repository(_)));
        Self { of_repositories, wide }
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

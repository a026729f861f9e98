//! Says which tags of images neither move nor go.

use std::collections::BTreeMap;
use std::sync::{Arc, PoisonError, RwLock};

use gossamer_guards::Scope;
use gossamer_oci::attachments::named_after;
use gossamer_oci::{RepositoryName, Tag};
use gossamer_settings::images::Layout;
use gossamer_wildcard::Syntax;
use rpds::RedBlackTreeMapSync;

use crate::quota::teams::TeamShares;
use crate::{Error, Registry};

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

/// What a change would do to a tag.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Harm {
    Moved,
    Deleted,
    DeletedWithSubject,
    Incomplete,
}

/// The rules that hold now, which the catalog's writer shares.
#[derive(Debug, Default)]
pub(crate) struct Protection(RwLock<(Arc<ImmutableRules>, Arc<Layout>)>);

impl Registry {
    /// From now on, no change harms these tags. The layout says which repositories are those of caches.
    pub fn protect_tags(&self, rules: Arc<ImmutableRules>, layout: Arc<Layout>) {
        *self.inner.catalog.protection().0.write().unwrap_or_else(PoisonError::into_inner) = (rules, layout);
    }

    pub fn immutable_tags(&self, repository: &RepositoryName) -> ImmutableTags {
        self.inner.catalog.protection().of(repository, &self.team_shares())
    }
}

impl Protection {
    pub(crate) fn of(&self, repository: &RepositoryName, teams: &TeamShares) -> ImmutableTags {
        let (rules, layout) = &*self.0.read().unwrap_or_else(PoisonError::into_inner);
        if rules.is_empty() || layout.is_in_cache(repository.as_str()) {
            return ImmutableTags::default();
        }
        rules.of(repository, teams)
    }
}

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
    fn rule_for(&self, tag: &Tag) -> Option<&(String, String)> {
        let matching = self.0.iter().find(|(_, pattern)| Syntax::Shell.matches(pattern, tag.as_str()));
        matching.filter(|_| named_after(tag).is_none())
    }

    pub fn has(&self, tag: &Tag) -> bool {
        self.rule_for(tag).is_some()
    }

    /// # Errors
    /// [`Error::Immutable`].
    pub fn require_mutable(&self, repository: &RepositoryName, tag: &Tag, harm: Harm) -> Result<(), Error> {
        let Some((holder, pattern)) = self.rule_for(tag) else { return Ok(()) };
        let change = match harm {
            Harm::Moved => "name another image",
            Harm::Deleted => "be deleted",
            Harm::DeletedWithSubject => "go with the image to which it is attached",
            Harm::Incomplete => "lose a part",
        };
        Err(Error::Immutable(format!(
            "the tag {repository}:{tag} is immutable, so it cannot {change}: {} has --immutable '{pattern}'",
            Scope::of(holder)
        )))
    }
}

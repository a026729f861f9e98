//! What `repo keep` needs of a registry: the rules of images, and ages and an undo for the plugins that apply their own.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures::future::BoxFuture;
use gossamer_guards::{ALL_IMAGES, Scope, names_repository};
use gossamer_keep::calls::{AgesPage, Status};
pub use gossamer_keep::{Contents, KeepRule, calls};
use gossamer_oci::{Digest, RepositoryName, Tag};
use gossamer_settings::Sections;
use time::{Duration, OffsetDateTime};

use crate::catalog::Stamp;
use crate::immutable::{ImmutableRules, ImmutableTags};
use crate::quota::teams::TeamShares;
use crate::{Error, Registry};

/// Clean-ups are undone in the order of their starts, so a plugin's clock must not put one far ahead.
const AHEAD_MAX: Duration = Duration::minutes(5);

tokio::task_local! {
    static STARTED: Option<OffsetDateTime>;
}

/// Where the rules of images come from.
pub trait RuleSource: Send + Sync {
    /// With every change that any core has acknowledged.
    fn latest(&self) -> BoxFuture<'_, Result<KeepRules, Error>>;

    /// `registry.deletes` of the configuration.
    fn allows_deletes(&self) -> bool {
        true
    }

    /// Users write these rules, so a rule must not delete what the operator protects from them.
    fn may_delete<'a>(&'a self, repository: &'a RepositoryName, tag: &'a Tag) -> BoxFuture<'a, bool>;

    /// Whether the upstream of a cache still has the manifest. None if it does not answer.
    fn is_at_upstream<'a>(
        &'a self,
        repository: &'a RepositoryName,
        manifest: Digest,
    ) -> BoxFuture<'a, Option<bool>>;
}

#[derive(Clone, Debug, Default)]
pub struct KeepRules {
    /// By the name of a repository, or the prefix of a cache.
    pub by_name: BTreeMap<String, KeepRule>,
    /// The prefixes of the caches.
    pub caches: Vec<String>,
    /// By a pattern, or by `team:NAME`.
    pub wide: BTreeMap<String, KeepRule>,
    pub teams: Arc<TeamShares>,
    pub immutable: Arc<ImmutableRules>,
    /// The opposite of `registry.deletes`.
    pub forbids_deletes: bool,
}

/// Images, each as `REPOSITORY:TAG`, or as `REPOSITORY@DIGEST` if it has no tag.
#[derive(Clone, Debug, Default)]
pub struct Cleaned {
    pub repositories: u64,
    pub deleted: Vec<String>,
    /// For the grace period.
    pub waiting: Vec<String>,
    /// Those for which the lists had no room.
    pub unlisted: u64,
    /// The images without a tag that the rule leaves, and the bytes that only they take.
    pub untagged: u64,
    pub untagged_bytes: u64,
    /// The repositories of formats that get the rule, unless they have their own.
    pub of_formats: BTreeSet<String>,
}

impl KeepRules {
    /// The rule for a repository of images, with the name under which it is stored.
    pub fn of(&self, repository: &RepositoryName) -> Option<(&str, &KeepRule)> {
        let name = repository.as_str();
        let of_cache = || self.by_name.get_key_value(self.cache_of(name)?);
        let own = self.by_name.get_key_value(name).or_else(of_cache);
        own.map(|(name, rule)| (name.as_str(), rule)).or_else(|| self.inherited(name))
    }

    /// The most specific rule of a pattern or a team: a pattern within the repository's team comes first, then the team,
    /// and then the other patterns. Among patterns, the longer one does. Caches and the registry's own records get none.
    pub fn inherited(&self, repository: &str) -> Option<(&str, &KeepRule)> {
        if self.cache_of(repository).is_some()
            || repository.split('/').any(|name| name.starts_with("gossamer."))
        {
            return None;
        }
        let rank = |name: &str| match Scope::of(name) {
            Scope::Team(team) => (self.teams.owner(repository)?.team.as_str() == team).then_some((1, 0)),
            Scope::Pattern(pattern) | Scope::Repository(pattern) => {
                let length =
                    pattern.trim_start_matches("artifacts/").replace(ALL_IMAGES, "").replace('*', "").len();
                let team_of = |name| self.teams.owner(name).map(|share| &share.team);
                let team = team_of(pattern);
                // A wildcard in place of the format can also match a repository that is nested in another team's.
                let applies =
                    names_repository(pattern, repository) && (team.is_none() || team == team_of(repository));
                applies.then_some((if team.is_some() { 2 } else { 0 }, length))
            }
        };
        let ranked = self.wide.iter().filter_map(|(name, rule)| Some((rank(name)?, name, rule)));
        ranked.max_by_key(|(rank, ..)| *rank).map(|(_, name, rule)| (name.as_str(), rule))
    }

    /// The tags that no rule removes.
    pub(crate) fn immutable_in(&self, repository: &RepositoryName) -> ImmutableTags {
        match self.cache_of(repository.as_str()) {
            Some(_) => ImmutableTags::default(),
            None => self.immutable.of(repository, &self.teams),
        }
    }

    /// The rule with this very name.
    pub fn named(&self, name: &str) -> Option<&KeepRule> {
        self.by_name.get(name).or_else(|| self.wide.get(name))
    }

    /// The default rule lifts the one with this name.
    pub fn set(&mut self, name: &str, rule: KeepRule) {
        let rules = if is_wide(name) { &mut self.wide } else { &mut self.by_name };
        if rule == KeepRule::default() {
            rules.remove(name);
        } else {
            rules.insert(name.to_owned(), rule);
        }
    }

    pub(crate) fn all_mut(&mut self) -> impl Iterator<Item = &mut KeepRule> {
        self.by_name.values_mut().chain(self.wide.values_mut())
    }

    pub fn cache_of(&self, name: &str) -> Option<&str> {
        let is_above = |prefix: &&str| name == *prefix || is_below(name, prefix);
        self.caches.iter().map(String::as_str).filter(is_above).max_by_key(|prefix| prefix.len())
    }
}

/// Whether a rule with this name is for a pattern or a team.
pub fn is_wide(name: &str) -> bool {
    !matches!(Scope::of(name), Scope::Repository(_))
}

/// The tag with which a cache notes that it has fetched a manifest. Its time is that of the last pull.
pub fn note_tag(repository: &RepositoryName, manifest: &Digest) -> Result<Tag, Error> {
    let hash = Digest::sha256(format!("{repository}@{manifest}").as_bytes());
    hash.hex().to_string().parse().map_err(|error| Error::Catalog(Box::new(error)))
}

/// Whether it has what a cache or a snapshot notes about other repositories.
pub(crate) fn is_notes(repository: &RepositoryName) -> bool {
    ["/gossamer.cache", "/gossamer.snapshot"].iter().any(|own| repository.as_str().ends_with(own))
}

pub(crate) fn is_below(name: &str, prefix: &str) -> bool {
    name.strip_prefix(prefix).is_some_and(|rest| rest.starts_with('/'))
}

/// Makes the deletions of `work` part of the clean-up that [`calls::CLEAN_UP_HEADER`] names, if the request has it.
pub fn scope<F: Future>(microseconds: Option<i64>, work: F) -> impl Future<Output = F::Output> {
    let started = microseconds.map(|microseconds| {
        let now = OffsetDateTime::now_utc();
        let stated = OffsetDateTime::UNIX_EPOCH.saturating_add(Duration::microseconds(microseconds));
        if (now - Duration::DAY..now + AHEAD_MAX).contains(&stated) { stated } else { now }
    });
    STARTED.scope(started, work)
}

pub(crate) fn current() -> Option<OffsetDateTime> {
    STARTED.try_with(|started| *started).ok().flatten()
}

impl Registry {
    /// Only the first call counts.
    pub fn take_keep_rules_from(&self, source: Box<dyn RuleSource>) {
        self.inner.rule_source.get_or_init(|| source);
    }

    pub async fn keep_rules(&self) -> Result<KeepRules, Error> {
        match self.inner.rule_source.get() {
            Some(source) => source.latest().await,
            None => Ok(KeepRules::default()),
        }
    }

    pub fn replaces_scans(&self) -> bool {
        self.inner.rule_source.get().is_some_and(|source| source.allows_deletes())
    }

    /// Whether a format's repository has a rule of its own.
    pub fn has_rule_in_format(&self, name: &str) -> bool {
        self.records().sections(name).is_some_and(Sections::has_own_rule)
    }

    /// Removes a manifest whose place an upload has taken, unless it is spared, or a tag or an index names it. That cannot
    /// be undone.
    pub async fn remove_replaced(&self, repository: &RepositoryName, manifest: &Digest) -> Result<(), Error> {
        let (name, digest) = (repository.clone(), *manifest);
        if !self.query(move |catalog| catalog.is_spared(&name, &digest)).await?
            && self.tags_of(repository, manifest).await?.is_empty()
            && self.parents(repository, manifest, 1).await?.is_empty()
        {
            let author = Stamp::of_collector(OffsetDateTime::now_utc()).author;
            crate::premises::limit_deletions(repository, self.attached_tags(repository, *manifest).await?);
            match self.delete_manifest(repository, manifest, author).await {
                Ok(_) | Err(Error::ManifestUnknown(_) | Error::Unchecked(_)) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// The ages of the tags after `after`.
    pub async fn ages(&self, part: RepositoryName, after: String) -> Result<AgesPage, Error> {
        self.flush_downloads().await?;
        self.query(move |catalog| catalog.ages(&part, &after, OffsetDateTime::now_utc())).await
    }

    /// `part` has the rule of a plugin's repository.
    pub async fn clean_up_status(&self, part: RepositoryName) -> Result<Status, Error> {
        self.query(move |catalog| catalog.clean_up_status(&part)).await
    }

    /// Whether the manifest is gone, and an undo may bring it back.
    pub async fn is_restorable(&self, repository: RepositoryName, manifest: Digest) -> Result<bool, Error> {
        self.query(move |catalog| catalog.is_restorable(&repository, &manifest)).await
    }
}

//! What `repo keep` needs of a registry: the rules of images, and ages and an undo for the plugins that apply their own.

use std::collections::BTreeMap;

use futures::future::BoxFuture;
use gossamer_keep::calls::{AgesPage, Status};
pub use gossamer_keep::{KeepRule, calls};
use gossamer_oci::{Digest, RepositoryName, Tag};
use time::{Duration, OffsetDateTime};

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

    /// Users write these rules, so a rule must not delete what the operator protects from them.
    fn may_delete<'a>(&'a self, repository: &'a RepositoryName, tag: &'a Tag) -> BoxFuture<'a, bool>;
}

#[derive(Clone, Debug, Default)]
pub struct KeepRules {
    /// By the name of a repository, or the prefix of a cache.
    pub by_name: BTreeMap<String, KeepRule>,
    /// The prefixes of the caches.
    pub caches: Vec<String>,
}

/// Tags, each as `REPOSITORY:TAG`.
#[derive(Clone, Debug, Default)]
pub struct Cleaned {
    pub repositories: u64,
    pub deleted: Vec<String>,
    /// For the grace period.
    pub waiting: Vec<String>,
    /// Those for which the lists had no room.
    pub unlisted: u64,
    /// The repository has no rule, and one of the configuration removes its tags.
    pub is_left_to_file: bool,
}

impl KeepRules {
    /// The repository's own rule or that of its cache, with the name under which it is stored.
    pub fn of(&self, repository: &RepositoryName) -> Option<(&str, &KeepRule)> {
        let name = repository.as_str();
        let of_cache = || self.by_name.get_key_value(self.cache_of(name)?);
        let (name, rule) = self.by_name.get_key_value(name).or_else(of_cache)?;
        Some((name, rule))
    }

    pub fn cache_of(&self, name: &str) -> Option<&str> {
        let is_above = |prefix: &&str| name == *prefix || is_below(name, prefix);
        self.caches.iter().map(String::as_str).filter(is_above).max_by_key(|prefix| prefix.len())
    }
}

/// The tag with which a cache notes that it has fetched a manifest. Its time is that of the last pull.
pub fn note_tag(repository: &RepositoryName, manifest: &Digest) -> Result<Tag, Error> {
    let hash = Digest::sha256(format!("{repository}@{manifest}").as_bytes());
    hash.hex().to_string().parse().map_err(|error| Error::Catalog(Box::new(error)))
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

#[doc(hidden)]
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

    /// The ages of the tags after `after`.
    pub async fn ages(&self, part: RepositoryName, after: String) -> Result<AgesPage, Error> {
        self.flush_downloads().await?;
        self.query(move |catalog| catalog.ages(&part, &after, OffsetDateTime::now_utc())).await
    }

    /// `part` has the rule of a plugin's repository.
    pub async fn clean_up_status(&self, part: RepositoryName) -> Result<Status, Error> {
        self.query(move |catalog| catalog.clean_up_status(&part, OffsetDateTime::now_utc())).await
    }

    /// Whether the manifest is gone, and an undo may bring it back.
    pub async fn is_restorable(&self, repository: RepositoryName, manifest: Digest) -> Result<bool, Error> {
        self.query(move |catalog| catalog.is_restorable(&repository, &manifest)).await
    }
}

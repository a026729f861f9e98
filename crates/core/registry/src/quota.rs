//! Limits on what the repositories below a name may store. Pure: the catalog provides the usage before and after a
//! change.

pub(crate) mod teams;

use std::sync::{Arc, PoisonError, RwLock};

pub(crate) use gossamer_oci::files::check::Usage;
use gossamer_oci::{Digest, RepositoryName};
use serde::Deserialize;

use crate::Error;
use teams::{TeamLimit, TeamShares};

/// A joint limit for several repositories. Omitted values are unlimited.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Quota {
    /// The quota covers this repository and all below it, taken together. Without this key, it covers all repositories.
    /// Example: `"shop/a"`.
    #[serde(default)]
    pub below: Option<RepositoryName>,
    /// How many bytes of blobs and manifests these repositories may hold. A blob that is in several repositories counts
    /// in each. Example: `107374182400`.
    #[serde(default)]
    pub bytes: Option<u64>,
    /// How many manifests these repositories may hold. Example: `1000000`.
    #[serde(default)]
    pub manifests: Option<u64>,
    /// How many tags these repositories may hold. Example: `500`.
    #[serde(default)]
    pub tags: Option<u64>,
}

/// The quotas of the configuration and those of teams. All clones share the teams.
#[derive(Clone, Debug, Default)]
pub(crate) struct Quotas {
    configured: Vec<Quota>,
    teams: Arc<RwLock<Arc<TeamShares>>>,
}

/// A quota that applies to a repository.
#[derive(Clone, Debug)]
pub(crate) struct Limit {
    pub(crate) quota: Quota,
    /// If it is a team's, `below` only names the team.
    pub(crate) team: Option<TeamLimit>,
}

/// What takes room in a repository.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Content {
    Blob(Digest),
    Manifest(Digest),
}

/// What one repository stores, and how often that was downloaded.
#[derive(Clone, Debug)]
pub struct UsageRow {
    pub name: RepositoryName,
    pub bytes: u64,
    pub downloads: u64,
}

// === impl Quotas ===

impl Quotas {
    pub(crate) fn new(configured: Vec<Quota>) -> Self {
        Self { configured, teams: Arc::default() }
    }

    pub(crate) fn of(&self, repository: &RepositoryName) -> Vec<Limit> {
        let configured = self.configured.iter().filter(|quota| quota.is_for(repository));
        let limits = configured.map(|quota| Limit { quota: quota.clone(), team: None });
        limits.chain(self.teams().limit(repository)).collect()
    }

    /// Whether any limits bytes.
    pub(crate) fn has_bytes(&self) -> bool {
        self.configured.iter().any(|quota| quota.bytes.is_some()) || self.teams().has_quotas()
    }

    pub(crate) fn teams(&self) -> Arc<TeamShares> {
        Arc::clone(&self.teams.read().unwrap_or_else(PoisonError::into_inner))
    }

    pub(crate) fn set_teams(&self, teams: TeamShares) {
        *self.teams.write().unwrap_or_else(PoisonError::into_inner) = Arc::new(teams);
    }
}

// === impl Limit ===

impl Limit {
    /// Its key in a `Growth`. A team and a configured quota can have the same name.
    pub(crate) fn key(&self) -> String {
        let label = self.quota.label();
        if self.team.is_some() { format!("team:{label}") } else { label }
    }
}

// === impl Content ===

impl Content {
    pub(crate) fn digest(self) -> Digest {
        let (Self::Blob(digest) | Self::Manifest(digest)) = self;
        digest
    }
}

// === impl Quota ===

impl Quota {
    pub(crate) fn is_for(&self, repository: &RepositoryName) -> bool {
        let Some(below) = &self.below else { return true };
        let rest = repository.as_str().strip_prefix(below.as_str());
        rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
    }

    /// Whether a change from `before` to `after` is allowed. A change that does not increase the usage always is, even
    /// above the limit.
    ///
    /// # Errors
    /// [`Error::QuotaExceeded`].
    pub(crate) fn check(&self, before: &Usage, after: &Usage) -> Result<(), Error> {
        let Self { below: _, bytes, manifests, tags } = self;
        let bounds = [
            ("bytes", *bytes, before.bytes, after.bytes),
            ("manifests", *manifests, before.manifests, after.manifests),
            ("tags", *tags, before.tags, after.tags),
        ];
        let exceeded = |(what, limit, before, after): (_, Option<u64>, u64, u64)| {
            let limit = limit.filter(|limit| after > before && after > *limit)?;
            Some(self.exceeded(what, limit))
        };
        bounds.into_iter().find_map(exceeded).map_or(Ok(()), Err)
    }

    pub(crate) fn exceeded(&self, what: &'static str, limit: u64) -> Error {
        metrics::counter!("gossamer_registry_quota_refusals_total", "below" => self.label(), "what" => what)
            .increment(1);
        let below = self.below.clone();
        Error::QuotaExceeded { below, what, limit }
    }

    /// Updates the metrics of the usage.
    pub(crate) fn measure(&self, usage: &Usage) {
        let Usage { bytes, manifests, tags } = *usage;
        for (what, used) in [("bytes", bytes), ("manifests", manifests), ("tags", tags)] {
            metrics::gauge!("gossamer_registry_quota_used", "below" => self.label(), "what" => what)
                .set(used as f64);
        }
    }

    pub(crate) fn label(&self) -> String {
        self.below.as_ref().map(ToString::to_string).unwrap_or_default()
    }
}

#[cfg(test)]
pub(crate) mod tests;

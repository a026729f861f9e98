//! The settings of a repository.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use gossamer_sdk::files::calls::{Expected, Naming};
use gossamer_sdk::{Digest, RegistryClient};
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::group::{HidingUploads, Selection};
use super::row::{self, Row};
use super::store::{Repository, part};
use super::{Hosting, Shared};
use crate::{Description, Error, Facts, File, Kind, Result, rules};

/// The part, and its one file.
const NAME: &str = "settings";
/// Downloads share one reading for this long. A change waits as long, so that all instances then go by it.
pub(super) const LEASE: Duration = Duration::from_millis(200);

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Settings {
    pub upstream: Option<String>,
    pub reserved: Vec<String>,
    pub merged: Vec<String>,
    pub minimum_age_seconds: u32,
    pub age_exceptions: Vec<String>,
    pub refresh_seconds: u32,
    pub options: BTreeMap<String, String>,
    // 0.2.0 refuses keys that it does not know, so the following are written only if they are used.
    /// The upstream is not asked.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub offline: bool,
    /// The upstream is not asked, and what is not stored does not exist. Snapshots have it.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub frozen: bool,
    /// An earlier upstream, whose stored files stay in use.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cache_of: Option<String>,
    /// Names of files that need not match the upstream's checksum.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub checksum_exceptions: Vec<String>,
    /// Patterns of plain files that are fetched again.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub changing: Vec<String>,
    /// The members of a group, in order.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub includes: Vec<Selection>,
    /// Whose names they are if several members have published them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub assigned: Vec<Selection>,
    /// The member to which cores pass a group's uploads.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub upload_to: Option<Selection>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hiding_uploads: Option<HidingUploads>,
    /// Their manifest, if they are stored.
    #[serde(skip)]
    pub revision: Option<Digest>,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            upstream: None,
            reserved: Vec::new(),
            merged: Vec::new(),
            minimum_age_seconds: 0,
            age_exceptions: Vec::new(),
            refresh_seconds: 300,
            options: BTreeMap::new(),
            offline: false,
            frozen: false,
            cache_of: None,
            checksum_exceptions: Vec::new(),
            changing: Vec::new(),
            includes: Vec::new(),
            assigned: Vec::new(),
            upload_to: None,
            hiding_uploads: None,
            revision: None,
        }
    }
}

impl Settings {
    /// Refuses what would have no effect.
    pub(super) fn checked(mut self, host: &Shared) -> Result<Self, String> {
        let Description { name, options, proxy, .. } = &host.description;
        let has_packages = !matches!(host.hosting, Hosting::Files);
        if has_packages && !self.changing.is_empty() {
            return Err(format!(
                "the format {name} knows which files change; only static takes that setting"
            ));
        }
        let lists = [&self.merged, &self.age_exceptions, &self.checksum_exceptions];
        if !has_packages && (self.minimum_age_seconds > 0 || lists.iter().any(|list| !list.is_empty())) {
            return Err(
                "plain files have no versions or checksums, so they take no minimum age, merge or exception"
                    .into(),
            );
        }
        rules::check_patterns("changing", &self.changing)?;
        rules::check_patterns("checksum_exceptions", &self.checksum_exceptions)?;
        if let Some(pattern) =
            self.checksum_exceptions.iter().find(|name| name.contains(['*', '?']) || name.starts_with('/'))
        {
            return Err(format!(
                "{pattern:?} in checksum_exceptions must be one file, as the error of its download names it"
            ));
        }
        if self.upstream.is_none() && (self.offline || self.frozen || self.cache_of.is_some()) {
            return Err("the settings offline, frozen and cache_of need an upstream".into());
        }
        let without_members =
            Self { includes: Vec::new(), assigned: Vec::new(), upload_to: None, ..self.clone() };
        if !proxy && without_members != self.without_upstream() {
            return Err(format!("the format {name} cannot have an upstream, so it takes only options"));
        }
        if let Some(key) = self.options.keys().find(|key| !options.contains_key(*key)) {
            return Err(format!(
                "the format {name} has no option {key:?}; its options are {:?}",
                options.keys()
            ));
        }
        rules::check_patterns("reserved", &self.reserved)?;
        rules::check_patterns("merged", &self.merged)?;
        rules::check_patterns("age_exceptions", &self.age_exceptions)?;
        if let Some(name) =
            self.reserved.iter().chain(&self.merged).find(|name| rules::split_version(name).1.is_some())
        {
            return Err(format!("{name:?} has a version, but only whole packages are reserved or merged"));
        }
        for url in [&mut self.upstream, &mut self.cache_of].into_iter().flatten() {
            // As cargo's own settings have it.
            *url = rules::upstream_url(url.trim_start_matches("sparse+"))?.into();
        }
        self.cache_of.take_if(|url| self.upstream.as_ref() == Some(url));
        Ok(self)
    }

    /// Whether a fetched file is asked for again.
    pub(super) fn may_change(&self, file: &File) -> bool {
        file.kind == Kind::Mutable || self.changing.iter().any(|pattern| rules::matches(pattern, &file.name))
    }

    /// For the source of a snapshot. That of a group would lack nearly all that clients get.
    pub(super) fn has_cache_to_freeze(&self) -> Result<bool> {
        if !self.includes.is_empty() {
            return Err(Error::invalid(
                "a group has no snapshots: take one of each member, and include those in a new group",
            ));
        }
        Ok(self.upstream.is_some())
    }

    pub(super) fn is_offline(&self) -> bool {
        self.offline || self.frozen
    }

    pub(super) fn without_upstream(&self) -> Self {
        Self { options: self.options.clone(), ..Self::default() }
    }
}

impl Shared {
    /// Defaults are no substitute for settings that cannot be read: they reserve nothing.
    pub(super) async fn settings(&self, repository: &Repository) -> Result<Settings> {
        if let Some(storage) = self.storage() {
            return storage.settings(repository.as_str()).await;
        }
        let Some(listed) = self.as_plugin.file(&part(repository, NAME)?, Naming::Sha256, NAME).await? else {
            return Ok(Settings::default());
        };
        let settings = Row::read(&listed)?.and_then(|row| row.file.facts.parse::<Settings>().ok());
        let unreadable =
            || Error::internal("cannot read the repository's settings; upgrade the plugin, or PUT new ones");
        Ok(Settings { revision: Some(listed.manifest), ..settings.ok_or_else(unreadable)? })
    }

    /// The repositories that may have settings.
    pub(super) async fn with_settings(&self) -> Result<Vec<Repository>> {
        let ending = format!("/{}", self.storage().map_or(NAME, |storage| storage.settings_part()));
        let parts = self.as_plugin.repositories(&format!("artifacts/{}/", self.name)).await?;
        let names = parts.iter().filter_map(|part| part.as_str().strip_suffix(&ending));
        Ok(names.filter_map(|name| self.repository(name).ok()).collect())
    }

    pub(super) async fn leased_settings(&self, repository: &Repository) -> Result<Arc<Settings>> {
        let (now, known) = (Instant::now(), self.cache.get::<(Instant, Arc<Settings>)>(repository.as_str()));
        if let Some(known) = known.filter(|known| now < known.0) {
            return Ok(known.1.clone());
        }
        let settings = Arc::new(self.settings(repository).await?);
        self.cache.put(
            repository.as_str(),
            serde_json::to_vec(&*settings)?.len(),
            (now + LEASE, settings.clone()),
        );
        Ok(settings)
    }

    /// The format's own settings, with their defaults.
    pub(super) fn options(&self, settings: &Settings) -> BTreeMap<String, String> {
        self.description.options.clone().into_iter().chain(settings.options.clone()).collect()
    }

    /// Has a snapshot serve what its source has fetched.
    pub(super) async fn freeze(&self, source: &Repository, snapshot: &Repository) -> Result<()> {
        let settings = Settings { frozen: true, offline: false, ..self.settings(source).await? };
        self.store_settings(&self.as_plugin, snapshot, &settings, None).await
    }

    pub(super) async fn delete_settings(&self, repository: &Repository) -> Result<()> {
        self.context.registry.delete_repository(&part(repository, NAME)?).await?;
        tokio::time::sleep(LEASE).await;
        Ok(())
    }

    pub(super) async fn store_settings(
        &self,
        registry: &RegistryClient,
        repository: &Repository,
        settings: &Settings,
        expected: Option<Expected>,
    ) -> Result<()> {
        let file = File { facts: Facts::new(settings)?, kind: Kind::Mutable, ..File::new(NAME, "", "") };
        let mut put = row::put(&row::of_content(file, b""))?;
        put.expected = expected;
        match registry.commit_files(&part(repository, NAME)?, &self.commit(NAME)?.with(put)).await {
            Err(error) if error.unmet().is_some() => {
                Err(Error::conflict("the settings were changed at the same time"))
            }
            result => {
                result?;
                tokio::time::sleep(LEASE).await;
                Ok(())
            }
        }
    }
}

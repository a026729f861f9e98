//! The settings of a repository.

use std::collections::BTreeMap;
use std::time::Duration;

use gossamer_sdk::files::calls::{Expected, Naming};
use gossamer_sdk::{Digest, RegistryClient};
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::Shared;
use super::row::{self, Row};
use super::store::{Repository, part};
use crate::{Description, Error, Facts, File, Kind, Result, rules};

/// The part, and its one file.
const NAME: &str = "settings";
/// Downloads share one reading for this long. A change waits as long, so that all instances then go by it.
const LEASE: Duration = Duration::from_millis(200);

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Settings {
    pub(super) upstream: Option<String>,
    pub(super) reserved: Vec<String>,
    pub(super) merged: Vec<String>,
    pub(super) minimum_age_seconds: u32,
    pub(super) age_exceptions: Vec<String>,
    pub(super) refresh_seconds: u32,
    pub(super) options: BTreeMap<String, String>,
    /// Their manifest, if they are stored.
    #[serde(skip)]
    pub(super) revision: Option<Digest>,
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
            revision: None,
        }
    }
}

impl Settings {
    /// Refuses what would have no effect.
    pub(super) fn checked(mut self, description: &Description) -> Result<Self, String> {
        let Description { name, options, proxy, .. } = description;
        if !proxy && self != self.without_upstream() {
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
        // As cargo's own settings have it.
        let url = self.upstream.as_deref().map(|url| rules::upstream_url(url.trim_start_matches("sparse+")));
        self.upstream = url.transpose()?.map(String::from);
        Ok(self)
    }

    pub(super) fn without_upstream(&self) -> Self {
        Self { options: self.options.clone(), ..Self::default() }
    }
}

impl Shared {
    /// Defaults are no substitute for settings that cannot be read: they reserve nothing.
    pub(super) async fn settings(&self, repository: &Repository) -> Result<Settings> {
        let Some(listed) = self.as_plugin.file(&part(repository, NAME)?, Naming::Sha256, NAME).await? else {
            return Ok(Settings::default());
        };
        let settings = Row::read(&listed)?.and_then(|row| row.file.facts.parse::<Settings>().ok());
        let unreadable =
            || Error::internal("cannot read the repository's settings; upgrade the plugin, or PUT new ones");
        Ok(Settings { revision: Some(listed.manifest), ..settings.ok_or_else(unreadable)? })
    }

    pub(super) async fn leased_settings(&self, repository: &Repository) -> Result<Settings> {
        let (now, known) = (Instant::now(), self.cache.get::<(Instant, Settings)>(repository.as_str()));
        if let Some(known) = known.filter(|known| now < known.0) {
            return Ok(known.1.clone());
        }
        let settings = self.settings(repository).await?;
        self.cache.put(
            repository.as_str(),
            serde_json::to_vec(&settings)?.len(),
            (now + LEASE, settings.clone()),
        );
        Ok(settings)
    }

    /// The format's own settings, with their defaults.
    pub(super) fn options(&self, settings: &Settings) -> BTreeMap<String, String> {
        self.description.options.clone().into_iter().chain(settings.options.clone()).collect()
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

//! Checks the settings of a repository, and reads and changes them in its record.

use std::collections::BTreeMap;
use std::sync::Arc;

use gossamer_sdk::{Precondition, RegistryClient};
pub(super) use gossamer_settings::Settings;
use gossamer_settings::{Form, Place, Setting};

use super::lease::Lease;
use super::store::Repository;
use super::{Hosting, Shared};
use crate::{Description, Error, File, Kind, Result, rules};

/// In the cache.
struct Leased {
    lease: Lease,
    settings: Arc<Settings>,
}

impl File {
    /// Whether a fetched file is asked for again.
    pub(super) fn may_change(&self, settings: &Settings) -> bool {
        self.kind == Kind::Mutable || settings.is_changing(&self.name)
    }
}

/// Asks about the source of a snapshot. That of a group would lack nearly all that clients get.
pub(super) fn has_cache_to_freeze(settings: &Settings) -> Result<bool> {
    if !settings.includes.is_empty() {
        return Err(Error::invalid(
            "a group has no snapshots: take one of each member, and include those in a new group",
        ));
    }
    Ok(settings.upstream.is_some())
}

impl Shared {
    /// Refuses what would have no effect.
    pub(super) fn checked(&self, mut settings: Settings) -> Result<Settings, String> {
        let Description { name, options, proxy, .. } = &self.description;
        let has_packages = !matches!(self.hosting, Hosting::Files);
        if has_packages && !settings.changing.is_empty() {
            return Err(format!(
                "the format {name} knows which files change; only static takes that setting"
            ));
        }
        let lists =
            [&settings.merged, &settings.age_exceptions, &settings.checksum_exceptions, &settings.relisted];
        if !has_packages && (settings.minimum_age_seconds > 0 || lists.iter().any(|list| !list.is_empty())) {
            return Err(
                "plain files have no versions or checksums, so they take no minimum age, merge or exception"
                    .into(),
            );
        }
        rules::check_patterns("changing", &settings.changing)?;
        rules::check_patterns("checksum_exceptions", &settings.checksum_exceptions)?;
        if let Some(pattern) = settings
            .checksum_exceptions
            .iter()
            .find(|name| name.contains(['*', '?']) || name.starts_with('/'))
        {
            return Err(format!(
                "{pattern:?} in checksum_exceptions must be one file, as the error of its download names it"
            ));
        }
        if settings.upstream.is_none() && (settings.offline || settings.frozen || settings.cache_of.is_some())
        {
            return Err("the settings offline, frozen and cache_of need an upstream".into());
        }
        let without_members =
            Settings { includes: Vec::new(), assigned: Vec::new(), upload_to: None, ..settings.clone() };
        if !proxy && without_members != settings.without_upstream() {
            return Err(format!("the format {name} cannot have an upstream, so it takes only options"));
        }
        if let Some(key) = settings.options.keys().find(|key| !options.contains_key(*key)) {
            return Err(format!(
                "the format {name} has no option {key:?}; its options are {:?}",
                options.keys()
            ));
        }
        rules::check_patterns("reserved", &settings.reserved)?;
        rules::check_patterns("merged", &settings.merged)?;
        rules::check_patterns("age_exceptions", &settings.age_exceptions)?;
        rules::check_patterns("relisted", &settings.relisted)?;
        if let Some(name) = settings
            .reserved
            .iter()
            .chain(&settings.merged)
            .find(|name| rules::split_version(name).1.is_some())
        {
            return Err(format!("{name:?} has a version, but only whole packages are reserved or merged"));
        }
        for url in [&mut settings.upstream, &mut settings.cache_of].into_iter().flatten() {
            // As cargo's own settings have it.
            *url = rules::upstream_url(url.trim_start_matches("sparse+"))?.into();
        }
        settings.cache_of.take_if(|url| settings.upstream.as_ref() == Some(url));
        Ok(settings)
    }

    /// Defaults are no substitute for settings that cannot be read: they reserve nothing.
    pub(super) async fn settings(&self, repository: &Repository) -> Result<Settings> {
        if let Some(storage) = self.storage() {
            return storage.settings(repository.as_str()).await;
        }
        let Some(section) = self.as_plugin.record(repository.as_str()).await?.sections.content else {
            return Ok(Settings::default());
        };
        let unreadable = |reason| {
            Error::internal(format!("cannot read the repository's settings, so PUT new ones: {reason}"))
        };
        Ok(Settings {
            revision: Some(section.revision),
            ..section.setting.packages().map_err(unreadable)?.clone()
        })
    }

    /// The repositories that may have settings.
    pub(super) async fn with_settings(&self) -> Result<Vec<Repository>> {
        let parts = self.as_plugin.repositories(&format!("artifacts/{}/", self.name)).await?;
        let places = parts
            .iter()
            .filter_map(|part| Place::in_part(part.as_str()))
            .filter(|place| place.form != Form::CleanUp);
        Ok(places.filter_map(|place| self.repository(place.repository.as_str()).ok()).collect())
    }

    pub(super) async fn leased_settings(&self, repository: &Repository) -> Result<Arc<Settings>> {
        if let Some(known) = self.cache.get::<Leased>(repository.as_str()).filter(|known| known.lease.holds())
        {
            return Ok(Arc::clone(&known.settings));
        }
        let lease = Lease::take();
        let settings = Arc::new(self.settings(repository).await?);
        let bytes = serde_json::to_vec(&*settings)?.len();
        self.cache.put(repository.as_str(), bytes, Leased { lease, settings: Arc::clone(&settings) });
        Ok(settings)
    }

    /// The format's own settings, with their defaults.
    pub(super) fn options(&self, settings: &Settings) -> BTreeMap<String, String> {
        self.description.options.clone().into_iter().chain(settings.options.clone()).collect()
    }

    /// Has a snapshot serve what its source has fetched.
    pub(super) async fn freeze(self: &Arc<Self>, source: &Repository, snapshot: &Repository) -> Result<()> {
        let mut settings = self.settings(source).await?;
        if self.format.relists_in_snapshots()
            && let Some(remote) = self.remote(source, Arc::new(settings.clone())).await?
        {
            let mut withdrawn = remote.all_withdrawn().await?;
            withdrawn.retain(|version| !settings.relisted.contains(version));
            settings.relisted.append(&mut withdrawn);
        }
        let settings = Settings { frozen: true, offline: false, ..settings };
        self.store_settings(&self.as_plugin.if_exists(), snapshot, &settings, Precondition::Anything).await
    }

    pub(super) async fn delete_settings(&self, repository: &Repository) -> Result<()> {
        self.context.registry.delete_repository(&place(repository)?.part).await?;
        Ok(())
    }

    pub(super) async fn store_settings(
        &self,
        registry: &RegistryClient,
        repository: &Repository,
        settings: &Settings,
        expected: Precondition,
    ) -> Result<()> {
        let setting = Setting::Packages(Box::new(settings.clone()));
        let stored = registry.put_setting(&place(repository)?, &setting, expected).await?;
        stored.map(drop).ok_or_else(|| Error::conflict("the settings were changed at the same time"))
    }
}

pub(super) fn place(repository: &Repository) -> Result<Place> {
    Place::of_content(repository.as_str())
        .ok_or_else(|| Error::invalid(format!("the name {repository} is too long to have settings")))
}

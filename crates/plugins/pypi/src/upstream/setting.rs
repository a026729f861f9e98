//! The upstream index of a repository and the rules for it, which its record has.

use gossamer_sdk::{Deleted, Format, Precondition, RegistryClient};
use gossamer_settings::{Place, Setting, Settings, pypi};
use serde::{Deserialize, Serialize};
use tracing::info;
use url::Url;

use super::{Stored, Upstreams, rules};
use crate::error::ApiError;
use crate::names::Repository;

const FORMAT: Format = Format::new("the document", 1);
/// How often another writer may win the race before the client is told to try again.
const ATTEMPTS_MAX: u32 = 20;

/// What the call `/upstream` takes and answers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Document {
    /// The URL of the index, up to and including `simple/`.
    pub(crate) url: Url,
    #[serde(default, skip_serializing)]
    format: Option<u32>,
}

// === impl Upstreams ===

impl Upstreams {
    pub(crate) async fn settings(&self, repository: &Repository) -> Result<Settings, ApiError> {
        self.stored.read_settings(repository).await
    }

    /// Stores a client's document, and keeps the rules.
    pub(crate) async fn set(&self, repository: &Repository, text: &[u8]) -> Result<(), ApiError> {
        let upstream = Some(Document::parse(text).map_err(ApiError::Invalid)?.url.into());
        for _ in 0..ATTEMPTS_MAX {
            let mut settings = self.settings(repository).await?;
            if settings.upstream != upstream {
                settings.upstream.clone_from(&upstream);
                settings.cache_of = None;
            }
            let expected = settings.revision.map_or(Precondition::Nothing, Precondition::Only);
            self.check_address(repository, &settings, None).await?;
            if self.store(repository, settings, expected).await?.is_some() {
                return Ok(());
            }
        }
        Err(contended())
    }

    /// Removes the upstream, and keeps the rules for the next. Returns whether there was one.
    pub(crate) async fn unset(&self, repository: &Repository) -> Result<bool, ApiError> {
        let present = self.settings(repository).await?;
        let Some((revision, _)) = present.revision.zip(present.upstream.as_ref()) else { return Ok(false) };
        let rules = Settings { upstream: None, offline: false, cache_of: None, revision: None, ..present };
        if rules != pypi::defaults() {
            let stored = self.store(repository, rules, Precondition::Only(revision)).await?;
            return stored.map(|_| true).ok_or_else(contended);
        }
        self.proxy.record_before_change(repository.as_str(), &rules).await?;
        let deleted = self.stored.for_user.delete_manifest(repository.content(), &revision).await?;
        self.proxy.settings_changed(repository.as_str());
        info!(%repository, "The upstream index of a repository was removed");
        Ok(matches!(deleted, Deleted::Now(_)))
    }

    /// The settings as they would be stored. Names keep the spelling of their author.
    pub(crate) async fn checked(
        &self,
        repository: &Repository,
        given: Settings,
    ) -> Result<Settings, ApiError> {
        let upstream = Document::of(&given)?.map(|document| document.url.into());
        rules::check(&given).map_err(ApiError::Invalid)?;
        let checked = self.proxy.checked(rules::for_proxy(given.clone())).map_err(ApiError::Invalid)?;
        let checked = self.proxy.with_members(repository.as_str(), checked).await?;
        let Settings { reserved, merged, age_exceptions, relisted, .. } = given;
        Ok(Settings { upstream, reserved, merged, age_exceptions, relisted, ..checked })
    }

    /// `allow` takes the place of the repository's stored leave to reach private networks.
    pub(crate) async fn check_address(
        &self,
        repository: &Repository,
        settings: &Settings,
        allow: Option<&[String]>,
    ) -> Result<(), ApiError> {
        // Going offline must work whatever has become of the address.
        match &settings.upstream {
            Some(url) if !settings.is_offline() => {
                Ok(self.proxy.check_address(repository.as_str(), url, allow).await?)
            }
            Some(_) | None => Ok(()),
        }
    }

    /// None if the stored settings are not the expected ones.
    pub(crate) async fn store(
        &self,
        repository: &Repository,
        settings: Settings,
        expected: Precondition,
    ) -> Result<Option<Settings>, ApiError> {
        self.proxy.record_before_change(repository.as_str(), &settings).await?;
        self.write(&self.stored.for_user, repository, settings, expected).await
    }

    /// Has a snapshot serve what its source has fetched.
    pub(crate) async fn freeze(&self, source: &Repository, snapshot: &Repository) -> Result<(), ApiError> {
        let settings = Settings { frozen: true, offline: false, ..self.settings(source).await? };
        self.write(&self.stored.registry, snapshot, settings, Precondition::Anything).await.map(drop)
    }

    async fn write(
        &self,
        writer: &RegistryClient,
        repository: &Repository,
        settings: Settings,
        expected: Precondition,
    ) -> Result<Option<Settings>, ApiError> {
        let place = Place::of_content(repository.as_str())
            .ok_or_else(|| ApiError::NotFound(repository.to_string()))?;
        let setting = Setting::Packages(Box::new(settings.clone()));
        let Some(stored) = writer.put_setting(&place, &setting, expected).await? else { return Ok(None) };
        self.proxy.settings_changed(repository.as_str());
        info!(%repository, upstream = settings.upstream, "The upstream index of a repository was set");
        Ok(Some(Settings { revision: Some(stored.manifest), ..settings }))
    }
}

// === impl Stored ===

impl Stored {
    pub(super) async fn read_settings(&self, repository: &Repository) -> Result<Settings, ApiError> {
        let Some(section) = self.registry.record(repository.as_str()).await?.sections.content else {
            return Ok(pypi::defaults());
        };
        let unreadable =
            |reason: &str| ApiError::UnreadableSetting(format!("{reason}; PUT /settings replaces them"));
        let settings = section.setting.packages().map_err(unreadable)?;
        // A push to `/v2` passes no check of this plugin.
        let upstream = settings
            .upstream
            .as_deref()
            .map(Document::new)
            .transpose()
            .map_err(|reason| unreadable(&reason))?;
        let upstream = upstream.map(|document| document.url.into());
        Ok(Settings { upstream, revision: Some(section.revision), ..settings.clone() })
    }
}

fn contended() -> ApiError {
    ApiError::Conflict("somebody else is changing the settings; try again".to_owned())
}

// === impl Document ===

impl Document {
    pub(crate) fn of(settings: &Settings) -> Result<Option<Self>, ApiError> {
        settings.upstream.as_deref().map(Self::new).transpose().map_err(ApiError::Invalid)
    }

    pub(crate) fn new(url: &str) -> Result<Self, String> {
        Ok(Self { url: gossamer_format::rules::upstream_url(url)?, format: None })
    }

    pub(super) fn parse(text: &[u8]) -> Result<Self, String> {
        FORMAT.check_json(text).map_err(|newer| newer.to_string())?;
        let Self { url, format } =
            serde_json::from_slice(text).map_err(|error| format!("expected {{\"url\": …}}: {error}"))?;
        Ok(Self { format, ..Self::new(url.as_str())? })
    }
}

//! The upstream index of a repository and the rules for it: one manifest in the registry, so that every instance and the
//! policy can read it, and both change at once.

use std::collections::BTreeMap;

use axum::body::to_bytes;
use bytes::Bytes;
use gossamer_sdk::{
    ClientError, Deleted, Descriptor, Digest, Format, Image, Manifest, Precondition, Reference,
    RegistryClient, Tag, without_quota,
};
use gossamer_settings::pypi::{self, MERGED_TYPE, RESTRICTED_TYPE, RULES_TYPE, SETTING_TYPE, document_layer};
use gossamer_settings::{Invalid, Settings};
use serde::{Deserialize, Serialize};
use tracing::info;
use url::Url;

use super::{CONFIG_TYPE, Stored, Upstreams, rules};
use crate::error::ApiError;
use crate::names::Repository;

/// The tag of the manifest, beside the list of projects. The policy looks for it.
const TAG: &str = "upstream";

/// The manifest that this one replaced, so that no revision comes back.
const PREVIOUS: &str = "vnd.gossamer.pypi.previous";

const FORMAT: Format = Format::new("the document", 1);

/// Longest layer, in bytes.
const BYTES_MAX: usize = 2 << 20;

/// How often another writer may win the race before the client is told to try again.
const ATTEMPTS_MAX: u32 = 20;

/// What a client sends and the registry stores.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Document {
    /// The URL of the index, up to and including `simple/`.
    pub(crate) url: Url,
    /// Not written while it is 1: the first release refuses unknown keys.
    #[serde(default, skip_serializing)]
    format: Option<u32>,
}

// === impl Upstreams ===

impl Upstreams {
    pub(crate) async fn settings(&self, repository: &Repository) -> Result<Settings, ApiError> {
        self.stored.read_settings(&self.stored.for_user, repository).await
    }

    /// Stores a client's document, and keeps the rules.
    pub(crate) async fn set(&self, repository: &Repository, text: &[u8]) -> Result<(), ApiError> {
        let document = Document::parse(text).map_err(ApiError::Invalid)?;
        let digest = Digest::sha256(&serde_json::to_vec(&document).map_err(ApiError::internal)?);
        for _ in 0..ATTEMPTS_MAX {
            let found = self.stored.registry.manifest(repository.content(), &Reference::Tag(tag()?)).await?;
            let (rules, expected) = match found {
                Some((revision, manifest)) => {
                    let mut rules = self.stored.rules(repository, &manifest).await?;
                    let is_another = document_layer(&manifest).is_none_or(|layer| layer.digest != digest);
                    if let Some(rules) = rules.as_mut().filter(|_| is_another) {
                        rules.cache_of = None;
                    }
                    (rules, Precondition::Only(revision))
                }
                None => (None, Precondition::Nothing),
            };
            if self.store(repository, Some(document.clone()), rules, expected).await?.is_some() {
                return Ok(());
            }
        }
        Err(contended())
    }

    /// Removes the upstream, and keeps the rules for the next. Returns whether there was one.
    pub(crate) async fn unset(&self, repository: &Repository) -> Result<bool, ApiError> {
        let found = self.stored.for_user.manifest(repository.content(), &Reference::Tag(tag()?)).await?;
        let Some((digest, manifest)) = found else { return Ok(false) };
        match self.stored.rules(repository, &manifest).await? {
            Some(_) if document_layer(&manifest).is_none() => Ok(false),
            Some(mut rules) if rules != pypi::defaults() => {
                rules.offline = false;
                rules.cache_of = None;
                let stored = self.store(repository, None, Some(rules), Precondition::Only(digest)).await?;
                stored.map(|_| true).ok_or_else(contended)
            }
            Some(_) | None => {
                self.proxy.record_before_change(repository.as_str(), &Settings::default()).await?;
                let deleted = self.stored.for_user.delete_manifest(repository.content(), &digest).await?;
                self.proxy.settings_changed(repository.as_str()).await;
                info!(%repository, "The upstream index of a repository was removed");
                Ok(matches!(deleted, Deleted::Now(_)))
            }
        }
    }

    /// The settings as they would be stored. Names keep the spelling of their author.
    pub(crate) async fn checked(
        &self,
        repository: &Repository,
        given: Settings,
    ) -> Result<Settings, ApiError> {
        rules::check(&given).map_err(ApiError::Invalid)?;
        let checked = self.proxy.checked(rules::for_proxy(given.clone())).map_err(ApiError::Invalid)?;
        let checked = self.proxy.with_members(repository.as_str(), checked).await?;
        let Settings { reserved, merged, age_exceptions, relisted, .. } = given;
        Ok(Settings { reserved, merged, age_exceptions, relisted, ..checked })
    }

    /// None if the stored settings are not the expected ones.
    pub(crate) async fn store(
        &self,
        repository: &Repository,
        document: Option<Document>,
        rules: Option<Settings>,
        expected: Precondition,
    ) -> Result<Option<Settings>, ApiError> {
        let is_offline = rules.as_ref().is_some_and(Settings::is_offline);
        if let Some(document) = document.as_ref().filter(|_| !is_offline) {
            self.proxy.check_address(repository.as_str(), document.url.as_str(), None).await?;
        }
        let upstream = document.as_ref().map(|document| document.url.to_string());
        let new = Settings { upstream, ..rules.clone().unwrap_or_default() };
        self.proxy.record_before_change(repository.as_str(), &new).await?;
        let stored = write(&self.stored.for_user, repository, document, rules, expected).await?;
        self.proxy.settings_changed(repository.as_str()).await;
        Ok(stored)
    }

    /// Has a snapshot serve what its source has fetched.
    pub(crate) async fn freeze(&self, source: &Repository, snapshot: &Repository) -> Result<(), ApiError> {
        let rules = Settings { frozen: true, offline: false, ..self.settings(source).await? };
        let upstream = Document::of(&rules)?;
        write(&self.stored.registry, snapshot, upstream, Some(rules), Precondition::Anything).await?;
        self.proxy.settings_changed(snapshot.as_str()).await;
        Ok(())
    }
}

// === impl Stored ===

impl Stored {
    pub(super) async fn read_settings(
        &self,
        reader: &RegistryClient,
        repository: &Repository,
    ) -> Result<Settings, ApiError> {
        let found = reader.manifest(repository.content(), &Reference::Tag(tag()?)).await?;
        let Some((revision, manifest)) = found else { return Ok(pypi::defaults()) };
        let rules = self.rules(repository, &manifest).await?;
        let upstream = match document_layer(&manifest) {
            Some(layer) => {
                let document = Document::parse(&self.read_layer(repository, layer).await?);
                Some(document.map_err(ApiError::UnreadableSetting)?)
            }
            None if rules.is_some() => None,
            None => return Err(missing(SETTING_TYPE)),
        };
        Ok(joined(upstream, rules, revision))
    }

    async fn rules(
        &self,
        repository: &Repository,
        manifest: &Manifest,
    ) -> Result<Option<Settings>, ApiError> {
        let Some(layer) = manifest.layers().iter().find(|layer| layer.media_type == RULES_TYPE) else {
            return Ok(None);
        };
        let fields =
            serde_json::from_slice(&self.read_layer(repository, layer).await?).map_err(Invalid::Json);
        fields.and_then(pypi::read).map(Some).map_err(|error| {
            ApiError::UnreadableSetting(format!(
                "its rules, which PUT /settings replaces, are invalid: {error}"
            ))
        })
    }

    async fn read_layer(&self, repository: &Repository, layer: &Descriptor) -> Result<Bytes, ApiError> {
        let content = self.registry.blob(repository.content(), &layer.digest).await?;
        let content = content.ok_or_else(|| missing(layer.media_type.as_str()))?;
        to_bytes(content, BYTES_MAX).await.map_err(ApiError::internal)
    }
}

fn joined(document: Option<Document>, rules: Option<Settings>, revision: Digest) -> Settings {
    let upstream = document.map(|document| document.url.into());
    Settings { upstream, revision: Some(revision), ..rules.unwrap_or_else(pypi::defaults) }
}

async fn write(
    writer: &RegistryClient,
    repository: &Repository,
    upstream: Option<Document>,
    rules: Option<Settings>,
    expected: Precondition,
) -> Result<Option<Settings>, ApiError> {
    let config_media_type = CONFIG_TYPE.parse().map_err(ApiError::internal)?;
    let mut image = Image { config_media_type, layers: Vec::new(), annotations: BTreeMap::new() };
    if let Some(document) = &upstream {
        let kind = if rules.as_ref().is_some_and(rules::restrict) { RESTRICTED_TYPE } else { SETTING_TYPE };
        image.layers.push(write_layer(writer, repository, kind, document).await?);
    }
    if let Some(rules) = &rules {
        image.layers.push(write_layer(writer, repository, RULES_TYPE, &pypi::rules(rules)).await?);
        if (upstream.is_some() && !rules.merged.is_empty()) || !rules.includes.is_empty() {
            image.layers.push(write_layer(writer, repository, MERGED_TYPE, &rules.merged).await?);
        }
        if let Precondition::Only(previous) = expected {
            image = image.annotated(PREVIOUS, previous);
        }
    }
    let tagged = without_quota(writer.put_image_if(repository.content(), &tag()?, &image, expected)).await?;
    Ok(tagged.map(|tagged| {
        let url = upstream.as_ref().map(|document| document.url.as_str());
        info!(%repository, upstream = url, "The upstream index of a repository was set");
        joined(upstream, rules, tagged.manifest)
    }))
}

async fn write_layer(
    writer: &RegistryClient,
    repository: &Repository,
    kind: &str,
    content: &impl Serialize,
) -> Result<Descriptor, ApiError> {
    let content = serde_json::to_vec(content).map_err(ApiError::internal)?;
    let size = content.len() as u64;
    let digest = without_quota(writer.put_blob(repository.content(), content.into())).await?;
    let media_type = kind.parse().map_err(ApiError::internal)?;
    Ok(Descriptor { media_type, digest, size, artifact_type: None, annotations: BTreeMap::new() })
}

fn tag() -> Result<Tag, ClientError> {
    TAG.parse().map_err(|_| ClientError::Nonsense("invalid built-in tag of settings"))
}

fn missing(kind: &str) -> ApiError {
    ApiError::UnreadableSetting(format!("it has no layer of the type {kind}"))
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

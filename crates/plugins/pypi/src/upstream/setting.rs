//! The upstream index of a repository and the rules for it: one manifest in the registry, so that every instance and the
//! policy can read it, and both change at once.

use std::collections::BTreeMap;

use axum::body::to_bytes;
use bytes::Bytes;
use gossamer_sdk::{
    ClientError, Deleted, Descriptor, Digest, Format, Image, Manifest, Precondition, Reference, Tag,
};
use serde::{Deserialize, Serialize};
use tracing::info;
use url::Url;

use super::{CONFIG_TYPE, Rules, Upstreams};
use crate::error::ApiError;
use crate::names::{Place, Repository};

/// The tag of the manifest, beside the list of projects, and the type of the document's layer. The policy looks for both.
const TAG: &str = "upstream";
const SETTING_TYPE: &str = "application/vnd.gossamer.pypi.upstream.v1+json";

/// The type of the same document while rules may withhold something. The policy then leaves fetched files to the plugin.
/// Policies and instances that know no rules find no upstream, and so serve nothing of it.
const RESTRICTED_TYPE: &str = "application/vnd.gossamer.pypi.upstream.restricted.v1+json";

/// A layer of its own, because fetched files are tagged by the document's digest.
const RULES_TYPE: &str = "application/vnd.gossamer.pypi.upstream.rules.v1+json";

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

/// The settings of any repository.
#[derive(Debug, Default)]
pub(crate) struct Settings {
    /// With its digest.
    pub(crate) upstream: Option<(Document, Digest)>,
    pub(crate) rules: Rules,
    /// Digest of the manifest, if anything is stored.
    pub(crate) revision: Option<Digest>,
}

/// The upstream index of a repository that has one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Setting {
    pub(crate) document: Document,
    /// Digest of the document in the registry.
    pub(crate) digest: Digest,
    pub(super) rules: Rules,
    revision: Digest,
}

// === impl Upstreams ===

impl Upstreams {
    /// The upstream of a repository; an error if it has none.
    pub(crate) async fn setting(&self, repository: &Repository) -> Result<Setting, ApiError> {
        let none = || ApiError::NotFound(format!("an upstream of {repository}"));
        self.settings(repository).await?.of_upstream().ok_or_else(none)
    }

    pub(crate) async fn settings(&self, repository: &Repository) -> Result<Settings, ApiError> {
        let found = self.for_user.manifest(repository.content(), &Reference::Tag(tag()?)).await?;
        let Some((revision, manifest)) = found else { return Ok(Settings::default()) };
        let rules = self.rules(repository, &manifest).await?;
        let upstream = match document_layer(&manifest) {
            Some(layer) => {
                let document = Document::parse(&self.read_layer(repository, layer).await?);
                Some((document.map_err(ApiError::UnreadableSetting)?, layer.digest))
            }
            None if rules.is_some() => None,
            None => return Err(missing(SETTING_TYPE)),
        };
        Ok(Settings { upstream, rules: rules.unwrap_or_default(), revision: Some(revision) })
    }

    /// Stores a client's document, and keeps the rules.
    pub(crate) async fn set(&self, repository: &Repository, text: &[u8]) -> Result<(), ApiError> {
        let document = Document::parse(text).map_err(ApiError::Invalid)?;
        for _ in 0..ATTEMPTS_MAX {
            let found = self.registry.manifest(repository.content(), &Reference::Tag(tag()?)).await?;
            let (rules, expected) = match found {
                Some((revision, manifest)) => {
                    (self.rules(repository, &manifest).await?, Precondition::Only(revision))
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
        let found = self.for_user.manifest(repository.content(), &Reference::Tag(tag()?)).await?;
        let Some((digest, manifest)) = found else { return Ok(false) };
        match self.rules(repository, &manifest).await? {
            Some(_) if document_layer(&manifest).is_none() => Ok(false),
            Some(rules) if rules != Rules::default() => {
                let stored = self.store(repository, None, Some(rules), Precondition::Only(digest)).await?;
                stored.map(|_| true).ok_or_else(contended)
            }
            Some(_) | None => {
                let deleted = self.for_user.delete_manifest(repository.content(), &digest).await?;
                info!(%repository, "The upstream index of a repository was removed");
                Ok(matches!(deleted, Deleted::Now(_)))
            }
        }
    }

    /// None if the stored settings are not the expected ones. Whether the address may be reached is checked again for
    /// each request.
    pub(crate) async fn store(
        &self,
        repository: &Repository,
        document: Option<Document>,
        rules: Option<Rules>,
        expected: Precondition,
    ) -> Result<Option<Settings>, ApiError> {
        let config_media_type = CONFIG_TYPE.parse().map_err(ApiError::internal)?;
        let mut image = Image { config_media_type, layers: Vec::new(), annotations: BTreeMap::new() };
        if let Some(document) = &document {
            self.check_address(repository, document, None).await?;
            let kind =
                if rules.as_ref().is_some_and(Rules::restrict) { RESTRICTED_TYPE } else { SETTING_TYPE };
            image.layers.push(self.write_layer(repository, kind, document).await?);
        }
        let upstream = document.zip(image.layers.first().map(|layer| layer.digest));
        if let Some(rules) = &rules {
            image.layers.push(self.write_layer(repository, RULES_TYPE, rules).await?);
            if let Precondition::Only(previous) = expected {
                image = image.annotated(PREVIOUS, previous);
            }
        }
        let tagged = self.for_user.put_image_if(repository.content(), &tag()?, &image, expected).await?;
        Ok(tagged.map(|tagged| {
            let url = upstream.as_ref().map(|(document, _)| document.url.as_str());
            info!(%repository, upstream = url, "The upstream index of a repository was set");
            Settings { upstream, rules: rules.unwrap_or_default(), revision: Some(tagged.manifest) }
        }))
    }

    /// `allow` takes the place of the repository's stored leave to reach private networks.
    pub(crate) async fn check_address(
        &self,
        repository: &Repository,
        document: &Document,
        allow: Option<&[String]>,
    ) -> Result<(), ApiError> {
        let client = self.client.for_repository(repository.as_str());
        let refusal = client.refusal_of(&document.url, allow).await.map_err(without_core)?;
        refusal.map_or(Ok(()), |reason| Err(ApiError::Invalid(reason)))
    }

    /// The upstream's URL, and what has failed.
    pub(crate) async fn try_once(&self, repository: &Repository) -> Result<(Url, Option<String>), ApiError> {
        let url = self.setting(repository).await?.document.url;
        let client = self.client.for_repository(repository.as_str());
        let failure = client.try_upstream(&url).await.map_err(without_core)?;
        Ok((url, failure))
    }

    /// Under which a project's page counts as fresh. With the revisions, a shorter refresh or a new login applies at once.
    pub(super) async fn page_key(&self, place: &Place, setting: &Setting) -> String {
        let login = self.client_for(place).revision().await;
        format!("{place} {} {login:?}", setting.revision)
    }

    async fn rules(&self, repository: &Repository, manifest: &Manifest) -> Result<Option<Rules>, ApiError> {
        let Some(layer) = manifest.layers().iter().find(|layer| layer.media_type == RULES_TYPE) else {
            return Ok(None);
        };
        serde_json::from_slice(&self.read_layer(repository, layer).await?).map(Some).map_err(|error| {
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

    async fn write_layer(
        &self,
        repository: &Repository,
        kind: &str,
        content: &impl Serialize,
    ) -> Result<Descriptor, ApiError> {
        let content = serde_json::to_vec(content).map_err(ApiError::internal)?;
        let size = content.len() as u64;
        let digest = self.for_user.put_blob(repository.content(), content.into()).await?;
        let media_type = kind.parse().map_err(ApiError::internal)?;
        Ok(Descriptor { media_type, digest, size, artifact_type: None, annotations: BTreeMap::new() })
    }
}

fn tag() -> Result<Tag, ClientError> {
    TAG.parse().map_err(|_| ClientError::Nonsense("invalid built-in tag of settings"))
}

fn document_layer(manifest: &Manifest) -> Option<&Descriptor> {
    manifest
        .layers()
        .iter()
        .find(|layer| [SETTING_TYPE, RESTRICTED_TYPE].contains(&layer.media_type.as_str()))
}

fn missing(kind: &str) -> ApiError {
    ApiError::UnreadableSetting(format!("it has no layer of the type {kind}"))
}

fn without_core(error: gossamer_egress::SendError) -> ApiError {
    ClientError::Refused { status: reqwest::StatusCode::SERVICE_UNAVAILABLE, message: error.to_string() }
        .into()
}

fn contended() -> ApiError {
    ApiError::Conflict("somebody else is changing the settings; try again".to_owned())
}

// === impl Settings ===

impl Settings {
    pub(crate) fn of_upstream(self) -> Option<Setting> {
        let (document, digest) = self.upstream?;
        Some(Setting { document, digest, rules: self.rules, revision: self.revision? })
    }
}

// === impl Document ===

impl Document {
    pub(crate) fn new(url: &str) -> Result<Self, String> {
        Ok(Self { url: gossamer_format::rules::upstream_url(url)?, format: None })
    }

    pub(super) fn parse(text: &[u8]) -> Result<Self, String> {
        FORMAT.check_json(text).map_err(|newer| newer.to_string())?;
        let Self { url, format } =
            serde_json::from_slice(text).map_err(|error| format!("expected {{\"url\": …}}: {error}"))?;
        Ok(Self { format, ..Self::new(url.as_str())? })
    }

    /// The URL of a project's page at the upstream.
    pub(super) fn page(&self, project: &crate::names::Project) -> Option<Url> {
        self.url.join(&format!("{project}/")).ok()
    }
}

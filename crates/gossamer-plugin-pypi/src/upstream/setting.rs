//! The upstream index of a repository: a document in the registry, so that every instance and the policy can read it.

use std::collections::BTreeMap;

use axum::body::to_bytes;
use gossamer_sdk::{ClientError, Deleted, Descriptor, Digest, Format, Image, Precondition, Reference, Tag};
use reqwest::Method;
use serde::{Deserialize, Serialize};
use tracing::info;
use url::Url;

use super::{CONFIG_TYPE, Upstreams};
use crate::error::ApiError;
use crate::names::Repository;

/// The tag of the document, beside the list of projects, and the type of its layer. The policy looks for both.
const TAG: &str = "upstream";
const SETTING_TYPE: &str = "application/vnd.gossamer.pypi.upstream.v1+json";

const FORMAT: Format = Format::new("the document", 1);

/// Longest document, in bytes.
const BYTES_MAX: usize = 8 * 1024;

/// What a client sends and the registry stores.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Document {
    /// The URL of the index, up to and including `simple/`.
    url: Url,
    /// Not written while it is 1: the first release refuses unknown keys.
    #[serde(default, skip_serializing)]
    format: Option<u32>,
}

/// The upstream index of a repository.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Setting {
    pub(crate) document: Document,
    /// Digest of the document in the registry.
    pub(crate) digest: Digest,
}

// === impl Upstreams ===

impl Upstreams {
    /// The setting of a repository; an error if it has none.
    pub(crate) async fn setting(&self, repository: &Repository) -> Result<Setting, ApiError> {
        let none = || ApiError::NotFound(format!("an upstream of {repository}"));
        let reference = Reference::Tag(tag()?);
        let found = self.for_user.manifest(repository.content(), &reference).await?;
        let (_, manifest) = found.ok_or_else(none)?;
        let missing = || ApiError::UnreadableSetting(format!("it has no layer of the type {SETTING_TYPE}"));
        let layer = manifest.layers().iter().find(|layer| layer.media_type == SETTING_TYPE);
        let digest = layer.ok_or_else(missing)?.digest;
        let content = self.registry.blob(repository.content(), &digest).await?.ok_or_else(missing)?;
        let content = to_bytes(content, BYTES_MAX).await.map_err(ApiError::internal)?;
        let document = Document::parse(&content).map_err(ApiError::UnreadableSetting)?;
        Ok(Setting { document, digest })
    }

    /// Stores a client's setting. Whether the address may be reached is checked again for each request.
    pub(crate) async fn set(&self, repository: &Repository, text: &[u8]) -> Result<(), ApiError> {
        let document = Document::parse(text).map_err(ApiError::Invalid)?;
        let request = self.client.request(Method::GET, &document.url);
        request.map(drop).map_err(|error| ApiError::Invalid(error.to_string()))?;
        let content = serde_json::to_vec(&document).map_err(ApiError::internal)?;
        let size = content.len() as u64;
        let digest = self.for_user.put_blob(repository.content(), content.into()).await?;
        let media_type = SETTING_TYPE.parse().map_err(ApiError::internal)?;
        let annotations = BTreeMap::new();
        let image = Image {
            config_media_type: CONFIG_TYPE.parse().map_err(ApiError::internal)?,
            layers: vec![Descriptor { media_type, digest, size, artifact_type: None, annotations }],
            annotations: BTreeMap::new(),
        };
        self.for_user.put_image(repository.content(), &tag()?, &image, Precondition::Anything).await?;
        info!(%repository, upstream = %document.url, "The upstream index of a repository was set");
        Ok(())
    }

    /// Returns whether there was one.
    pub(crate) async fn unset(&self, repository: &Repository) -> Result<bool, ApiError> {
        let found = self.for_user.manifest(repository.content(), &Reference::Tag(tag()?)).await?;
        let Some((digest, _)) = found else { return Ok(false) };
        let deleted = self.for_user.delete_manifest(repository.content(), &digest).await?;
        info!(%repository, "The upstream index of a repository was removed");
        Ok(matches!(deleted, Deleted::Now(_)))
    }
}

fn tag() -> Result<Tag, ClientError> {
    TAG.parse().map_err(|_| ClientError::Nonsense("invalid built-in tag of settings"))
}

// === impl Document ===

impl Document {
    pub(super) fn parse(text: &[u8]) -> Result<Self, String> {
        FORMAT.check_json(text).map_err(|newer| newer.to_string())?;
        let Self { mut url, format } =
            serde_json::from_slice(text).map_err(|error| format!("expected {{\"url\": …}}: {error}"))?;
        if !matches!(url.scheme(), "http" | "https") || !url.has_host() {
            return Err("an upstream's url must begin with https:// or http:// and name a host".to_owned());
        }
        if !url.username().is_empty() || url.password().is_some() {
            return Err(
                "an upstream's url is not secret: put credentials into the file that GOSSAMER_NETRC names"
                    .to_owned(),
            );
        }
        if url.query().is_some() || url.fragment().is_some() {
            return Err("an upstream's url must have neither query nor fragment".to_owned());
        }
        if !url.path().ends_with('/') {
            url.set_path(&format!("{}/", url.path()));
        }
        Ok(Self { url, format })
    }

    /// The URL of a project's page at the upstream.
    pub(super) fn page(&self, project: &crate::names::Project) -> Option<Url> {
        self.url.join(&format!("{project}/")).ok()
    }
}

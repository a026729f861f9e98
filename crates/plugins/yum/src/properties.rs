//! The properties of a repository: which packages it accepts, and what it mirrors.
//!
//! The repository's record has them, so that every owner knows them.

use std::collections::BTreeMap;
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use gossamer_sdk::beskar::ApiError;
use gossamer_sdk::{ClientError, Context, Digest, DocumentError, sync};
use serde::{Deserialize, Deserializer, Serialize};
use url::Url;

use crate::elements::Codec;
use crate::repository::Repository;
use crate::variables::expand;
use gossamer_openpgp::Keyring;

/// The type of their stub. The plugin claims it, so that owners are notified of changes.
pub(crate) const PROPERTIES_CONFIG_TYPE: &str = "application/vnd.gossamer.yum.properties.v1+json";

/// The tag of their stub, next to the metadata. It is not a type of metadata.
pub(crate) const PROPERTIES_TAG: &str = "properties";

/// URLs per mirror. A list of mirrors counts as one.
const URLS_MAX: usize = 32;

/// The properties of a repository.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Properties {
    /// Not written while it is 1.
    #[serde(skip_serializing)]
    pub(crate) format: Option<u32>,
    /// Whether its content comes from an upstream, and only from there.
    pub(crate) mirror: bool,
    /// The upstream: base URLs or lists of mirrors, tried in any order.
    pub(crate) mirror_urls: Vec<String>,
    /// Armoured public keys in base64. If there are any, packages must be signed with one of them.
    pub(crate) gpg_key: String,
    /// Whether a mirror's `repomd.xml` must be signed, too. If unset, it must be once it has been.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) signed_metadata: Option<bool>,
    /// How long after one sync the next begins; 0 if syncs are only started by people.
    pub(crate) sync_every_seconds: u64,
    /// The share of its files that a sync may delete without confirmation.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) max_delete_percent: Option<u8>,
    /// Whether a sync goes on without the files that it cannot read.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) skip_unreadable: bool,
    /// Whether an upload may replace a published package, as in Beskar. The cores read it.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) replace_packages: bool,
    /// How the lists that are generated here are compressed.
    pub(crate) compression: Codec,
    /// The values of `$releasever`, `$basearch` and the like, in a mirror's URLs and in lists of mirrors.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) variables: BTreeMap<String, String>,
    /// More paths of the upstream to mirror, such as keys that nothing links to.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) extra_files: Vec<String>,
}

/// A requested change. Absent properties stay as they are.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct PropertiesChange {
    mirror: Option<bool>,
    mirror_urls: Option<Vec<String>>,
    gpg_key: Option<String>,
    /// `null` unsets it.
    #[serde(deserialize_with = "even_null")]
    signed_metadata: Option<Option<bool>>,
    sync_every_seconds: Option<u64>,
    max_delete_percent: Option<u8>,
    skip_unreadable: Option<bool>,
    replace_packages: Option<bool>,
    compression: Option<Codec>,
    variables: Option<BTreeMap<String, String>>,
    extra_files: Option<Vec<String>>,
}

/// Why the properties of a repository are not known. The defaults are no substitute: they accept unsigned packages.
#[derive(Debug, thiserror::Error)]
pub(crate) enum PropertiesError {
    #[error(transparent)]
    Registry(#[from] ClientError),
    #[error(
        "cannot read the repository's properties, so nothing in it changes: {reason}. To replace them, run \
         `gossamer repo set` with --force and --option gpg_key=KEYS, which may be empty (in the API: force and gpg_key)"
    )]
    Unreadable { manifest: Digest, reason: String },
}

impl From<PropertiesError> for ApiError {
    fn from(error: PropertiesError) -> Self {
        match error {
            PropertiesError::Registry(error) => error.into(),
            PropertiesError::Unreadable { .. } => Self::FailedPrecondition(error.to_string()),
        }
    }
}

// === impl PropertiesChange ===

impl PropertiesChange {
    /// Whether it says which keys packages must be signed with, be it none.
    pub(crate) fn sets_keys(&self) -> bool {
        self.gpg_key.is_some()
    }
}

// === impl Properties ===

impl Properties {
    pub(crate) fn safeguards(&self) -> Result<sync::Safeguards, ApiError> {
        sync::Safeguards::new(self.max_delete_percent, self.skip_unreadable)
    }

    /// Reads the properties of a repository, and their revision; none if they were never set.
    pub(crate) async fn read(
        context: &Context,
        repository: &Repository,
    ) -> Result<Option<(Digest, Self)>, PropertiesError> {
        sync::settings::read(&context.registry, repository.as_str()).await.map_err(|error| match error {
            DocumentError::Registry(error) => error.into(),
            DocumentError::Unreadable { manifest, reason } => {
                PropertiesError::Unreadable { manifest, reason }
            }
        })
    }

    /// Applies a requested change, if it is valid.
    pub(crate) fn changed(mut self, change: PropertiesChange) -> Result<Self, ApiError> {
        let PropertiesChange {
            mirror,
            mirror_urls,
            gpg_key,
            signed_metadata,
            sync_every_seconds,
            compression,
            variables,
            extra_files,
            max_delete_percent,
            skip_unreadable,
            replace_packages,
        } = change;
        self.replace_packages = replace_packages.unwrap_or(self.replace_packages);
        self.max_delete_percent = max_delete_percent.or(self.max_delete_percent);
        self.skip_unreadable = skip_unreadable.unwrap_or(self.skip_unreadable);
        self.safeguards()?;
        self.variables = variables.unwrap_or(self.variables);
        self.extra_files = extra_files.unwrap_or(self.extra_files);
        self.mirror = mirror.unwrap_or(self.mirror);
        self.mirror_urls = mirror_urls.unwrap_or(self.mirror_urls);
        self.gpg_key = gpg_key.unwrap_or(self.gpg_key);
        self.signed_metadata = signed_metadata.unwrap_or(self.signed_metadata);
        self.sync_every_seconds = sync_every_seconds.unwrap_or(self.sync_every_seconds);
        self.compression = compression.unwrap_or(self.compression);
        let invalid = |text: String| ApiError::InvalidArgument(text);
        if self.keys().map_err(invalid)?.is_none() && self.signed_metadata == Some(true) {
            return Err(invalid("signed_metadata has no effect without a gpg_key".to_owned()));
        }
        if self.mirror_urls.len() > URLS_MAX {
            return Err(invalid(format!("a mirror has at most {URLS_MAX} URLs")));
        }
        for url in &self.mirror_urls {
            let url = upstream(&expand(url, &self.variables).map_err(invalid)?).map_err(invalid)?;
            if !url.username().is_empty() || url.password().is_some() {
                let advice = "everyone who may pull can read it; give credentials to `gossamer repo set`, \
                    or pass them to sync:url";
                return Err(invalid(format!("the URL at {} has a password: {advice}", host(&url))));
            }
        }
        for path in &self.extra_files {
            path.parse::<gossamer_sdk::layout::FileName>()
                .map_err(|error| invalid(format!("extra_files: {error}")))?;
        }
        sync::check_interval(self.sync_every_seconds)?;
        Ok(self)
    }

    /// The keys with which packages must be signed, if there are any; or why they are invalid.
    pub(crate) fn keys(&self) -> Result<Option<Arc<Keyring>>, String> {
        if self.gpg_key.is_empty() {
            return Ok(None);
        }
        let decoded = BASE64.decode(&self.gpg_key).map_err(|_| "gpg_key is not in base64".to_owned())?;
        let text = String::from_utf8(decoded).map_err(|_| "gpg_key is not armoured".to_owned())?;
        let keys = Keyring::parse(&text).map_err(|error| format!("gpg_key: {error}"))?;
        Ok(Some(Arc::new(keys)))
    }
}

/// Distinguishes a property that is `null` from one that is absent.
fn even_null<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Option<bool>>, D::Error> {
    Option::deserialize(deserializer).map(Some)
}

/// The current keys of a repository.
pub(crate) async fn keys(
    context: &Context,
    repository: &Repository,
) -> Result<Option<Arc<Keyring>>, PropertiesError> {
    let found = Properties::read(context, repository).await?;
    let properties = found.map(|(_, properties)| properties).unwrap_or_default();
    properties.keys().map_err(|_| ClientError::Nonsense("the keys of the repository are invalid").into())
}

/// Rejects changes to a mirror. Returns the keys with which packages must be signed, if there are any.
pub(crate) async fn for_uploads(
    context: &Context,
    repository: &Repository,
) -> Result<Option<Arc<Keyring>>, ApiError> {
    let properties =
        Properties::read(context, repository).await?.map(|(_, properties)| properties).unwrap_or_default();
    if properties.mirror {
        let text = format!("{repository} is a mirror: its packages are those of its upstream");
        return Err(ApiError::FailedPrecondition(text));
    }
    properties.keys().map_err(ApiError::FailedPrecondition)
}

/// Parses a URL to mirror from.
pub(crate) fn upstream(text: &str) -> Result<Url, String> {
    let url: Url = text.parse().map_err(|error| format!("invalid mirror URL: {error}"))?;
    let is_http = matches!(url.scheme(), "http" | "https") && url.host().is_some();
    if is_http { Ok(url) } else { Err(format!("a mirror URL must be http or https, not {}", url.scheme())) }
}

/// The part of a URL that may be shown to everyone.
pub(crate) fn host(url: &Url) -> &str {
    url.host_str().unwrap_or_default()
}

//! Settings and other small documents of a repository. They are kept in the registry, so that every owner knows them.

use std::collections::BTreeMap;

use futures::future::BoxFuture;
use gossamer_events::owner_key;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tracing::debug;

use crate::beskar::ApiError;
use crate::{
    ClientError, Digest, Format, Image, Manifest, Precondition, Reference, RegistryClient, RepositoryName,
    Tag, Tagged,
};

pub(crate) const FORMAT: Format = Format::new("the document", 1);

/// Cores store a manifest with this annotation only for a user who has the rights that it lists.
const REQUIRES: &str = "dev.gossamer.access.requires";

/// Where a document is: as JSON in an annotation of a manifest without layers.
#[derive(Clone, Copy, Debug)]
pub struct Document {
    tag: &'static str,
    config_type: &'static str,
    annotation: &'static str,
    requires: Option<(&'static str, &'static [&'static str])>,
}

/// Why a document is not known. Defaults are no substitute for it: they may allow more.
#[derive(Debug, thiserror::Error)]
pub enum DocumentError {
    #[error(transparent)]
    Registry(#[from] ClientError),
    #[error(
        "cannot read the stored settings, so nothing changes until they are replaced, which for a mirror takes --force: {reason}"
    )]
    Unreadable { manifest: Digest, reason: String },
}

impl Document {
    /// If the plugin claims `config_type`, the owner gets an event for each change.
    pub const fn new(tag: &'static str, config_type: &'static str, annotation: &'static str) -> Self {
        Self { tag, config_type, annotation, requires: None }
    }

    /// For a document that makes the plugin change content when no user is present. It counts only if its author had
    /// these rights, such as `update,delete`, on these parts of the repository, such as `/files`; `""` is the whole.
    pub const fn requiring(self, rights: &'static str, parts: &'static [&'static str]) -> Self {
        Self { requires: Some((rights, parts)), ..self }
    }

    /// The value in a manifest, or why there is none.
    pub fn parse<T: DeserializeOwned>(&self, manifest: &Manifest) -> Result<T, String> {
        let text = manifest.annotations().get(self.annotation);
        let text = text.ok_or_else(|| format!("the annotation {} is missing", self.annotation))?;
        FORMAT.from_json(text.as_bytes()).map_err(|error| error.to_string())
    }

    /// The document and its manifest; none if it was never written.
    pub async fn read<T: DeserializeOwned>(
        &self,
        registry: &RegistryClient,
        place: &RepositoryName,
    ) -> Result<Option<(Digest, T)>, DocumentError> {
        let Some((digest, manifest)) = self.manifest(registry, place).await? else { return Ok(None) };
        let unreadable = |reason| DocumentError::Unreadable { manifest: digest, reason };
        Ok(Some((digest, self.parse(&manifest).map_err(unreadable)?)))
    }

    /// Like [`read`](Self::read), but none for a damaged document too. One of a newer release is still an error.
    pub(crate) async fn read_intact<T: DeserializeOwned>(
        &self,
        registry: &RegistryClient,
        place: &RepositoryName,
    ) -> Result<Option<T>, DocumentError> {
        let (digest, manifest) = match self.manifest(registry, place).await {
            Ok(Some(found)) => found,
            Ok(None) | Err(DocumentError::Unreadable { .. }) => return Ok(None),
            Err(error) => return Err(error),
        };
        if let Some(text) = manifest.annotations().get(self.annotation)
            && let Err(newer) = FORMAT.check_json(text.as_bytes())
        {
            return Err(DocumentError::Unreadable { manifest: digest, reason: newer.to_string() });
        }
        Ok(self.parse(&manifest).ok())
    }

    /// The document's manifest, if its author's rights were checked.
    fn manifest<'a>(
        &'a self,
        registry: &'a RegistryClient,
        place: &'a RepositoryName,
    ) -> BoxFuture<'a, Result<Option<(Digest, Manifest)>, DocumentError>> {
        Box::pin(async move {
            let Some((digest, manifest)) = registry.manifest(place, &Reference::Tag(self.tag()?)).await?
            else {
                return Ok(None);
            };
            if self
                .requirement(place)
                .is_some_and(|required| manifest.annotations().get(REQUIRES) != Some(&required))
            {
                let reason = "they were stored without a check of their author's rights".to_owned();
                return Err(DocumentError::Unreadable { manifest: digest, reason });
            }
            Ok(Some((digest, manifest)))
        })
    }

    /// Stores a document, unless another writer has changed it since it was read.
    pub async fn write(
        &self,
        registry: &RegistryClient,
        place: &RepositoryName,
        value: &(impl Serialize + Sync),
        precondition: Precondition,
    ) -> Result<Tagged, ApiError> {
        let text = serde_json::to_string(value).map_err(ApiError::internal)?;
        self.write_json(registry, place, text, precondition).await
    }

    fn write_json<'a>(
        &'a self,
        registry: &'a RegistryClient,
        place: &'a RepositoryName,
        text: String,
        precondition: Precondition,
    ) -> BoxFuture<'a, Result<Tagged, ApiError>> {
        Box::pin(async move {
            let mut annotations = BTreeMap::from([(self.annotation.to_owned(), text)]);
            annotations.extend(self.requirement(place).map(|required| (REQUIRES.to_owned(), required)));
            let config_media_type = self.config_type.parse().map_err(ApiError::internal)?;
            let image = Image { config_media_type, layers: Vec::new(), annotations };
            let written =
                crate::without_quota(registry.put_image_if(place, &self.tag()?, &image, precondition))
                    .await?;
            written.ok_or_else(|| ApiError::Aborted("the repository was changed at the same time".to_owned()))
        })
    }

    /// Stores a document that has one writer and changes often, and deletes the one before it.
    pub async fn replace(
        &self,
        registry: &RegistryClient,
        place: &RepositoryName,
        value: &(impl Serialize + Sync),
    ) -> Result<(), ApiError> {
        let old = registry.manifest(place, &Reference::Tag(self.tag()?)).await?.map(|(old, _)| old);
        let new = self.write(registry, place, value, Precondition::Anything).await?.manifest;
        if let Some(old) = old.filter(|old| *old != new)
            && let Err(error) = registry.delete_manifest(place, &old).await
        {
            debug!(%place, %error, "A replaced document stays in the registry");
        }
        Ok(())
    }

    fn requirement(&self, place: &RepositoryName) -> Option<String> {
        let (rights, parts) = self.requires?;
        Some(
            parts
                .iter()
                .map(|part| format!("{}{part}:{rights}", owner_key(place)))
                .collect::<Vec<_>>()
                .join(" "),
        )
    }

    fn tag(&self) -> Result<Tag, ClientError> {
        self.tag.parse().map_err(|_| ClientError::Nonsense("invalid tag of a document"))
    }
}

impl From<DocumentError> for ApiError {
    fn from(error: DocumentError) -> Self {
        match error {
            DocumentError::Registry(error) => error.into(),
            DocumentError::Unreadable { .. } => Self::FailedPrecondition(error.to_string()),
        }
    }
}

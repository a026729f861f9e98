//! Reads and writes the manifests of sources.

use std::collections::BTreeMap;

use anyhow::Context as _;
use bytes::Bytes;
use gossamer_guards::source::{self, LAYER, LAYER_BYTES_MAX, NAMES, REPOSITORY, STATE, Source};
use gossamer_sdk::beskar::ApiError;
use gossamer_sdk::{
    ClientError, Descriptor, Digest, Image, Precondition, RegistryClient, RepositoryName, Tag,
};
use tracing::debug;

use crate::table::Table;

const CONFIG_TYPE: &str = "application/vnd.gossamer.advisories.source.v1+json";
const LAYER_TYPE: &str = "application/vnd.gossamer.advisories.layer.v1";
const NAME: &str = "dev.gossamer.advisories.name";
const UNREADABLE: &str = "cannot read the stored advisories; if that lasts, add the source again";

pub(crate) type Layers = BTreeMap<String, Descriptor>;

pub(crate) struct Store {
    as_user: RegistryClient,
    registry: RegistryClient,
    repository: RepositoryName,
}

pub(crate) struct Stored {
    pub(crate) manifest: Digest,
    pub(crate) source: Result<Source, String>,
    pub(crate) layers: Layers,
}

impl Store {
    pub(crate) fn new(registry: &RegistryClient) -> anyhow::Result<Self> {
        Ok(Self {
            as_user: registry.clone(),
            registry: registry.as_plugin(),
            repository: REPOSITORY.parse()?,
        })
    }

    /// Cores let no other user write here.
    pub(crate) async fn require_administrator(&self) -> Result<(), ClientError> {
        self.as_user.put_blob(&self.repository, Bytes::from_static(b"{}")).await.map(drop)
    }

    pub(crate) async fn names(&self) -> Result<Vec<Tag>, ClientError> {
        self.registry.tags(&self.repository).await
    }

    pub(crate) async fn read(&self, name: &Tag) -> Result<Option<Stored>, ClientError> {
        let found = self.registry.manifest(&self.repository, &name.clone().into()).await?;
        Ok(found.map(|(manifest, it)| Stored {
            manifest,
            source: Source::of(&it),
            layers: source::layers(&it),
        }))
    }

    pub(crate) async fn table(&self, directory: &str, layers: &Layers) -> anyhow::Result<Table> {
        let mut table = Table::new(directory);
        for (name, layer) in layers {
            if name.rsplit_once('/').is_some_and(|(own, _)| own == directory) {
                table.shards.insert(name.clone(), self.layer(layer).await.context(UNREADABLE)?);
            }
        }
        Ok(table)
    }

    /// Empty before the first sync.
    pub(crate) async fn package_names(&self, layers: &Layers) -> anyhow::Result<Bytes> {
        let Some(layer) = layers.get(NAMES) else { return Ok(Bytes::new()) };
        self.layer(layer).await.context(UNREADABLE)
    }

    async fn layer(&self, layer: &Descriptor) -> anyhow::Result<Bytes> {
        let body = self.registry.blob(&self.repository, &layer.digest).await?.context("a part is missing")?;
        Ok(axum::body::to_bytes(body, LAYER_BYTES_MAX as usize).await?)
    }

    /// Uploads those that differ from the `present` ones.
    pub(crate) async fn put_layers(
        &self,
        contents: BTreeMap<String, Bytes>,
        present: &Layers,
    ) -> anyhow::Result<Layers> {
        let mut layers = Layers::new();
        for (name, content) in contents {
            let layer = Descriptor {
                media_type: LAYER_TYPE.parse()?,
                digest: Digest::sha256(&content),
                size: content.len() as u64,
                artifact_type: None,
                annotations: [(LAYER.to_owned(), name.clone())].into(),
            };
            if present.get(&name) != Some(&layer) {
                self.registry.put_blob(&self.repository, content).await?;
            }
            layers.insert(name, layer);
        }
        Ok(layers)
    }

    pub(crate) async fn replace(
        &self,
        name: &Tag,
        old: Option<Digest>,
        source: &Source,
        layers: Layers,
    ) -> anyhow::Result<()> {
        // With its name in it, no manifest has two tags, so deleting one cannot remove another source.
        let annotations =
            [(STATE.to_owned(), serde_json::to_string(source)?), (NAME.to_owned(), name.to_string())];
        let image = Image {
            config_media_type: CONFIG_TYPE.parse()?,
            layers: layers.into_values().collect(),
            annotations: annotations.into(),
        };
        let precondition = old.map_or(Precondition::Nothing, Precondition::Only);
        let new = self.registry.put_image_if(&self.repository, name, &image, precondition).await?;
        let new = new.context("the source was synced, changed or removed at the same time: try again")?;
        if let Some(old) = old.filter(|old| *old != new.manifest)
            && let Err(error) = self.registry.delete_manifest(&self.repository, &old).await
        {
            debug!(%error, "Replaced advisories stay in the registry");
        }
        Ok(())
    }

    pub(crate) async fn remove(&self, name: &Tag) -> Result<(), ApiError> {
        let mut stored =
            self.read(name).await?.ok_or_else(|| ApiError::NotFound(format!("the source {name}")))?;
        loop {
            self.as_user.delete_manifest(&self.repository, &stored.manifest).await?;
            // A sync may have just replaced it.
            let Some(next) = self.read(name).await? else { return Ok(()) };
            stored = next;
        }
    }
}

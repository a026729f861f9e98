//! The last sync of a mirror in the registry, from where the next owner of the repository takes it over.

use std::collections::BTreeMap;

use gossamer_sdk::beskar::ApiError;
use gossamer_sdk::{ClientError, Context, Format, Image, Present, Reference, Tag};

use crate::publish;
use crate::repository::Repository;
use crate::table::mirrors::LastSync;

/// The tag of the artifact, next to the metadata. It is not a type of metadata.
pub(crate) const SYNC_TAG: &str = "sync";

/// The config media type of the artifact. No plugin claims it, so storing it creates no event.
const SYNC_CONFIG_TYPE: &str = "application/vnd.gossamer.yum.sync.v1+json";

/// The annotation of the manifest that holds the state, as JSON.
const ANNOTATION: &str = "dev.gossamer.yum.sync";

const FORMAT: Format = Format::new("the record of the last sync", 1);

// === impl LastSync ===

impl LastSync {
    /// The last sync of a repository, by whichever instance; none if there was none.
    pub(super) async fn read(context: &Context, repository: &Repository) -> Result<Option<Self>, ApiError> {
        let found = context.registry.manifest(repository.repodata(), &Reference::Tag(tag()?)).await?;
        let text = found.as_ref().and_then(|(_, manifest)| manifest.annotations().get(ANNOTATION));
        let Some(text) = text else { return Ok(None) };
        FORMAT
            .check_json(text.as_bytes())
            .map_err(|newer| ApiError::FailedPrecondition(newer.to_string()))?;
        // Losing a damaged record costs no more than an early sync.
        Ok(serde_json::from_str(text).ok())
    }

    pub(super) async fn write(&self, context: &Context, repository: &Repository) -> Result<(), ClientError> {
        let text = serde_json::to_string(self).map_err(|_| ClientError::Nonsense("a sync is not JSON"))?;
        let image = Image {
            config_media_type: SYNC_CONFIG_TYPE
                .parse()
                .map_err(|_| ClientError::Nonsense("invalid built-in type of syncs"))?,
            layers: Vec::new(),
            annotations: BTreeMap::from([(ANNOTATION.to_owned(), text)]),
        };
        let (registry, name, tag) = (&context.registry, repository.repodata(), tag()?);
        let replaced = registry.manifest(name, &Reference::Tag(tag.clone())).await?;
        let tagged = registry.put_image(name, &tag, &image, Present::Anything).await?;
        publish::remove_replaced(context, repository, replaced.map(|(digest, _)| digest), tagged.manifest)
            .await;
        Ok(())
    }
}

fn tag() -> Result<Tag, ClientError> {
    SYNC_TAG.parse().map_err(|_| ClientError::Nonsense("invalid built-in tag of syncs"))
}

//! A distribution file in the registry: one manifest with everything that the index shows.

use std::collections::BTreeMap;

use gossamer_sdk::files::calls::Query;
use gossamer_sdk::files::facts::FACTS;
use gossamer_sdk::{ClientError, Descriptor, Digest, Image, Manifest, MediaType, RegistryClient};
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use crate::filename::{FileName, InvalidFileName};
use crate::names::Place;

/// The config media type of a file's manifest, which the plugin claims.
pub(crate) const CONFIG_TYPE: &str = "application/vnd.gossamer.pypi.file.v1.config+json";

/// The media types of the file itself and of the METADATA in it (PEP 658). The policy looks for them.
pub(crate) const FILE_TYPE: &str = "application/vnd.gossamer.pypi.file.v1";
pub(crate) const METADATA_TYPE: &str = "application/vnd.gossamer.pypi.metadata.v1";

/// Annotations (image-spec, "Pre-Defined Annotation Keys").
pub(crate) const TITLE: &str = "org.opencontainers.image.title";
const CREATED: &str = "org.opencontainers.image.created";
const VERSION: &str = "org.opencontainers.image.version";

/// Our own annotations.
const REQUIRES_PYTHON: &str = "vnd.gossamer.pypi.requires-python";
/// Present if the file is yanked (PEP 592); the value is the reason, which may be empty.
const YANKED: &str = "vnd.gossamer.pypi.yanked";

/// One distribution file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct File {
    pub(crate) name: FileName,
    pub(crate) content: Blob,
    pub(crate) metadata: Option<Blob>,
    /// From the file's metadata.
    pub(crate) requires_python: Option<String>,
    pub(crate) uploaded: OffsetDateTime,
    pub(crate) yanked: Option<String>,
    /// JSON for the console. Earlier releases stored none.
    pub(crate) facts: Option<String>,
}

/// Content in the registry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Blob {
    pub(crate) digest: Digest,
    /// In bytes.
    pub(crate) size: u64,
}

/// The manifest does not describe a distribution file.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum NoFile {
    #[error("it has no layer of the type {FILE_TYPE}")]
    NoLayer,
    #[error("its layer has no title")]
    NoTitle,
    #[error("its title is not a valid name")]
    Title(#[from] InvalidFileName),
}

// === impl File ===

impl File {
    /// The manifest that represents the file in the registry.
    pub(crate) fn image(&self) -> Result<Image, gossamer_sdk::InvalidMediaType> {
        let Self { name, content, metadata, requires_python, uploaded, yanked, facts } = self;
        let mut content = content.descriptor(FILE_TYPE, name.as_str().to_owned())?;
        content.annotations.extend(facts.clone().map(|facts| (FACTS.to_owned(), facts)));
        let mut layers = vec![content];
        if let Some(metadata) = metadata {
            layers.push(metadata.descriptor(METADATA_TYPE, format!("{name}.metadata"))?);
        }
        let mut annotations = BTreeMap::from([(VERSION.to_owned(), name.version.to_string())]);
        annotations.extend(written(*uploaded).map(|time| (CREATED.to_owned(), time)));
        annotations.extend(requires_python.clone().map(|python| (REQUIRES_PYTHON.to_owned(), python)));
        annotations.extend(yanked.clone().map(|reason| (YANKED.to_owned(), reason)));
        Ok(Image { config_media_type: CONFIG_TYPE.parse()?, layers, annotations })
    }

    /// The file that a manifest represents.
    pub(crate) fn read(manifest: &Manifest) -> Result<Self, NoFile> {
        let layer = |kind: &str| manifest.layers().iter().find(|layer| layer.media_type == kind);
        let annotation = |key: &str| manifest.annotations().get(key).cloned();
        let content = layer(FILE_TYPE).ok_or(NoFile::NoLayer)?;
        let uploaded = annotation(CREATED).and_then(|text| OffsetDateTime::parse(&text, &Rfc3339).ok());
        Ok(Self {
            name: content.annotations.get(TITLE).ok_or(NoFile::NoTitle)?.parse()?,
            content: Blob::of(content),
            metadata: layer(METADATA_TYPE).map(Blob::of),
            requires_python: annotation(REQUIRES_PYTHON),
            uploaded: uploaded.unwrap_or(OffsetDateTime::UNIX_EPOCH),
            yanked: annotation(YANKED),
            facts: content.annotations.get(FACTS).cloned(),
        })
    }
}

/// Formats a time as in the index and the manifests: whole seconds, UTC.
pub(crate) fn written(time: OffsetDateTime) -> Option<String> {
    time.to_offset(time::UtcOffset::UTC).replace_nanosecond(0).ok()?.format(&Rfc3339).ok()
}

/// The files of a project, with their content. Its page would lack those that have just been promoted or brought back.
pub(crate) async fn stored(
    registry: &RegistryClient,
    place: &Place,
) -> Result<Vec<(FileName, Digest)>, ClientError> {
    let (mut stored, mut query) = (Vec::new(), Query::default());
    loop {
        let page = registry.as_plugin().list_files(place.registry(), &query).await?;
        let files = page.files.iter().filter(|file| file.media_type == FILE_TYPE);
        stored.extend(files.filter_map(|file| Some((file.name.as_str().parse().ok()?, file.digest))));
        query.after = page.next;
        if query.after.is_none() {
            return Ok(stored);
        }
    }
}

// === impl Blob ===

impl Blob {
    fn of(layer: &Descriptor) -> Self {
        Self { digest: layer.digest, size: layer.size }
    }

    fn descriptor(&self, kind: &str, title: String) -> Result<Descriptor, gossamer_sdk::InvalidMediaType> {
        let media_type: MediaType = kind.parse()?;
        let annotations = BTreeMap::from([(TITLE.to_owned(), title)]);
        Ok(Descriptor { media_type, digest: self.digest, size: self.size, artifact_type: None, annotations })
    }
}

#[cfg(test)]
pub(crate) mod tests;

//! A stored manifest, and the author of a change.

use bytes::Bytes;
use gossamer_events::Origin;
use gossamer_oci::{Descriptor, Digest, Manifest, ManifestKind, MediaType, Tag};

use crate::Error;

/// A stored manifest.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ManifestRow {
    pub(crate) digest: Digest,
    pub(crate) media_type: MediaType,
    pub(crate) content: Bytes,
}

/// A manifest, both as it was pushed and parsed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredManifest {
    pub digest: Digest,
    pub content: Bytes,
    pub manifest: Manifest,
}

/// A tag and the manifest that it points at, as it was pushed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TaggedManifest {
    pub tag: Tag,
    pub digest: Digest,
    pub media_type: MediaType,
    pub content: Bytes,
}

/// Who made a change, and its trace context, for the event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Author {
    pub origin: Origin,
    pub traceparent: Option<String>,
    /// The fence that a plugin received when it became the owner of the repository. The write is refused once the
    /// repository has a new owner.
    pub fence: Option<u64>,
}

// === impl StoredManifest ===

impl StoredManifest {
    /// Its descriptor in a list of referrers.
    pub fn descriptor(&self) -> Descriptor {
        self.manifest.descriptor(self.digest, self.content.len() as u64)
    }

    /// The media type by which events of the manifest are routed: the artifact's type; for an index without one, the
    /// media type of indexes.
    pub(crate) fn routed_by(&self) -> Option<&MediaType> {
        let is_index = matches!(self.manifest.kind(), ManifestKind::Index { .. });
        self.manifest.event_media_type().or_else(|| is_index.then(|| self.manifest.media_type()))
    }

    /// # Errors
    /// [`Error::Catalog`] if the stored manifest is no longer valid.
    pub(crate) fn from_row(row: ManifestRow) -> Result<Self, Error> {
        let ManifestRow { digest, media_type, content } = row;
        let manifest = Manifest::parse(&content, Some(&media_type));
        let manifest = manifest.map_err(|error| Error::Catalog(Box::new(error)))?;
        Ok(Self { digest, content, manifest })
    }
}

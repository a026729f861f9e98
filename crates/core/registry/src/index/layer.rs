//! What a download needs of a file's manifest, in a third of the memory.

use gossamer_oci::{Descriptor, Digest, Manifest, MediaType};

const TITLE: &str = "org.opencontainers.image.title";

/// The layer of a manifest that has no other.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct OnlyLayer {
    pub(crate) digest: Digest,
    pub(crate) media_type: MediaType,
    pub(crate) title: Option<Box<str>>,
}

impl OnlyLayer {
    pub(crate) fn of(manifest: &Manifest) -> Option<Self> {
        let [layer] = manifest.layers() else { return None };
        let title = Self::title_of(layer).map(Into::into);
        Some(Self { digest: layer.digest, media_type: layer.media_type.clone(), title })
    }

    pub(crate) fn title_of(layer: &Descriptor) -> Option<&str> {
        layer.annotations.get(TITLE).map(String::as_str)
    }

    pub(super) fn bytes(&self) -> usize {
        size_of::<Self>() + self.media_type.as_str().len() + self.title.as_deref().map_or(0, str::len)
    }
}

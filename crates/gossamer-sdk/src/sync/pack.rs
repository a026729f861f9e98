//! Stages many files with one manifest, which has their content as its layers and their own manifests in annotations. That
//! spares the catalog the rows and the event of each. Pure.

use std::collections::BTreeMap;
use std::io;

use gossamer_oci::media_type;
use serde::{Deserialize, Serialize};

use crate::client::bulk::put_of;
use crate::{Descriptor, Digest, Image, Manifest, MediaType, Tag, TagEntry};

/// No plugin claims it.
const CONFIG_TYPE: &str = "application/vnd.gossamer.sync.pack.v1+json";

const TAG: &str = "dev.gossamer.sync.tag";
const MANIFEST: &str = "dev.gossamer.sync.manifest";

/// Fewer files are as cheap by themselves. More would make the event too large for some brokers.
const FILES_MIN: usize = 16;
pub(super) const FILES_MAX: usize = 225;

/// A tag with its manifest, byte for byte.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Stored {
    pub(super) tag: Tag,
    pub(super) digest: Digest,
    media_type: MediaType,
    pub(super) content: String,
    /// The registry has its blobs, but not the manifest itself.
    pub(super) is_packed: bool,
}

/// None unless these are enough files, and plain ones. Packs sort by `nanoseconds`, and before the tags of files.
pub(super) fn pack(images: &[(Tag, Image)], nanoseconds: i128) -> Option<(Tag, Image)> {
    if images.len() < FILES_MIN {
        return None;
    }
    let layer = |(tag, image): &(Tag, Image)| {
        let put = put_of(tag, &image.layers, &image.annotations)?;
        let manifest = String::from_utf8(image.manifest().into()).ok()?;
        Some(Descriptor {
            media_type: media_type::OCTET_STREAM.parse().ok()?,
            digest: put.digest,
            size: put.size,
            artifact_type: None,
            annotations: [(TAG.to_owned(), tag.to_string()), (MANIFEST.to_owned(), manifest)].into(),
        })
    };
    let layers = images.iter().map(layer).collect::<Option<_>>()?;
    let tag = format!("0.pack.{nanoseconds}.{:.32}", images.first()?.0.as_str()).parse().ok()?;
    Some((tag, Image { config_media_type: CONFIG_TYPE.parse().ok()?, layers, annotations: BTreeMap::new() }))
}

/// The files of a pack, or else the entry itself.
pub(super) fn unpack(entry: &TagEntry, content: &[u8]) -> Vec<Stored> {
    let TagEntry { tag, digest, manifest } = entry;
    let media_type = || manifest.media_type().clone();
    if manifest.event_media_type().is_none_or(|kind| *kind != CONFIG_TYPE) {
        let content = String::from_utf8_lossy(content).into_owned();
        return vec![Stored {
            tag: tag.clone(),
            digest: *digest,
            media_type: media_type(),
            content,
            is_packed: false,
        }];
    }
    let file = |layer: &Descriptor| {
        let tag = layer.annotations.get(TAG)?.parse().ok()?;
        let content = layer.annotations.get(MANIFEST)?.clone();
        Some(Stored {
            tag,
            digest: Digest::sha256(content.as_bytes()),
            media_type: media_type(),
            content,
            is_packed: true,
        })
    };
    manifest.layers().iter().filter_map(file).collect()
}

impl Stored {
    pub(super) fn of(tag: &Tag, image: &Image) -> io::Result<Self> {
        let content = String::from_utf8(image.manifest().into()).map_err(io::Error::other)?;
        let media_type = media_type::IMAGE_MANIFEST.parse().map_err(io::Error::other)?;
        Ok(Self {
            tag: tag.clone(),
            digest: Digest::sha256(content.as_bytes()),
            media_type,
            content,
            is_packed: false,
        })
    }

    pub(super) fn entry(&self) -> io::Result<TagEntry> {
        let manifest =
            Manifest::parse(self.content.as_bytes(), Some(&self.media_type)).map_err(io::Error::other)?;
        Ok(TagEntry { tag: self.tag.clone(), digest: self.digest, manifest })
    }
}

//! What a repository contains, tag by tag, for a plugin that synchronises its own state.

use bytes::Bytes;
use gossamer_oci::{Digest, MediaType, Tag};

use crate::codec::{self, bounded, digest_from_wire, digest_to_wire, parse};
use crate::error::InvalidMessage;
use crate::event;
use crate::proto::mesh::v1 as proto;

/// Where plugins ask cores for the contents of a repository, whose name follows this path.
pub const CONTENTS_PATH: &str = "/gossamer/v1/contents/";

/// Followed by a repository: the next of its blobs that are lost, after the digest in `after`. The answer is a JSON
/// array, with a pair of a digest and a file's name or null for each blob. It is empty at the end.
#[doc(hidden)]
pub const LOST_PATH: &str = "/gossamer/v1/lost/";

/// Tags in one page.
pub const TAGGED_MAX: usize = 1_000;
/// Bytes of manifests in a page with more than one of them. A single manifest of any size makes a page.
pub const MANIFESTS_BYTES_MAX: usize = 4 * 1024 * 1024;
/// The longest encoded page: each tag has at most 128 bytes, each media type 255, each digest 64.
pub const ENCODED_BYTES_MAX: usize = event::BYTES_MAX + MANIFESTS_BYTES_MAX + TAGGED_MAX * 512;

/// A tag and the manifest that it points to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Tagged {
    pub tag: Tag,
    pub digest: Digest,
    pub media_type: MediaType,
    /// As it was pushed.
    pub manifest: Bytes,
}

/// Encodes a page of tags.
pub fn encode(tagged: &[Tagged]) -> Bytes {
    codec::encode(&proto::Contents { tagged: tagged.iter().map(Into::into).collect() })
}

pub fn decode(bytes: &[u8]) -> Result<Vec<Tagged>, InvalidMessage> {
    let proto::Contents { tagged } = codec::decode(bytes, ENCODED_BYTES_MAX)?;
    bounded("tagged", tagged.len(), TAGGED_MAX)?;
    tagged.into_iter().map(TryInto::try_into).collect()
}

/// Encodes a page of tags without their manifests, for a plugin that may know all of them.
pub fn encode_digests(tags: &[(Tag, Digest)]) -> Bytes {
    let tagged = tags.iter().map(|(tag, digest)| proto::Tagged {
        tag: tag.to_string(),
        digest: digest_to_wire(digest),
        ..proto::Tagged::default()
    });
    codec::encode(&proto::Contents { tagged: tagged.collect() })
}

/// Decodes a page of tags, with or without manifests.
pub fn decode_digests(bytes: &[u8]) -> Result<Vec<(Tag, Digest)>, InvalidMessage> {
    let proto::Contents { tagged } = codec::decode(bytes, ENCODED_BYTES_MAX)?;
    bounded("tagged", tagged.len(), TAGGED_MAX)?;
    let pair = |proto::Tagged { tag, digest, media_type: _, manifest: _ }| {
        Ok((parse("tag", &tag)?, digest_from_wire("digest", &digest)?))
    };
    tagged.into_iter().map(pair).collect()
}

// === impl Tagged ===

impl From<&Tagged> for proto::Tagged {
    fn from(tagged: &Tagged) -> Self {
        let Tagged { tag, digest, media_type, manifest } = tagged;
        Self {
            tag: tag.to_string(),
            digest: digest_to_wire(digest),
            media_type: media_type.to_string(),
            manifest: manifest.clone(),
        }
    }
}

impl TryFrom<proto::Tagged> for Tagged {
    type Error = InvalidMessage;

    fn try_from(wire: proto::Tagged) -> Result<Self, InvalidMessage> {
        let proto::Tagged { tag, digest, media_type, manifest } = wire;
        Ok(Self {
            tag: parse("tag", &tag)?,
            digest: digest_from_wire("digest", &digest)?,
            media_type: parse("media_type", &media_type)?,
            manifest,
        })
    }
}

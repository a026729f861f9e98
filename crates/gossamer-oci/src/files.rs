//! Files: the titled layers of tagged manifests, and the calls that get, list and commit them.
//!
//! A [`File`] depends only on its tag and its manifest, so every reader derives the same ones.

use std::str::FromStr;

use md5::{Digest as _, Md5};
use serde::{Deserialize, Serialize};
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use crate::{Descriptor, Digest, Manifest, MediaType, Tag};

#[doc(hidden)]
pub mod blobs;
#[doc(hidden)]
pub mod check;
mod commit;
mod list;
pub mod released;
#[doc(hidden)]
pub mod reusable;
#[doc(hidden)]
pub mod supplied;
#[doc(hidden)]
pub mod survey;
mod text;

pub use commit::{
    Change, Commit, Committed, CopyFile, DeleteFile, Expected, InvalidCommit, Outcome, PutFile, Unmet,
};
pub use list::{Cursor, List, Query};
pub use text::{Facts, InvalidText, Name, Package, Version};

/// The annotation of a layer that has its file's name (image-spec, "Pre-Defined Annotation Keys").
#[doc(hidden)]
pub const TITLE: &str = "org.opencontainers.image.title";

/// The annotation in which a layer states when its file was first published, elsewhere. In RFC 3339.
#[doc(hidden)]
pub const PUBLISHED: &str = "dev.gossamer.file.published";

/// The header in which an upload states that. The answer repeats it, so that the client knows that it was heeded.
#[doc(hidden)]
pub const PUBLISHED_HEADER: &str = "gossamer-published";

/// The annotations in which a layer states its file's package, version and facts.
#[doc(hidden)]
pub const PACKAGE: &str = "dev.gossamer.file.package";
#[doc(hidden)]
pub const VERSION: &str = "dev.gossamer.file.version";
#[doc(hidden)]
pub const FACTS: &str = "dev.gossamer.file.facts";

/// The fact in which a file states that it is `mirrored`.
#[doc(hidden)]
pub const ORIGIN_FACT: &str = "dev.gossamer.origin";
/// The fact with the `name` and the `version` of the package from which a file was built.
#[doc(hidden)]
pub const SOURCE_FACT: &str = "dev.gossamer.source";

/// The first layers of a manifest, which can be files. Each tag repeats them in a table, and no quota counts that.
const LAYERS_MAX: u32 = 100;

/// The first layers of a manifest, among which its tag can name one. It bounds the hashing that a manifest causes.
const NAMED_LAYERS_MAX: usize = 16;

/// Where plugins send the calls to cores. The name of a repository follows.
#[doc(hidden)]
pub const PATH: &str = "/v2/_gossamer/files/";

/// In every answer to the calls, so that a plugin can tell whether a failed call has reached its handler.
#[doc(hidden)]
pub const CALLS_HEADER: &str = "gossamer-files";

/// In a commit that is sent again because its answer was lost. It must not fail by its own effect.
#[doc(hidden)]
pub const REPEATED_HEADER: &str = "gossamer-repeated";

/// How a file's name becomes its tag. A name may have characters that a tag may not.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum Naming {
    /// The SHA-256 of the name, in hex.
    #[default]
    Sha256,
    /// Its MD5, as in Beskar's formats.
    Md5,
}

/// One titled layer of a tagged manifest.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct File {
    pub name: Name,
    /// Of the content.
    pub digest: Digest,
    /// In bytes.
    pub size: u64,
    /// Of the layer.
    pub media_type: MediaType,
    /// When the tag was set to this manifest.
    #[serde(with = "time::serde::rfc3339")]
    pub time: OffsetDateTime,
    pub package: Option<Package>,
    pub version: Option<Version>,
    /// Only the first layer has them.
    pub facts: Option<Facts>,
    /// By which the name gives the tag. Without one, the file is listed, but found only by its tag.
    pub naming: Option<Naming>,
    pub tag: Tag,
    /// The position in the manifest, from 0.
    pub layer: u32,
    pub manifest: Digest,
    pub artifact_type: MediaType,
}

/// A tag, the manifest that it points at, and since when.
#[doc(hidden)]
#[derive(Clone, Copy, Debug)]
pub struct Source<'a> {
    pub tag: &'a Tag,
    pub digest: Digest,
    pub manifest: &'a Manifest,
    pub time: OffsetDateTime,
}

// === impl Naming ===

impl Naming {
    /// The tag of the file with this name.
    pub fn tag(self, name: &str) -> Tag {
        match self {
            Self::Sha256 => Tag::of_hash(Digest::sha256(name.as_bytes()).hex()),
            Self::Md5 => Tag::of_hash(hex::encode(Md5::digest(name.as_bytes()))),
        }
    }

    /// The only one that can have given this tag.
    fn of(tag: &Tag) -> Option<Self> {
        match tag.as_str().len() {
            64 => Some(Self::Sha256),
            32 => Some(Self::Md5),
            _ => None,
        }
    }
}

/// The time of a layer's file, which was `stored` at that time.
#[doc(hidden)]
pub fn published(layer: &Descriptor, stored: OffsetDateTime) -> OffsetDateTime {
    let stated = layer.annotations.get(PUBLISHED).and_then(|text| OffsetDateTime::parse(text, &Rfc3339).ok());
    stated.map_or(stored, |stated| stated.clamp(OffsetDateTime::UNIX_EPOCH.min(stored), stored))
}

// === impl Source ===

impl Source<'_> {
    /// The files, in the order of their layers. A layer whose title gives no [`Name`] is none.
    pub fn files(&self) -> Vec<File> {
        (0..LAYERS_MAX)
            .zip(self.manifest.layers())
            .filter_map(|(position, layer)| self.file(position, layer))
            .collect()
    }

    /// The file with this name. Without one, the file that the tag names, or else the first one.
    pub fn find(&self, name: Option<&str>) -> Option<File> {
        let files = self.files().into_iter().filter(|file| name.is_none_or(|name| file.name == name));
        files.min_by_key(|file| (file.naming.is_none(), file.layer))
    }

    fn file(&self, position: u32, layer: &Descriptor) -> Option<File> {
        let title = layer.annotations.get(TITLE)?;
        let naming = Naming::of(self.tag).filter(|_| (position as usize) < NAMED_LAYERS_MAX);
        let hashed = naming.and_then(|naming| hashed_name(title, self.tag, naming));
        let last_component = || title.rsplit('/').next()?.parse().ok();
        Some(File {
            naming: naming.filter(|_| hashed.is_some()),
            name: hashed.or_else(|| title.parse().ok()).or_else(last_component)?,
            digest: layer.digest,
            size: layer.size,
            media_type: layer.media_type.clone(),
            time: published(layer, self.time),
            package: annotation(layer, PACKAGE),
            version: annotation(layer, VERSION),
            facts: (position == 0).then(|| annotation(layer, FACTS)).flatten(),
            tag: self.tag.clone(),
            layer: position,
            manifest: self.digest,
            artifact_type: self.manifest.event_media_type()?.clone(),
        })
    }
}

/// Whether the tag is that of a file with this name or title.
#[doc(hidden)]
pub fn is_tag_of(tag: &Tag, title: &str) -> bool {
    Naming::of(tag).is_some_and(|naming| hashed_name(title, tag, naming).is_some())
}

/// The end of the title whose hash is the tag. Beskar's clients put a local path in front of the name.
fn hashed_name(title: &str, tag: &Tag, naming: Naming) -> Option<Name> {
    let ends = title.rmatch_indices('/').filter_map(|(slash, _)| title.get(slash + 1..));
    let ends = ends.take_while(|end| end.len() <= Name::BYTES_MAX);
    let mut names = std::iter::once(title).chain(ends).filter_map(|end| end.parse::<Name>().ok());
    names.find(|name| naming.tag(name.as_str()) == *tag)
}

/// Anybody who may push can write annotations, so an invalid one counts as missing.
fn annotation<T: FromStr>(layer: &Descriptor, key: &str) -> Option<T> {
    layer.annotations.get(key)?.parse().ok()
}

// === impl File ===

impl File {
    /// A file at `cursor` without package, version, facts and naming, for a table that has stored its parts.
    #[doc(hidden)]
    pub fn new(cursor: Cursor, layer: Descriptor, manifest: Digest, time: OffsetDateTime) -> Self {
        let Descriptor { media_type, digest, size, artifact_type, annotations: _ } = layer;
        Self {
            name: cursor.name,
            digest,
            size,
            artifact_type: artifact_type.unwrap_or_else(|| media_type.clone()),
            media_type,
            time,
            package: None,
            version: None,
            facts: None,
            naming: None,
            tag: cursor.tag,
            layer: cursor.layer,
            manifest,
        }
    }

    /// Where a list continues after this file.
    pub fn cursor(&self) -> Cursor {
        Cursor { name: self.name.clone(), tag: self.tag.clone(), layer: self.layer }
    }
}

#[cfg(test)]
mod tests;

//! The metadata elements of packages, as stored and as published: packed one by one, then compressed together in
//! chunks.
//!
//! A gzip file may consist of several members, which every reader treats as one file; the same holds for zstd. So lists
//! are assembled from chunks that were compressed earlier, and only changed chunks are compressed again.

use std::io::{self, Write};

use flate2::Compression;
use flate2::write::GzEncoder;
use serde::{Deserialize, Serialize};
use time::OffsetDateTime;

use crate::metadata::{Elements, List};

/// Fast, since each element is packed once and unpacked whenever its chunk changes.
const PACKING_LEVEL: i32 = 1;

/// The elements of one package, each packed separately.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Packed {
    /// Size of all three, unpacked.
    pub(crate) bytes: i64,
    pub(crate) primary: Vec<u8>,
    pub(crate) filelists: Vec<u8>,
    pub(crate) other: Vec<u8>,
}

/// How lists are compressed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Codec {
    /// Supported by every client.
    #[default]
    Gzip,
    /// Smaller and faster; supported by dnf since 2018.
    Zstd,
}

/// Slower levels gain little on lists, and clients wait for the last chunk.
const ZSTD_LEVEL: i32 = 9;

/// A chunk of each list, compressed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Member {
    pub(crate) codec: Codec,
    pub(crate) packages: u64,
    pub(crate) primary: Vec<u8>,
    pub(crate) filelists: Vec<u8>,
    pub(crate) other: Vec<u8>,
}

// === impl Packed ===

impl Packed {
    pub(crate) fn new(elements: &Elements) -> io::Result<Self> {
        let Elements { primary, filelists, other } = elements;
        let bytes = i64::try_from(primary.len() + filelists.len() + other.len()).unwrap_or(i64::MAX);
        let pack = |text: &str| zstd::bulk::compress(text.as_bytes(), PACKING_LEVEL);
        Ok(Self { bytes, primary: pack(primary)?, filelists: pack(filelists)?, other: pack(other)? })
    }

    /// The elements of the same file with another time of upload.
    pub(crate) fn redated(self, old: OffsetDateTime, new: OffsetDateTime) -> io::Result<Self> {
        // Texts from the package cannot have this: their `<` is escaped.
        let [old, new] = [old, new].map(|time| format!("<time file=\"{}\"", time.unix_timestamp()));
        let before = String::from_utf8(zstd::decode_all(&*self.primary)?).map_err(io::Error::other)?;
        let after = before.replacen(&old, &new, 1);
        let bytes = self.bytes + after.len() as i64 - before.len() as i64;
        Ok(Self { bytes, primary: zstd::bulk::compress(after.as_bytes(), PACKING_LEVEL)?, ..self })
    }

    fn of(&self, list: List) -> &[u8] {
        match list {
            List::Primary => &self.primary,
            List::Filelists => &self.filelists,
            List::Other => &self.other,
        }
    }
}

// === impl Member ===

impl Member {
    /// Compresses the elements of a chunk. Takes about ten milliseconds.
    pub(crate) fn of(chunk: &[Packed], codec: Codec) -> io::Result<Self> {
        let member = |list| {
            // One decoder for all: setting it up costs more than unpacking an element.
            let frames = chunk.iter().map(|packed| packed.of(list)).collect::<Vec<_>>().concat();
            codec.compress(
                |to| if frames.is_empty() { Ok(()) } else { zstd::stream::copy_decode(&*frames, to) },
            )
        };
        Ok(Self {
            codec,
            packages: chunk.len() as u64,
            primary: member(List::Primary)?,
            filelists: member(List::Filelists)?,
            other: member(List::Other)?,
        })
    }
}

// === impl Codec ===

impl Codec {
    /// The extension of compressed files.
    pub(crate) fn extension(self) -> &'static str {
        match self {
            Self::Gzip => "gz",
            Self::Zstd => "zst",
        }
    }

    /// Compresses a text as one part of a compressed file.
    pub(crate) fn text(self, text: &str) -> io::Result<Vec<u8>> {
        self.compress(|to| to.write_all(text.as_bytes()))
    }

    fn compress(self, write: impl FnOnce(&mut dyn Write) -> io::Result<()>) -> io::Result<Vec<u8>> {
        match self {
            Self::Gzip => {
                let mut gzip = GzEncoder::new(Vec::new(), Compression::default());
                write(&mut gzip)?;
                gzip.finish()
            }
            Self::Zstd => {
                let mut zstd = zstd::Encoder::new(Vec::new(), ZSTD_LEVEL)?;
                write(&mut zstd)?;
                zstd.finish()
            }
        }
    }
}

#[cfg(test)]
mod tests;

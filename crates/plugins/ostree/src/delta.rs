//! Static deltas: their names, their paths, and the files that they consist of. Pure.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD_NO_PAD as BASE64;

use crate::object::{Id, METADATA_BYTES_MAX};
use crate::variant::{Dictionary, PACKED, U32, U64, WIDE, array, tuple};

/// Where a summary or a delta index lists deltas.
pub(crate) const LIST: &str = "ostree.static-deltas";

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Delta {
    pub(crate) to: Id,
    /// None for a client that has no commit yet.
    pub(crate) from: Option<Id>,
}

/// Each with the checksum of its superblock.
pub(crate) type Deltas = BTreeMap<Delta, Id>;

impl Delta {
    pub(crate) fn of_superblock(path: &str) -> Option<Self> {
        let name = path.strip_prefix("deltas/")?.strip_suffix("/superblock")?.replace('/', "");
        let delta = Self::parse(&name, |text| Id::of(&BASE64.decode(text.replace('_', "/")).ok()?))?;
        (delta.superblock() == path).then_some(delta)
    }

    pub(crate) fn superblock(&self) -> String {
        format!("{}/superblock", self.directory())
    }

    /// The paths and checksums of the parts that the superblock does not contain itself. None if it is malformed.
    pub(crate) fn parts(&self, superblock: &[u8]) -> Option<Vec<(String, Id)>> {
        // A signed one is wrapped in `(taya{sv})`.
        let is_signed = superblock.starts_with(b"OSTSGNDT") || superblock.starts_with(b"TDNGSTSO");
        let superblock = if is_signed {
            tuple(superblock, [U64, PACKED, WIDE]).map(|[_, inner, _]| inner)?
        } else {
            superblock
        };
        let [metadata, _, _, _, _, _, headers, _] =
            tuple(superblock, [WIDE, U64, PACKED, PACKED, WIDE, PACKED, WIDE, WIDE])?;
        let inline = Dictionary::read(metadata)?;
        let mut parts = Vec::new();
        for (number, header) in array(headers, 8)?.into_iter().enumerate() {
            let [_, checksum, ..] = tuple(header, [U32, PACKED, U64, U64, PACKED])?;
            let path = format!("{}/{number}", self.directory());
            if !inline.has(&path) {
                parts.push((path, Id::of(checksum)?));
            }
        }
        Some(parts)
    }

    pub(crate) fn directory(&self) -> String {
        format!("deltas/{}", fanned_out(&self.name(base64)))
    }

    fn name(&self, encode: fn(&Id) -> String) -> String {
        self.from.iter().chain([&self.to]).map(encode).collect::<Vec<_>>().join("-")
    }

    fn parse(name: &str, decode: fn(&str) -> Option<Id>) -> Option<Self> {
        match name.split_once('-') {
            Some((from, to)) => Some(Self { from: Some(decode(from)?), to: decode(to)? }),
            None => Some(Self { from: None, to: decode(name)? }),
        }
    }
}

/// Whether a superblock is too large to be read. Only one that contains its parts is.
pub(crate) fn is_inline(superblock_bytes: u64) -> bool {
    superblock_bytes > METADATA_BYTES_MAX as u64
}

/// The file that lists the deltas to a commit.
pub(crate) fn index_path(to: &Id) -> String {
    format!("delta-indexes/{}.index", fanned_out(&base64(to)))
}

/// The deltas in the metadata of a summary, or in a delta index.
pub(crate) fn listed(metadata: &Dictionary) -> Deltas {
    let list = metadata.get(LIST, "a{sv}").and_then(Dictionary::read).unwrap_or_default();
    list.keys()
        .filter_map(|name| Some((Delta::parse(name, Id::parse)?, Id::of(list.get(name, "ay")?)?)))
        .collect()
}

pub(crate) fn write_list(deltas: &Deltas) -> Vec<u8> {
    let mut list = Dictionary::default();
    for (delta, checksum) in deltas {
        list.set(&delta.name(Id::hex), "ay", checksum.as_bytes());
    }
    list.write()
}

fn base64(id: &Id) -> String {
    BASE64.encode(id.as_bytes()).replace('/', "_")
}

fn fanned_out(name: &str) -> String {
    let (directory, rest) = name.split_at(2);
    format!("{directory}/{rest}")
}

//! OSTree's objects in a repository of the mode `archive`, and its summary.

use std::collections::BTreeMap;
use std::io::{self, BufRead, Read as _};

use flate2::bufread::DeflateDecoder;
use gossamer_sdk::{Checksum, Verifier};

use crate::variant::{PACKED, U32, U64, WIDE, array, text, tuple, write_array, write_tuple};

/// OSTree's own limit for an object that is not a file.
pub(crate) const METADATA_BYTES_MAX: usize = 128 << 20;

/// The header of a file, with its extended attributes.
const HEADER_BYTES_MAX: u32 = 1 << 20;

/// The SHA-256 of an object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Id([u8; 32]);

#[derive(Debug)]
pub(crate) struct Commit {
    pub(crate) parent: Option<Id>,
    pub(crate) root: Directory,
}

/// The objects with the entries of a directory and with its mode.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Directory {
    pub(crate) tree: Id,
    pub(crate) meta: Id,
}

impl Id {
    pub(crate) fn parse(hex: &str) -> Option<Self> {
        Self::of(&hex::decode(hex.trim()).ok()?)
    }

    fn of(bytes: &[u8]) -> Option<Self> {
        bytes.try_into().ok().map(Self)
    }

    pub(crate) fn hex(&self) -> String {
        hex::encode(self.0)
    }

    pub(crate) fn path(&self, kind: &str) -> String {
        let hex = self.hex();
        let (directory, name) = hex.split_at(2);
        format!("objects/{directory}/{name}.{kind}")
    }

    pub(crate) fn is_of(&self, metadata: &[u8]) -> bool {
        gossamer_sdk::Digest::sha256(metadata).as_bytes() == self.0
    }

    /// Whether this is the checksum of a `.filez`, which covers the file's attributes and its uncompressed content.
    pub(crate) fn is_of_file(&self, mut stored: impl BufRead) -> io::Result<bool> {
        let mut prefix = [0; 8];
        stored.read_exact(&mut prefix)?;
        let [a, b, c, d, ..] = prefix;
        let mut header = Vec::new();
        stored
            .by_ref()
            .take(u32::from_be_bytes([a, b, c, d]).min(HEADER_BYTES_MAX).into())
            .read_to_end(&mut header)?;
        let Some([size, owner, group, mode, device, link, attributes]) =
            tuple(&header, [U64, U32, U32, U32, U32, PACKED, PACKED])
        else {
            return Ok(false);
        };
        let hashed = write_tuple([
            (U32, owner),
            (U32, group),
            (U32, mode),
            (U32, device),
            (PACKED, link),
            (PACKED, attributes),
        ]);
        let mut hasher = Hashing(Checksum::new("sha256", &self.hex()).map_err(io::Error::other)?.verifier());
        hasher.0.update(&[&(hashed.len() as u32).to_be_bytes(), &[0; 4][..], &hashed].concat());
        let size = size.try_into().map_or(0, u64::from_be_bytes);
        // A link has no content.
        let length = if link == [0] {
            io::copy(&mut DeflateDecoder::new(stored).take(size.saturating_add(1)), &mut hasher)?
        } else {
            size
        };
        Ok(length == size && hasher.0.matches())
    }
}

struct Hashing(Verifier);

impl io::Write for Hashing {
    fn write(&mut self, content: &[u8]) -> io::Result<usize> {
        self.0.update(content);
        Ok(content.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// `(a{sv}aya(say)sstayay)`
pub(crate) fn commit(data: &[u8]) -> Option<Commit> {
    let [_, parent, _, _, _, _, tree, meta] =
        tuple(data, [WIDE, PACKED, PACKED, PACKED, PACKED, U64, PACKED, PACKED])?;
    Some(Commit { parent: Id::of(parent), root: Directory { tree: Id::of(tree)?, meta: Id::of(meta)? } })
}

/// `(a(say)a(sayay))`: the files and the directories in a directory.
pub(crate) fn tree(data: &[u8]) -> Option<(Vec<Id>, Vec<Directory>)> {
    let [files, directories] = tuple(data, [PACKED; 2])?;
    let file = |entry| tuple(entry, [PACKED; 2]).and_then(|[_, id]| Id::of(id));
    let directory = |entry| {
        tuple(entry, [PACKED; 3])
            .and_then(|[_, tree, meta]| Some(Directory { tree: Id::of(tree)?, meta: Id::of(meta)? }))
    };
    Some((
        array(files, 1)?.into_iter().map(file).collect::<Option<_>>()?,
        array(directories, 1)?.into_iter().map(directory).collect::<Option<_>>()?,
    ))
}

/// The OpenPGP signatures in the detached metadata of a commit, `a{sv}`.
pub(crate) fn signatures(data: &[u8]) -> Option<Vec<&[u8]>> {
    let entries = array(data, 8)?.into_iter().filter_map(|entry| tuple(entry, [PACKED, WIDE]));
    let [_, value] = entries.into_iter().find(|[key, _]| text(key) == Some("ostree.gpgsigs"))?;
    array(value.strip_suffix(b"\0aay")?, 1)
}

/// The refs in a summary, `(a(s(taya{sv}))a{sv})`.
pub(crate) fn summary(data: &[u8]) -> Option<BTreeMap<String, Id>> {
    let [refs, _] = tuple(data, [WIDE; 2])?;
    let one = |entry| {
        let [name, about] = tuple(entry, [PACKED, WIDE])?;
        let [_, id, _] = tuple(about, [U64, PACKED, WIDE])?;
        Some((text(name)?.to_owned(), Id::of(id)?))
    };
    array(refs, 8)?.into_iter().map(one).collect()
}

/// A summary of refs, each with its commit and the size of that. Clients search it by bisection.
pub(crate) fn write_summary(refs: &BTreeMap<String, (Id, u64)>) -> Vec<u8> {
    let one = |(name, (id, size)): (&String, &(Id, u64))| {
        let about = write_tuple([(U64, &size.to_le_bytes()), (PACKED, &id.0), (WIDE, &[])]);
        write_tuple([(PACKED, format!("{name}\0").as_bytes()), (WIDE, &about)])
    };
    write_tuple([(WIDE, &write_array(refs.iter().map(one), 8)), (WIDE, &[])])
}

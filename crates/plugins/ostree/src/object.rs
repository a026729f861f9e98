//! OSTree's objects in a repository of the mode `archive`.

use std::io::{self, BufRead, Read as _};

use flate2::bufread::DeflateDecoder;
use gossamer_sdk::{Checksum, Digest, Verifier};

use crate::variant::{Dictionary, PACKED, U32, U64, WIDE, array, big_endian, tuple, write_tuple};

/// OSTree's own limit for an object that is not a file.
pub(crate) const METADATA_BYTES_MAX: usize = 128 << 20;

/// The header of a file, with its extended attributes.
const HEADER_BYTES_MAX: u32 = 1 << 20;

/// The keys of a commit's metadata that a summary repeats, and their size. Those of all refs are in memory at once.
const SUMMARISED_KEYS: [&str; 8] = [
    "ostree.endoflife",
    "ostree.endoflife-rebase",
    "version",
    "xa.download-size",
    "xa.extra-data-sources",
    "xa.installed-size",
    "xa.metadata",
    "xa.token-type",
];
const SUMMARISED_BYTES_MAX: usize = 256 << 10;

/// The SHA-256 of an object.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Id([u8; 32]);

#[derive(Debug)]
pub(crate) struct Commit {
    pub(crate) id: Id,
    pub(crate) size: u64,
    pub(crate) time_seconds: u64,
    /// Only what a summary repeats.
    pub(crate) metadata: Dictionary,
    pub(crate) parent: Option<Id>,
    pub(crate) root: Directory,
}

/// The objects with the entries of a directory and with its mode.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Directory {
    pub(crate) tree: Id,
    pub(crate) meta: Id,
}

/// An object below a commit.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Object {
    Tree(Id),
    Meta(Id),
    File(Id),
}

impl Directory {
    pub(crate) fn objects(self) -> [Object; 2] {
        [Object::Tree(self.tree), Object::Meta(self.meta)]
    }
}

impl Object {
    pub(crate) fn path(self) -> String {
        match self {
            Self::Tree(id) => id.path("dirtree"),
            Self::Meta(id) => id.path("dirmeta"),
            Self::File(id) => id.path("filez"),
        }
    }
}

impl Id {
    pub(crate) fn parse(hex: &str) -> Option<Self> {
        Self::of(&hex::decode(hex.trim()).ok()?)
    }

    pub(crate) fn of(bytes: &[u8]) -> Option<Self> {
        bytes.try_into().ok().map(Self)
    }

    pub(crate) fn as_bytes(&self) -> &[u8] {
        &self.0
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
        self.is(&Digest::sha256(metadata))
    }

    pub(crate) fn is(&self, digest: &Digest) -> bool {
        digest.as_bytes() == self.0
    }

    pub(crate) fn is_of_stream(&self, mut content: impl io::Read) -> io::Result<bool> {
        let mut hasher = self.hasher()?;
        io::copy(&mut content, &mut hasher)?;
        Ok(hasher.0.matches())
    }

    fn hasher(&self) -> io::Result<Hashing> {
        Ok(Hashing(Checksum::new("sha256", &self.hex()).map_err(io::Error::other)?.verifier()))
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
        let mut hasher = self.hasher()?;
        hasher.0.update(&[&(hashed.len() as u32).to_be_bytes(), &[0; 4][..], &hashed].concat());
        let size = big_endian(size);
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
    let [metadata, parent, _, _, _, time, tree, meta] =
        tuple(data, [WIDE, PACKED, PACKED, PACKED, PACKED, U64, PACKED, PACKED])?;
    let mut metadata = Dictionary::read(metadata)?;
    metadata.retain(|key| SUMMARISED_KEYS.contains(&key));
    if metadata.bytes() > SUMMARISED_BYTES_MAX {
        return None;
    }
    Some(Commit {
        id: Id::of(Digest::sha256(data).as_bytes())?,
        size: data.len() as u64,
        time_seconds: big_endian(time),
        metadata,
        parent: Id::of(parent),
        root: Directory { tree: Id::of(tree)?, meta: Id::of(meta)? },
    })
}

/// `(a(say)a(sayay))`: the objects of the directories and the files in a directory.
pub(crate) fn tree(data: &[u8]) -> Option<Vec<Object>> {
    let [files, directories] = tuple(data, [PACKED; 2])?;
    let mut objects = Vec::new();
    for entry in array(directories, 1)? {
        let [_, tree, meta] = tuple(entry, [PACKED; 3])?;
        objects.extend(Directory { tree: Id::of(tree)?, meta: Id::of(meta)? }.objects());
    }
    for entry in array(files, 1)? {
        let [_, id] = tuple(entry, [PACKED; 2])?;
        objects.push(Object::File(Id::of(id)?));
    }
    Some(objects)
}

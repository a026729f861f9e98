//! The files that list a repository's refs: the summary, Flatpak's index with its subsummaries, and their signatures.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Read as _;

use bytes::Bytes;
use flate2::bufread::GzDecoder;
use gossamer_sdk::Digest;

use crate::object::{Id, METADATA_BYTES_MAX};
use crate::refs::{Refs, architecture};
use crate::signature::Signature;
use crate::summary::{REFS_MAX, Summary};
use crate::variant::{PACKED, WIDE, array, map, tuple};

pub(crate) const SUMMARY: &str = "summary";
pub(crate) const SIGNATURE: &str = "summary.sig";
/// Flatpak reads the summary only if there is no index.
pub(crate) const INDEX: &str = "summary.idx";
pub(crate) const INDEX_SIGNATURE: &str = "summary.idx.sig";

/// The files with fixed names.
pub(crate) const FIXED: [&str; 4] = [SUMMARY, INDEX, INDEX_SIGNATURE, SIGNATURE];
/// Has the files that the index names by their checksums.
pub(crate) const DIRECTORY: &str = "summaries/";

/// There is one for each architecture and subset.
const SUBSUMMARIES_MAX: usize = 1_000;
/// The earlier versions of a subsummary whose differences are copied. Flatpak keeps as many by default.
const HISTORY_MAX: usize = 16;

/// A repository, here or upstream.
pub(crate) trait Source: Sync {
    type Error: Send;

    /// A file that fits into memory.
    fn read(&self, path: &str) -> impl Future<Output = Result<Option<Bytes>, Self::Error>> + Send;
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Summaries {
    /// Without an index that is stale.
    pub(crate) files: BTreeMap<String, Bytes>,
    /// None if it is missing or damaged. It includes the refs that only the index has.
    pub(crate) summary: Option<Summary>,
    pub(crate) signature: Signature,
    /// Why the index is left out.
    pub(crate) index_fault: Option<IndexFault>,
    /// The paths of the differences from earlier subsummaries, which clients can do without.
    pub(crate) differences: Vec<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum IndexFault {
    /// It contradicts the summary, or is not signed as that is. `ostree summary` leaves such a one behind.
    Stale,
    /// It is damaged, or lacks a subsummary.
    Unreadable,
}

#[derive(Default)]
struct Index {
    files: BTreeMap<String, Bytes>,
    signature: Signature,
    refs: Refs,
    differences: Vec<String>,
}

pub(crate) fn is_summary(path: &str) -> bool {
    FIXED.contains(&path) || path.starts_with(DIRECTORY)
}

impl Summaries {
    pub(crate) async fn read<S: Source>(source: &S) -> Result<Self, S::Error> {
        let mut this = Self::default();
        for path in [SUMMARY, SIGNATURE] {
            this.files.extend(source.read(path).await?.map(|content| (path.to_owned(), content)));
        }
        let signature =
            this.signatures().next().map(|(_, detached, content)| Signature::of(detached, content));
        this.signature = signature.unwrap_or_default();
        let Some(mut summary) = this.files.get(SUMMARY).and_then(|content| Summary::read(content)) else {
            return Ok(this);
        };
        if let Some(content) = source.read(INDEX).await? {
            match Index::read(source, content).await? {
                Some(index) if index.agrees_with(&summary.refs) && index.signature >= this.signature => {
                    summary.refs.extend(index.refs);
                    this.files.extend(index.files);
                    this.differences = index.differences;
                }
                Some(_) => this.index_fault = Some(IndexFault::Stale),
                None => this.index_fault = Some(IndexFault::Unreadable),
            }
        }
        Ok(Self { summary: Some(summary), ..this })
    }

    /// Whether the source still has this summary and signature, so that all that was read in between belongs to them.
    pub(crate) async fn is_current<S: Source>(&self, source: &S) -> Result<bool, S::Error> {
        for path in [SUMMARY, SIGNATURE] {
            if source.read(path).await?.as_ref() != self.files.get(path) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    pub(crate) fn is_signed(&self) -> bool {
        self.signature > Signature::Broken
    }

    pub(crate) fn refs(&self) -> &Refs {
        static NONE: Refs = Refs::new();
        self.summary.as_ref().map_or(&NONE, |summary| &summary.refs)
    }

    /// The path of each signature, its content, and what it signs.
    pub(crate) fn signatures(&self) -> impl Iterator<Item = (&String, &Bytes, &Bytes)> {
        self.files.iter().filter(|(path, _)| path.ends_with(".sig")).filter_map(|(path, signature)| {
            Some((path, signature, self.files.get(if path == SIGNATURE { SUMMARY } else { INDEX })?))
        })
    }
}

impl Index {
    /// None if clients could not use it.
    async fn read<S: Source>(source: &S, content: Bytes) -> Result<Option<Self>, S::Error> {
        let Some(subsummaries) = subsummaries(&content) else { return Ok(None) };
        let mut index = Self::default();
        for path in
            [format!("{DIRECTORY}{}.idx.sig", Digest::sha256(&content).hex()), INDEX_SIGNATURE.to_owned()]
        {
            index.files.extend(source.read(&path).await?.map(|signature| (path, signature)));
        }
        index.signature =
            index.files.values().map(|detached| Signature::of(detached, &content)).min().unwrap_or_default();
        let mut bytes = 0;
        for (id, history) in subsummaries {
            let path = format!("{DIRECTORY}{}.gz", id.hex());
            let Some(compressed) = source.read(&path).await? else { return Ok(None) };
            bytes += compressed.len();
            let Some(summary) = unpack(&id, &compressed).filter(|_| bytes <= METADATA_BYTES_MAX) else {
                return Ok(None);
            };
            index.refs.extend(summary.refs);
            if index.refs.len() > REFS_MAX {
                return Ok(None);
            }
            index.files.insert(path, compressed);
            index
                .differences
                .extend(history.iter().map(|old| format!("{DIRECTORY}{}-{}.delta", old.hex(), id.hex())));
        }
        index.files.insert(INDEX.to_owned(), content);
        Ok(Some(index))
    }

    /// Beside an index, the summary may leave out whole architectures, and the appstream refs of subsets.
    fn agrees_with(&self, summary: &Refs) -> bool {
        let architectures: BTreeSet<_> = summary.keys().filter_map(|path| architecture(path)).collect();
        summary.keys().chain(self.refs.keys()).all(|path| match (summary.get(path), self.refs.get(path)) {
            (Some(one), Some(other)) => one == other,
            _ => architecture(path).is_none_or(|architecture| !architectures.contains(architecture)),
        })
    }
}

/// The checksum of each subsummary and those that it had before, from `(a{s(ayaaya{sv})}a{sv})`.
fn subsummaries(index: &[u8]) -> Option<BTreeMap<Id, Vec<Id>>> {
    let [list, _] = tuple(index, [WIDE; 2])?;
    let one = |(_, entry)| {
        let [id, history, _] = tuple(entry, [PACKED, PACKED, WIDE])?;
        Some((Id::of(id)?, array(history, 1)?.into_iter().filter_map(Id::of).take(HISTORY_MAX).collect()))
    };
    map(list).filter(|list| list.len() <= SUBSUMMARIES_MAX)?.into_iter().map(one).collect()
}

fn unpack(id: &Id, compressed: &[u8]) -> Option<Summary> {
    let mut content = Vec::new();
    GzDecoder::new(compressed).take(METADATA_BYTES_MAX as u64).read_to_end(&mut content).ok()?;
    Summary::read(&content).filter(|_| id.is_of(&content))
}

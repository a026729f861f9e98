//! Reads and writes a summary, `(a(s(taya{sv}))a{sv})`. Pure.

mod flatpak;

use std::collections::BTreeMap;

use crate::delta::{self, Deltas};
use crate::object::{Commit, Id};
use crate::refs::{self, HEADS, MIRRORS, Refs};
use crate::variant::{Dictionary, PACKED, U64, WIDE, map, tuple, write_map, write_text, write_tuple};

pub(crate) const COLLECTION: &str = "ostree.summary.collection-id";
const COLLECTIONS: &str = "ostree.summary.collection-map";
const COLLECTIONS_TYPE: &str = "a{sa(s(taya{sv}))}";
const INDEXED_DELTAS: &str = "ostree.summary.indexed-deltas";
const GENERATED: &str = "dev.gossamer.generated";

/// A summary with more refs, or longer paths of refs, counts as damaged. The largest have a few ten thousand refs.
pub(crate) const REFS_MAX: usize = 250_000;
const REF_BYTES_MAX: usize = 1024;

/// What a generated summary takes over from others. Keys and redirections are not among it: whoever may push could
/// have them signed, and clients would adopt them.
const INHERITED: [&str; 9] = [
    COLLECTION,
    "ostree.deploy-collection-id",
    "xa.comment",
    "xa.default-branch",
    "xa.deploy-collection-id",
    "xa.description",
    "xa.homepage",
    "xa.icon",
    "xa.title",
];

#[derive(Clone, Debug, Default)]
pub(crate) struct Summary {
    pub(crate) refs: Refs,
    pub(crate) metadata: Dictionary,
}

impl Summary {
    pub(crate) fn read(data: &[u8]) -> Option<Self> {
        let [own, metadata] = tuple(data, [WIDE; 2])?;
        let metadata = Dictionary::read(metadata)?;
        let mut refs = read_refs(own, HEADS, REFS_MAX)?;
        for (collection, list) in map(metadata.get(COLLECTIONS, COLLECTIONS_TYPE).unwrap_or_default())? {
            refs.extend(read_refs(list, &format!("{MIRRORS}{collection}/"), REFS_MAX - refs.len())?);
        }
        Some(Self { refs, metadata })
    }

    pub(crate) fn deltas(&self) -> Deltas {
        delta::listed(&self.metadata)
    }

    /// Whether clients look for further deltas in `delta-indexes`.
    pub(crate) fn has_delta_indexes(&self) -> bool {
        self.metadata.get(INDEXED_DELTAS, "b") == Some(&[1])
    }

    pub(crate) fn is_generated(&self) -> bool {
        self.metadata.has(GENERATED)
    }

    pub(crate) fn lacks_flatpak_cache(&self) -> bool {
        refs::has_flatpaks(&self.refs) && !self.metadata.has(flatpak::CACHE)
    }
}

/// A summary of commits by the paths of their refs. `inherited` is the metadata of the summaries that it stands for.
pub(crate) fn write(
    heads: &BTreeMap<String, Commit>,
    deltas: &Deltas,
    mut inherited: Dictionary,
    now_seconds: u64,
) -> Vec<u8> {
    inherited.retain(|key| INHERITED.contains(&key));
    let mut metadata = inherited;
    metadata.set(GENERATED, "b", &[1]);
    metadata.set("ostree.summary.mode", "s", &write_text("archive-z2"));
    metadata.set("ostree.summary.tombstone-commits", "b", &[0]);
    metadata.set("ostree.summary.last-modified", "t", &now_seconds.to_be_bytes());
    // The indexes may come from several repositories, and know of other deltas than are here.
    metadata.set(INDEXED_DELTAS, "b", &[0]);
    if !deltas.is_empty() {
        metadata.set(delta::LIST, "a{sv}", &delta::write_list(deltas));
    }
    flatpak::add_caches(&mut metadata, heads);
    let mut own = BTreeMap::new();
    let mut collections = BTreeMap::<_, BTreeMap<_, _>>::new();
    for (path, commit) in heads {
        match path.strip_prefix(MIRRORS).and_then(|rest| rest.split_once('/')) {
            Some((collection, name)) => {
                collections.entry(collection).or_default().insert(name, write_ref(commit))
            }
            None => own.insert(refs::name(path), write_ref(commit)),
        };
    }
    if !collections.is_empty() {
        let lists = collections.into_iter().map(|(collection, refs)| (collection, write_map(&refs)));
        metadata.set(COLLECTIONS, COLLECTIONS_TYPE, &write_map(&lists.collect()));
    }
    write_tuple([(WIDE, &write_map(&own)), (WIDE, &metadata.write())])
}

fn read_refs(list: &[u8], prefix: &str, count_max: usize) -> Option<Refs> {
    let one = |(name, about): (&str, &[u8])| {
        if prefix.len() + name.len() > REF_BYTES_MAX {
            return None;
        }
        let [_, id, _] = tuple(about, [U64, PACKED, WIDE])?;
        Some((format!("{prefix}{name}"), Id::of(id)?))
    };
    map(list).filter(|list| list.len() <= count_max)?.into_iter().map(one).collect()
}

fn write_ref(commit: &Commit) -> Vec<u8> {
    let mut metadata = Dictionary::default();
    metadata.set("ostree.commit.timestamp", "t", &commit.time_seconds.to_be_bytes());
    if let Some(version) = commit.metadata.get("version", "s") {
        metadata.set("ostree.commit.version", "s", version);
    }
    write_tuple([
        (U64, &commit.size.to_le_bytes()),
        (PACKED, commit.id.as_bytes()),
        (WIDE, &metadata.write()),
    ])
}

#[cfg(test)]
mod tests;

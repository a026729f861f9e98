//! What Flatpak expects a summary to repeat from the commits. Pure.

use std::collections::BTreeMap;

use crate::object::Commit;
use crate::refs;
use crate::variant::{
    Dictionary, PACKED, U32, U64, array, big_endian, tuple, write_map, write_tuple, write_variant,
};

pub(super) const CACHE: &str = "xa.cache";

/// What few refs have: the key in a commit, that in the summary, and the type.
const SPARSE: [(&str, &str, &str); 3] = [
    ("ostree.endoflife", "eol", "s"),
    ("ostree.endoflife-rebase", "eolr", "s"),
    ("xa.token-type", "tokt", "i"),
];

pub(super) fn add_caches(metadata: &mut Dictionary, heads: &BTreeMap<String, Commit>) {
    let mut cache = BTreeMap::new();
    let mut sparse_cache = BTreeMap::new();
    for (path, commit) in heads {
        let name = refs::name(path);
        if refs::architecture(path).is_some() || refs::is_appstream(path) {
            let (entry, sparse) = entries(&commit.metadata);
            cache.insert(name, entry);
            sparse_cache.extend((!sparse.is_empty()).then_some((name, sparse)));
        }
    }
    if !cache.is_empty() {
        // Flatpak unwraps this one twice.
        metadata.set(CACHE, "v", &write_variant("a{s(tts)}", &write_map(&cache)));
        metadata.set("xa.sparse-cache", "a{sa{sv}}", &write_map(&sparse_cache));
        metadata.set("xa.cache-version", "u", &2_u32.to_le_bytes());
    }
}

/// A commit's entries in the two caches.
fn entries(commit: &Dictionary) -> (Vec<u8>, Vec<u8>) {
    // Extra data is what a client downloads from elsewhere as it installs.
    let sources =
        commit.get("xa.extra-data-sources", "a(ayttays)").and_then(|list| array(list, 8)).unwrap_or_default();
    let mut extra_download = 0_u64;
    let mut extra_installed = 0_u64;
    for [_, download, installed, ..] in
        sources.iter().filter_map(|source| tuple(source, [PACKED, U64, U64, PACKED, PACKED]))
    {
        extra_download = extra_download.saturating_add(big_endian(download));
        extra_installed = extra_installed.saturating_add(big_endian(installed));
    }
    let size = |key, extra| commit.get(key, "t").map_or(0, big_endian).saturating_add(extra).to_be_bytes();
    let entry = write_tuple([
        (U64, &size("xa.installed-size", extra_installed)),
        (U64, &size("xa.download-size", extra_download)),
        (PACKED, commit.get("xa.metadata", "s").unwrap_or(b"\0")),
    ]);
    let mut sparse = Dictionary::default();
    for (key, short, kind) in SPARSE {
        if let Some(value) = commit.get(key, kind) {
            sparse.set(short, kind, value);
        }
    }
    if !sources.is_empty() {
        let count = (sources.len() as u32).to_le_bytes();
        sparse.set("eds", "(ut)", &write_tuple([(U32, &count), (U64, &extra_download.to_le_bytes())]));
    }
    (entry, sparse.write())
}

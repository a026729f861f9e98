//! Builds OSTree repositories in memory. The tests with the real `ostree` and `flatpak` show that the plugin reads and
//! writes what those programs do.

use std::collections::BTreeMap;
use std::io::Read as _;

use bytes::Bytes;
use flate2::Compression;
use flate2::read::{DeflateEncoder, GzEncoder};
use gossamer_sdk::Digest;
use gossamer_test_stores::Reply;

use crate::delta::{self, Delta, Deltas};
use crate::object::Id;
use crate::refs;
use crate::signature::OPENPGP;
use crate::summaries::{INDEX, INDEX_SIGNATURE, SIGNATURE, SUMMARY};
use crate::summary::COLLECTION;
use crate::variant::{Dictionary, PACKED, U32, U64, WIDE, write_array, write_map, write_text, write_tuple};

/// Secret keys that were made for these tests, and protect nothing.
pub(super) const UPSTREAM_KEY: &str = include_str!("upstream.asc");
pub(super) const PLUGIN_KEY: &str = include_str!("plugin.asc");

/// A repository of the mode `archive`. Each commit has one file, and is signed with the upstream's key.
#[derive(Clone, Default)]
pub(super) struct Archive {
    pub(super) files: BTreeMap<String, Bytes>,
    /// The commits, by the names of their refs.
    pub(super) refs: BTreeMap<String, Id>,
    /// Whether only the indexes list the static deltas, and the summary does not.
    pub(super) has_deltas_only_in_indexes: bool,
    pub(super) collection: Option<&'static str>,
    /// The paths of each commit's objects.
    objects: BTreeMap<Id, Vec<String>>,
    deltas: Deltas,
    /// The checksum of the subsummary in Flatpak's index.
    subsummary: Option<Id>,
}

impl Archive {
    /// One commit for each of these refs.
    pub(super) fn of(names: &[&str]) -> Self {
        let mut archive = Self::default();
        archive.put("config", "[core]\nrepo_version=1\nmode=archive-z2\n");
        names.iter().for_each(|name| archive.commit(name));
        archive
    }

    /// Moves a ref to a new commit, with a static delta from the old one, and signs a new summary.
    pub(super) fn commit(&mut self, name: &str) {
        let parent = self.refs.get(name).copied();
        let parent_bytes = parent.as_ref().map_or(&[][..], Id::as_bytes);
        let file = self.put_file(&[name.as_bytes(), parent_bytes].concat());
        let entry = write_tuple([(PACKED, b"version\0"), (PACKED, file.as_bytes())]);
        let tree =
            self.put_object("dirtree", write_tuple([(PACKED, &write_array([entry], 1)), (PACKED, &[])]));
        let meta = self.put_object("dirmeta", vec![0; 12]);
        let commit = write_tuple([
            (WIDE, &[]),
            (PACKED, parent_bytes),
            (PACKED, &[]),
            (PACKED, b"\0"),
            (PACKED, b"\0"),
            (U64, &[0; 8]),
            (PACKED, tree.as_bytes()),
            (PACKED, meta.as_bytes()),
        ]);
        let id = self.put_object("commit", commit.clone());
        self.put(&id.path("commitmeta"), signature(UPSTREAM_KEY, &commit));
        self.put(&format!("refs/heads/{name}"), refs::content(&id));
        self.refs.insert(name.to_owned(), id);
        let paths = [
            file.path("filez"),
            tree.path("dirtree"),
            meta.path("dirmeta"),
            id.path("commit"),
            id.path("commitmeta"),
        ];
        self.objects.insert(id, paths.into());
        self.put_delta(Delta { from: parent, to: id }, false);
    }

    /// Deletes a ref and signs a new summary. The objects stay.
    pub(super) fn delete(&mut self, name: &str) {
        self.refs.remove(name);
        self.files.remove(&format!("refs/heads/{name}"));
        self.summarise(UPSTREAM_KEY);
    }

    /// Adds or replaces a static delta of one part, and signs a new summary. An inline part is in the superblock.
    pub(super) fn put_delta(&mut self, delta: Delta, is_inline: bool) {
        let path = format!("{}/0", delta.directory());
        let part = path.clone().into_bytes();
        let mut metadata = Dictionary::default();
        if is_inline {
            metadata.set(&path, "(yay)", &part);
            self.files.remove(&path);
        } else {
            self.put(&path, part.clone());
        }
        let header = write_tuple([
            (U32, &[0; 4]),
            (PACKED, checksum(&part).as_bytes()),
            (U64, &[0; 8]),
            (U64, &[0; 8]),
            (PACKED, &[]),
        ]);
        let superblock = write_tuple([
            (WIDE, &metadata.write()),
            (U64, &[0; 8]),
            (PACKED, delta.from.as_ref().map_or(&[][..], Id::as_bytes)),
            (PACKED, delta.to.as_bytes()),
            (WIDE, &[]),
            (PACKED, &[]),
            (WIDE, &write_array([header], 8)),
            (WIDE, &[]),
        ]);
        self.deltas.insert(delta, checksum(&superblock));
        self.put(&delta.superblock(), superblock);
        let mut index = Dictionary::default();
        index.set(delta::LIST, "a{sv}", &delta::write_list(&self.deltas_to(delta.to)));
        self.put(&delta::index_path(&delta.to), index.write());
        self.summarise(UPSTREAM_KEY);
    }

    pub(super) fn summarise(&mut self, key: &str) {
        let mut metadata = Dictionary::default();
        metadata.set("ostree.summary.indexed-deltas", "b", &[1]);
        if !self.has_deltas_only_in_indexes {
            metadata.set(delta::LIST, "a{sv}", &delta::write_list(&self.deltas));
        }
        if let Some(collection) = self.collection {
            metadata.set(COLLECTION, "s", &write_text(collection));
        }
        let about = |id: &Id| write_tuple([(U64, &[0; 8]), (PACKED, id.as_bytes()), (WIDE, &[])]);
        let refs: BTreeMap<_, _> = self.refs.iter().map(|(name, id)| (name, about(id))).collect();
        let summary = write_tuple([(WIDE, &write_map(&refs)), (WIDE, &metadata.write())]);
        self.put(SIGNATURE, signature(key, &summary));
        self.put(SUMMARY, summary);
    }

    /// Writes Flatpak's signed index. Its one subsummary is the summary, and has a difference from the one before.
    pub(super) fn index(&mut self) {
        self.files.retain(|path, _| !path.starts_with("summaries/"));
        let summary = self.files[SUMMARY].clone();
        let id = checksum(&summary);
        let mut compressed = Vec::new();
        GzEncoder::new(&summary[..], Compression::fast()).read_to_end(&mut compressed).unwrap();
        self.put(&format!("summaries/{}.gz", id.hex()), compressed);
        let earlier = self.subsummary.replace(id);
        if let Some(earlier) = earlier {
            self.put(&format!("summaries/{}-{}.delta", earlier.hex(), id.hex()), "difference");
        }
        let history = write_array(earlier.map(|earlier| earlier.as_bytes().to_vec()), 1);
        let entry = write_tuple([(PACKED, id.as_bytes()), (PACKED, &history), (WIDE, &[])]);
        let index = write_tuple([(WIDE, &write_map(&BTreeMap::from([("x86_64", entry)]))), (WIDE, &[])]);
        let signature = signature(UPSTREAM_KEY, &index);
        self.put(&format!("summaries/{}.idx.sig", checksum(&index).hex()), signature.clone());
        self.put(INDEX_SIGNATURE, signature);
        self.put(INDEX, index);
    }

    /// The paths of the objects and static deltas of a ref's commit.
    pub(super) fn paths_of(&self, name: &str) -> Vec<String> {
        let id = self.refs[name];
        let mut paths = self.objects[&id].clone();
        paths.push(delta::index_path(&id));
        for delta in self.deltas_to(id).keys() {
            paths.extend([delta.superblock(), format!("{}/0", delta.directory())]);
        }
        paths.retain(|path| self.files.contains_key(path));
        paths
    }

    /// The one of [`Self::paths_of`] that has this ending.
    pub(super) fn path_of(&self, name: &str, ending: &str) -> String {
        self.paths_of(name).into_iter().find(|path| path.ends_with(ending)).unwrap()
    }

    pub(super) fn deltas_of(&self, name: &str) -> Deltas {
        self.deltas_to(self.refs[name])
    }

    /// The files, as a web server has them.
    pub(super) fn replies(&self) -> BTreeMap<String, Reply> {
        self.files.iter().map(|(path, content)| (path.clone(), Reply::ok(content))).collect()
    }

    fn deltas_to(&self, id: Id) -> Deltas {
        self.deltas.clone().into_iter().filter(|(delta, _)| delta.to == id).collect()
    }

    fn put(&mut self, path: &str, content: impl Into<Bytes>) {
        self.files.insert(path.to_owned(), content.into());
    }

    fn put_object(&mut self, kind: &str, content: Vec<u8>) -> Id {
        let id = checksum(&content);
        self.put(&id.path(kind), content);
        id
    }

    /// The checksum of a file covers its attributes and its content. What is stored also has the size, and is compressed.
    fn put_file(&mut self, content: &[u8]) -> Id {
        let with_length =
            |header: Vec<u8>| [&(header.len() as u32).to_be_bytes()[..], &[0; 4], &header].concat();
        let zero = (U32, &[0; 4][..]);
        let mode = (U32, &0o100_644_u32.to_be_bytes()[..]);
        let size = (U64, &(content.len() as u64).to_be_bytes()[..]);
        let hashed = with_length(write_tuple([zero, zero, mode, zero, (PACKED, b"\0"), (PACKED, &[])]));
        let mut stored =
            with_length(write_tuple([size, zero, zero, mode, zero, (PACKED, b"\0"), (PACKED, &[])]));
        DeflateEncoder::new(content, Compression::fast()).read_to_end(&mut stored).unwrap();
        let id = checksum(&[&hashed, content].concat());
        self.put(&id.path("filez"), stored);
        id
    }
}

pub(super) fn public_key(key: &str) -> String {
    gossamer_openpgp::sign(key, b"").unwrap().public_key
}

fn signature(key: &str, content: &[u8]) -> Vec<u8> {
    let packet = gossamer_openpgp::sign(key, content).unwrap().packet().unwrap();
    let mut detached = Dictionary::default();
    detached.set(OPENPGP, "aay", &write_array([packet], 1));
    detached.write()
}

fn checksum(content: &[u8]) -> Id {
    Id::of(Digest::sha256(content).as_bytes()).unwrap()
}

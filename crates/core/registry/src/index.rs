//! An in-memory index of what is read most, which is never stale.
//!
//! An entry is correct for as long as it exists:
//!
//! - Before the writer commits, it marks every entry that the transaction affects as changing. While an entry is
//!   marked, readers ask the catalog, which switches from old to new atomically. After the commit, the writer stores
//!   the new values, and only then answers.
//! - A reader that finds no entry takes a lease on it before it asks the catalog, and may store the value only while
//!   the lease exists. A writer's mark ends the lease.
//!
//! A value read before a commit can therefore not be stored after it, and uncommitted values are never in the index.

use std::collections::HashMap;
use std::collections::hash_map::{DefaultHasher, Entry};
use std::hash::{Hash, Hasher};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, PoisonError, RwLock};

use gossamer_oci::{Digest, Reference, RepositoryName, Tag};

use crate::model::{StoredBlob, StoredManifest};

mod generations;
mod layer;
mod shard;

use generations::Generations;
pub(crate) use layer::OnlyLayer;
use shard::{Shard, Slot};

/// Shards with separate locks, so that readers on different CPU cores rarely contend.
const SHARDS: usize = 16;

/// Identifies an entry.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Key {
    repository: RepositoryName,
    item: Item,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Item {
    Tag(Tag),
    Manifest(Digest),
    Blob(Digest),
    /// Only as an effect: every entry of the repository.
    All,
}

/// The value of an entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Value {
    Manifest(Arc<StoredManifest>),
    /// In place of a manifest of which nobody has needed more.
    Layer(Arc<OnlyLayer>),
    /// A blob that the repository has.
    Blob(StoredBlob),
    /// A tag that a download did not find. Each download from a group looks in the group itself first.
    Absent,
}

/// The entries. Limited by size; those that were not used recently are removed first.
pub(crate) struct Index {
    shards: Vec<RwLock<Shard>>,
    leases: AtomicU64,
    pub(crate) generations: Generations,
}

/// The result of a lookup.
pub(crate) enum Found<'a> {
    Hit(Value),
    /// Ask the catalog, then fill the lease.
    Miss(Lease<'a>),
}

/// The right to fill an entry, until a writer changes it.
pub(crate) struct Lease<'a> {
    index: &'a Index,
    /// `None` if a writer or another reader is using the entry.
    claim: Option<(Key, u64)>,
}

// === impl Key ===

impl Key {
    pub(crate) fn tag(repository: &RepositoryName, tag: &Tag) -> Self {
        Self { repository: repository.clone(), item: Item::Tag(tag.clone()) }
    }

    pub(crate) fn manifest(repository: &RepositoryName, digest: &Digest) -> Self {
        Self { repository: repository.clone(), item: Item::Manifest(*digest) }
    }

    pub(crate) fn blob(repository: &RepositoryName, digest: &Digest) -> Self {
        Self { repository: repository.clone(), item: Item::Blob(*digest) }
    }

    /// Stands for all keys of a repository, which may be too many to hold in memory.
    pub(crate) fn all(repository: &RepositoryName) -> Self {
        Self { repository: repository.clone(), item: Item::All }
    }

    pub(crate) fn reference(repository: &RepositoryName, reference: &Reference) -> Self {
        match reference {
            Reference::Tag(tag) => Self::tag(repository, tag),
            Reference::Digest(digest) => Self::manifest(repository, digest),
        }
    }

    fn shard(&self) -> usize {
        let mut hasher = DefaultHasher::new();
        self.hash(&mut hasher);
        (hasher.finish() % SHARDS as u64) as usize
    }
}

// === impl Value ===

impl Value {
    pub(crate) fn into_manifest(self) -> Option<Arc<StoredManifest>> {
        match self {
            Self::Manifest(manifest) => Some(manifest),
            Self::Layer(_) | Self::Blob(_) | Self::Absent => None,
        }
    }

    pub(crate) fn into_blob(self) -> Option<StoredBlob> {
        match self {
            Self::Blob(stored) => Some(stored),
            Self::Manifest(_) | Self::Layer(_) | Self::Absent => None,
        }
    }

    /// An upper estimate of the memory it takes in bytes, with the key and the bookkeeping.
    fn cost(&self) -> usize {
        /// Key, slot and queue position.
        const ENTRY: usize = 512;
        match self {
            // The content and its parsed form, which rarely takes twice as much.
            Self::Manifest(manifest) => ENTRY + 3 * manifest.content.len(),
            Self::Layer(layer) => ENTRY + layer.bytes(),
            Self::Blob(_) | Self::Absent => ENTRY,
        }
    }
}

// === impl Index ===

impl Index {
    /// An empty index that takes at most `bytes_max`.
    pub(crate) fn new(bytes_max: usize) -> Self {
        let shard = || RwLock::new(Shard::new(bytes_max / SHARDS));
        Self {
            shards: (0..SHARDS).map(|_| shard()).collect(),
            leases: AtomicU64::new(0),
            generations: Generations::new(),
        }
    }

    /// The value, if it is known.
    pub(crate) fn get(&self, key: &Key) -> Option<Value> {
        self.shards.get(key.shard())?.read().unwrap_or_else(PoisonError::into_inner).get(key)
    }

    /// The value, or a lease for a reader that is about to ask the catalog.
    pub(crate) fn find(&self, key: Key) -> Found<'_> {
        if let Some(value) = self.get(&key) {
            return Found::Hit(value);
        }
        let Some(lock) = self.shards.get(key.shard()) else { return self.miss(None) };
        let mut shard = lock.write().unwrap_or_else(PoisonError::into_inner);
        if shard.changing.contains(&key.repository) {
            return self.miss(None);
        }
        match shard.slots.entry(key) {
            Entry::Occupied(entry) => match entry.get() {
                Slot::Ready(ready) => Found::Hit(ready.value.clone()),
                Slot::Leased(_) | Slot::Changing => self.miss(None),
            },
            Entry::Vacant(entry) => {
                let number = self.leases.fetch_add(1, Ordering::Relaxed);
                let key = entry.key().clone();
                entry.insert(Slot::Leased(number));
                self.miss(Some((key, number)))
            }
        }
    }

    /// Stores a value that readers compare with the catalog before they use it.
    pub(crate) fn remember(&self, key: Key, value: Value) {
        self.with(&key.clone(), |shard| shard.fill(key, value));
    }

    fn miss(&self, claim: Option<(Key, u64)>) -> Found<'_> {
        Found::Miss(Lease { index: self, claim })
    }

    /// Ends the leases of these entries. Until [`Index::finish`], readers ask the catalog for them.
    pub(crate) fn begin<'k>(&self, keys: impl Iterator<Item = &'k Key>) {
        for key in keys {
            if key.item == Item::All {
                self.with_all(|shard| shard.begin_all(&key.repository));
            } else {
                self.with(key, |shard| shard.put(key.clone(), Slot::Changing));
            }
        }
    }

    /// Stores the new values of a transaction's entries, or removes the entries if it failed.
    pub(crate) fn finish(&self, effects: HashMap<Key, Option<Value>>, committed: bool) {
        // Effects have no order, so a value in such a repository may be from before its deletion.
        let wholly: Vec<_> =
            effects.keys().filter(|key| key.item == Item::All).map(|key| key.repository.clone()).collect();
        for (key, value) in effects {
            self.generations.advance(&key.repository);
            let value = value.filter(|_| committed && !wholly.contains(&key.repository));
            self.with(&key.clone(), |shard| match value {
                Some(value) => shard.fill(key, value),
                None => shard.remove(&key),
            });
        }
        if !wholly.is_empty() {
            self.with_all(|shard| shard.changing.retain(|repository| !wholly.contains(repository)));
        }
    }

    /// Removes a value as if there were no room for it.
    pub(crate) fn evict(&self, key: &Key) {
        self.with(key, |shard| {
            if matches!(shard.slots.get(key), Some(Slot::Ready(_))) {
                shard.remove(key);
            }
        });
    }

    fn with_all(&self, change: impl Fn(&mut Shard)) {
        for lock in &self.shards {
            change(&mut lock.write().unwrap_or_else(PoisonError::into_inner));
        }
    }

    fn with(&self, key: &Key, change: impl FnOnce(&mut Shard)) {
        if let Some(lock) = self.shards.get(key.shard()) {
            change(&mut lock.write().unwrap_or_else(PoisonError::into_inner));
        }
    }
}

// === impl Lease ===

impl Lease<'_> {
    /// Stores the catalog's answer, unless a writer has changed the entry in the meantime.
    pub(crate) fn fill(mut self, value: Value) {
        if let Some((key, number)) = self.claim.take() {
            self.index.with(&key.clone(), |shard| {
                if shard.has_lease(&key, number) {
                    shard.fill(key, value);
                }
            });
        }
    }
}

impl Drop for Lease<'_> {
    fn drop(&mut self) {
        if let Some((key, number)) = self.claim.take() {
            self.index.with(&key, |shard| {
                if shard.has_lease(&key, number) {
                    shard.remove(&key);
                }
            });
        }
    }
}

#[cfg(test)]
mod tests;

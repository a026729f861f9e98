//! Digests of what a node knows, by which two nodes find out whether they differ, and where: a hash tree of two levels.
//!
//! Sums of digests stand for sets: they are equal for equal sets, whatever their order, and cheap to keep up to date.

use gossamer_wire::NodeId;
use serde::{Deserialize, Serialize};

use super::{presence::Presence, records::Edition};

/// Into how many buckets members are sorted: the square root of the most members, so that the list of all buckets and
/// the list of one are both short.
const BUCKETS: usize = u128::BITS as usize;

/// The digests of a set of members and of the editions of their records.
#[derive(Clone, Debug)]
pub(super) struct Digests {
    /// Covers the members.
    pub(super) roll: u64,
    /// Covers the editions.
    pub(super) news: u64,
    /// Each covers both, for the members in one bucket.
    pub(super) buckets: [u64; BUCKETS],
}

/// What digests cover of one member: its life and, if we hold its record, the edition.
pub(super) type Entry = (Presence, Option<Edition>);

/// The buckets that an exchange is about, a bit for each.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Scope(u128);

// === impl Digests ===

impl Default for Digests {
    fn default() -> Self {
        Self { roll: 0, news: 0, buckets: [0; BUCKETS] }
    }
}

impl Digests {
    pub(super) fn add(&mut self, entry: Entry) {
        self.apply(entry, u64::wrapping_add);
    }

    pub(super) fn remove(&mut self, entry: Entry) {
        self.apply(entry, u64::wrapping_sub);
    }

    /// The buckets in which another node differs. `None` unless `theirs` has one digest for each bucket.
    pub(super) fn differences(&self, theirs: &[u64]) -> Option<Scope> {
        let pairs = self.buckets.iter().zip(theirs).enumerate();
        let bits = pairs.map(|(bucket, (ours, theirs))| u128::from(ours != theirs) << bucket);
        (theirs.len() == BUCKETS).then(|| Scope(bits.sum()))
    }

    fn apply(&mut self, (presence, edition): Entry, combine: fn(u64, u64) -> u64) {
        let (roll, news) = (digest(&presence), edition.map_or(0, |edition| digest(&(presence, edition))));
        (self.roll, self.news) = (combine(self.roll, roll), combine(self.news, news));
        if let Some(bucket) = self.buckets.get_mut(bucket(presence.node())) {
            *bucket = combine(*bucket, roll.wrapping_add(news));
        }
    }
}

// === impl Scope ===

impl Scope {
    pub(super) const NOBODY: Self = Self(0);
    pub(super) const EVERYBODY: Self = Self(u128::MAX);

    pub(super) fn contains(self, node: NodeId) -> bool {
        self.0 & (1 << bucket(node)) != 0
    }
}

/// Ids are hashes of keys, so buckets fill evenly.
fn bucket(node: NodeId) -> usize {
    let [first, ..] = *node.as_bytes();
    usize::from(first) % BUCKETS
}

fn digest(thing: &impl Serialize) -> u64 {
    // Both ends must compute the same digest. std's hasher may change between versions of the compiler.
    let text = postcard::to_stdvec(thing).unwrap_or_default();
    crate::rendezvous::scramble(&text)
}

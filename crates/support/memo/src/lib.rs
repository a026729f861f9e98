#![doc = include_str!("../README.md")]

use std::hash::Hash;

use quick_cache::sync::Cache;
use quick_cache::{Equivalent, Weighter};

/// What an entry takes besides the bytes that its caller names.
const ENTRY_BYTES: usize = 256;

/// A map for all threads that forgets entries to stay within `BYTES_MAX`.
pub struct Memo<K, V, const BYTES_MAX: usize>(Cache<K, (V, usize), ByBytes>);

#[derive(Clone)]
struct ByBytes;

impl<K, V> Weighter<K, (V, usize)> for ByBytes {
    fn weight(&self, _: &K, (_, bytes): &(V, usize)) -> u64 {
        *bytes as u64
    }
}

impl<K: Eq + Hash, V: Clone, const BYTES_MAX: usize> Default for Memo<K, V, BYTES_MAX> {
    fn default() -> Self {
        // An estimate of one entry gives one shard. With more, an entry could have only a part of the room.
        Self(Cache::with_weighter(1, BYTES_MAX as u64, ByBytes))
    }
}

impl<K: Eq + Hash, V: Clone, const BYTES_MAX: usize> Memo<K, V, BYTES_MAX> {
    pub fn get(&self, key: &(impl Hash + Equivalent<K> + ?Sized)) -> Option<V> {
        self.0.get(key).map(|(value, _)| value)
    }

    /// `bytes` is what the key and the value hold. One entry may exceed the limit.
    pub fn insert(&self, key: K, value: V, bytes: usize) {
        // The library refuses what has over 97 % of the room, and that would be computed anew for each request.
        let counted = (ENTRY_BYTES + bytes).min(BYTES_MAX / 100 * 96);
        self.0.insert(key, (value, counted));
    }

    pub fn remove(&self, key: &K) {
        self.0.remove(key);
    }

    pub fn clear(&self) {
        self.0.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_used_stays_and_the_rest_makes_room() {
        let memo = Memo::<u32, (), 35_000>::default();
        for key in 0..100 {
            memo.insert(key, (), 10_000);
            assert!(memo.get(&0).is_some());
        }
        assert!(memo.get(&99).is_some());
        assert_eq!(memo.0.len(), 3);
    }

    #[test]
    fn one_entry_may_exceed_the_limit() {
        let memo = Memo::<u32, (), 35_000>::default();
        for key in 0..3 {
            memo.insert(key, (), 1 << 20);
            assert!(memo.get(&key).is_some());
            assert_eq!(memo.0.len(), 1);
        }
    }
}

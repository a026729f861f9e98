//! A map that forgets what was not used for longest, to stay within a size.

use std::hash::Hash;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use hashlink::LinkedHashMap;

pub(super) struct Recent<K, V, const BYTES_MAX: usize>(Mutex<Entries<K, V>>);

struct Entries<K, V> {
    /// With their sizes. The least recently used comes first.
    all: LinkedHashMap<K, (Arc<V>, usize)>,
    bytes: usize,
}

impl<K, V, const BYTES_MAX: usize> Default for Recent<K, V, BYTES_MAX> {
    fn default() -> Self {
        Self(Mutex::new(Entries { all: LinkedHashMap::new(), bytes: 0 }))
    }
}

impl<K: Eq + Hash, V, const BYTES_MAX: usize> Recent<K, V, BYTES_MAX> {
    pub(super) fn get(&self, key: &K) -> Option<Arc<V>> {
        self.entries().all.to_back(key).map(|(value, _)| Arc::clone(value))
    }

    /// `bytes` is what both have on the heap.
    pub(super) fn insert(&self, key: K, value: V, bytes: usize) {
        let bytes = bytes + size_of::<(K, V)>();
        let mut entries = self.entries();
        entries.bytes += bytes;
        if let Some((_, replaced)) = entries.all.insert(key, (Arc::new(value), bytes)) {
            entries.bytes -= replaced;
        }
        while entries.bytes > BYTES_MAX
            && let Some((_, (_, oldest))) = entries.all.pop_front()
        {
            entries.bytes -= oldest;
        }
    }

    pub(super) fn remove(&self, key: &K) {
        let mut entries = self.entries();
        if let Some((_, removed)) = entries.all.remove(key) {
            entries.bytes -= removed;
        }
    }

    fn entries(&self) -> MutexGuard<'_, Entries<K, V>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_used_stays_and_what_has_gone_takes_no_room() {
        let recent = Recent::<_, _, 2500>::default();
        for key in ["used", "unused", "unused", "new"] {
            recent.insert(key, (), 1000);
            assert!(recent.get(&"used").is_some());
        }
        assert!(recent.get(&"unused").is_none());
        recent.remove(&"used");
        recent.insert("last", (), 1000);
        assert!(recent.get(&"new").is_some() && recent.get(&"last").is_some());
    }
}

//! Remembers results up to a number of bytes, and forgets the least recently used. Pure.

use std::borrow::Borrow;
use std::hash::Hash;
use std::sync::{Mutex, PoisonError};

use hashlink::LinkedHashMap;

/// Of an entry besides its value.
const ENTRY_BYTES: usize = 256;

pub(super) struct Memo<K, V, const BYTES_MAX: usize>(Mutex<Entries<K, V>>);

struct Entries<K, V> {
    all: LinkedHashMap<K, (V, usize)>,
    bytes: usize,
}

impl<K, V, const BYTES_MAX: usize> Default for Memo<K, V, BYTES_MAX> {
    fn default() -> Self {
        Self(Mutex::new(Entries { all: LinkedHashMap::new(), bytes: 0 }))
    }
}

impl<K: Eq + Hash, V: Clone, const BYTES_MAX: usize> Memo<K, V, BYTES_MAX> {
    pub(super) fn get<Q: Eq + Hash + ?Sized>(&self, key: &Q) -> Option<V>
    where
        K: Borrow<Q>,
    {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).all.to_back(key).map(|(value, _)| value.clone())
    }

    pub(super) fn clear(&self) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) =
            Entries { all: LinkedHashMap::new(), bytes: 0 };
    }

    pub(super) fn insert(&self, key: K, value: V, bytes: usize) {
        let mut entries = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        entries.bytes += ENTRY_BYTES + bytes;
        if let Some((_, replaced)) = entries.all.insert(key, (value, ENTRY_BYTES + bytes)) {
            entries.bytes -= replaced;
        }
        // One that is too large would otherwise be computed anew for each download.
        while entries.bytes > BYTES_MAX
            && entries.all.len() > 1
            && let Some((_, (_, oldest))) = entries.all.pop_front()
        {
            entries.bytes -= oldest;
        }
    }
}

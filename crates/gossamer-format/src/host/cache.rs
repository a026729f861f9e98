//! What can be computed again, within one limit for its size.

use std::any::{Any, TypeId};
use std::sync::{Arc, Mutex, PoisonError};

use hashlink::LinkedHashMap;

const ENTRY_BYTES: usize = 512;

/// Values by their type and a key. The one that was not used for longest goes first.
pub(super) struct Cache(Mutex<Entries>);

#[derive(Default)]
struct Entries {
    by_use: LinkedHashMap<(TypeId, String), Entry>,
    bytes: usize,
    bytes_max: usize,
}

struct Entry {
    value: Arc<dyn Any + Send + Sync>,
    bytes: usize,
}

impl Cache {
    pub(super) fn new(bytes_max: usize) -> Self {
        Self(Mutex::new(Entries { bytes_max, ..Entries::default() }))
    }

    pub(super) fn get<T: Any + Send + Sync>(&self, key: &str) -> Option<Arc<T>> {
        let mut entries = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        Arc::clone(&entries.by_use.to_back(&(TypeId::of::<T>(), key.to_owned()))?.value).downcast().ok()
    }

    pub(super) fn put<T: Any + Send + Sync>(&self, key: &str, bytes: usize, value: T) -> Arc<T> {
        let value = Arc::new(value);
        let entry = Entry { value: value.clone(), bytes: bytes + key.len() + ENTRY_BYTES };
        self.insert((TypeId::of::<T>(), key.to_owned()), entry);
        value
    }

    pub(super) fn remove<T: Any>(&self, key: &str) {
        let mut entries = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let removed = entries.by_use.remove(&(TypeId::of::<T>(), key.to_owned()));
        entries.bytes -= removed.map_or(0, |entry| entry.bytes);
    }

    fn insert(&self, key: (TypeId, String), entry: Entry) {
        let mut entries = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        entries.bytes += entry.bytes;
        entries.bytes -= entries.by_use.insert(key, entry).map_or(0, |replaced| replaced.bytes);
        while entries.bytes > entries.bytes_max && entries.by_use.len() > 1 {
            entries.bytes -= entries.by_use.pop_front().map_or(0, |(_, oldest)| oldest.bytes);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_used_stays() {
        let cache = Cache::new(30_000);
        for key in ["used", "unused", "unused", "new"] {
            cache.put(key, 10_000, 1_u8);
            assert!(cache.get::<u8>("used").is_some());
        }
        assert_eq!((cache.get::<u8>("unused"), cache.get::<u8>("new")), (None, Some(Arc::new(1))));
    }
}

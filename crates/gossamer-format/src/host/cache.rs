//! What can be computed again, within one limit for memory.

use std::any::{Any, TypeId};
use std::sync::{Arc, Mutex, PoisonError};

use hashlink::LinkedHashMap;

const BYTES_MAX: usize = 256 << 20;
const ENTRY_BYTES: usize = 512;

/// Values by their type and a key. The one that was not used for longest goes first.
#[derive(Default)]
pub(super) struct Cache(Mutex<Entries>);

#[derive(Default)]
struct Entries {
    by_use: LinkedHashMap<(TypeId, String), Entry>,
    bytes: usize,
}

struct Entry {
    value: Arc<dyn Any + Send + Sync>,
    bytes: usize,
}

impl Cache {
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

    fn insert(&self, key: (TypeId, String), entry: Entry) {
        let mut entries = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        entries.bytes += entry.bytes;
        entries.bytes -= entries.by_use.insert(key, entry).map_or(0, |replaced| replaced.bytes);
        while entries.bytes > BYTES_MAX && entries.by_use.len() > 1 {
            entries.bytes -= entries.by_use.pop_front().map_or(0, |(_, oldest)| oldest.bytes);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_used_stays() {
        let cache = Cache::default();
        for key in ["used", "unused", "unused", "new"] {
            cache.put(key, BYTES_MAX / 3, 1_u8);
            assert!(cache.get::<u8>("used").is_some());
        }
        assert_eq!((cache.get::<u8>("unused"), cache.get::<u8>("new")), (None, Some(Arc::new(1))));
    }
}

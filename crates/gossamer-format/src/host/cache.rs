//! What can be computed again, within one limit for its size.

use std::any::{Any, TypeId};
use std::sync::Arc;

use gossamer_memo::Memo;

/// For the value itself, of which callers count only what grows.
const VALUE_BYTES: usize = 256;

/// Values by their type and a key.
#[derive(Default)]
pub(super) struct Cache<const BYTES_MAX: usize>(
    Memo<(TypeId, String), Arc<dyn Any + Send + Sync>, BYTES_MAX>,
);

impl<const BYTES_MAX: usize> Cache<BYTES_MAX> {
    pub(super) fn get<T: Any + Send + Sync>(&self, key: &str) -> Option<Arc<T>> {
        self.0.get(&(TypeId::of::<T>(), key.to_owned()))?.downcast().ok()
    }

    pub(super) fn put<T: Any + Send + Sync>(&self, key: &str, bytes: usize, value: T) -> Arc<T> {
        let value = Arc::new(value);
        self.0.insert((TypeId::of::<T>(), key.to_owned()), value.clone(), bytes + key.len() + VALUE_BYTES);
        value
    }

    pub(super) fn remove<T: Any>(&self, key: &str) {
        self.0.remove(&(TypeId::of::<T>(), key.to_owned()));
    }
}

//! State shared by concurrent requests for the same thing.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};

/// Entries that are remembered. Beyond this number, unused ones are forgotten.
const REMEMBERED_MAX: usize = 4096;

/// One `T` per name, for as long as it is held and for some time after.
#[derive(Debug)]
pub(crate) struct KeyedState<T>(Mutex<HashMap<String, Arc<T>>>);

impl<T: Default> KeyedState<T> {
    pub(crate) fn of(&self, name: &str) -> Arc<T> {
        let mut states = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if states.len() >= REMEMBERED_MAX {
            states.retain(|_, state| Arc::strong_count(state) > 1);
        }
        Arc::clone(states.entry(name.to_owned()).or_default())
    }
}

impl<T> Default for KeyedState<T> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

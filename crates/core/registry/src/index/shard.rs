//! One shard of the index: its entries, and which of them are evicted.

use std::collections::{HashMap, VecDeque};
use std::sync::atomic::{AtomicBool, Ordering};

use gossamer_oci::RepositoryName;

use super::{Key, Value};

/// The number of stale queue positions beyond which the queue is cleaned up.
const QUEUE_SLACK: usize = 64;

/// Entries under one lock.
pub(super) struct Shard {
    pub(super) slots: HashMap<Key, Slot>,
    /// Repositories all of whose entries count as [`Slot::Changing`].
    pub(super) changing: Vec<RepositoryName>,
    /// Filled entries, oldest first, by key and number. A number that differs from the entry's is stale.
    queue: VecDeque<(Key, u64)>,
    filled: u64,
    bytes: usize,
    bytes_max: usize,
}

/// The state of an entry. The value of a missing entry is unknown.
pub(super) enum Slot {
    Ready(Ready),
    /// A reader is asking the catalog.
    Leased(u64),
    /// A writer is committing.
    Changing,
}

/// A known value.
pub(super) struct Ready {
    pub(super) value: Value,
    number: u64,
    /// Whether it was used since its queue position was last examined.
    used: AtomicBool,
}

// === impl Shard ===

impl Shard {
    pub(super) fn new(bytes_max: usize) -> Self {
        Self {
            slots: HashMap::new(),
            changing: Vec::new(),
            queue: VecDeque::new(),
            filled: 0,
            bytes: 0,
            bytes_max,
        }
    }

    pub(super) fn get(&self, key: &Key) -> Option<Value> {
        match self.slots.get(key)? {
            Slot::Ready(ready) => {
                ready.used.store(true, Ordering::Relaxed);
                Some(ready.value.clone())
            }
            Slot::Leased(_) | Slot::Changing => None,
        }
    }

    pub(super) fn has_lease(&self, key: &Key, number: u64) -> bool {
        matches!(self.slots.get(key), Some(Slot::Leased(found)) if *found == number)
    }

    pub(super) fn put(&mut self, key: Key, slot: Slot) {
        let old = self.slots.insert(key, slot);
        self.forget(old);
    }

    pub(super) fn remove(&mut self, key: &Key) {
        let old = self.slots.remove(key);
        self.forget(old);
    }

    /// Removes the values and ends the leases of a repository, and marks it as changing.
    pub(super) fn begin_all(&mut self, repository: &RepositoryName) {
        let keys: Vec<_> = self.slots.keys().filter(|key| key.repository == *repository).cloned().collect();
        for key in &keys {
            self.remove(key);
        }
        self.changing.push(repository.clone());
    }

    /// Stores the value, and evicts others until it fits.
    pub(super) fn fill(&mut self, key: Key, value: Value) {
        let cost = value.cost();
        if cost > self.bytes_max {
            return self.remove(&key);
        }
        self.filled += 1;
        let number = self.filled;
        self.put(key.clone(), Slot::Ready(Ready { value, number, used: AtomicBool::new(false) }));
        self.bytes += cost;
        self.queue.push_back((key, number));
        while self.bytes > self.bytes_max && self.evict_one() {}
        self.sweep_queue();
    }

    /// Examines the oldest queue position: evicts its entry, or moves it to the end if it was used.
    fn evict_one(&mut self) -> bool {
        let Some((key, number)) = self.queue.pop_front() else { return false };
        if let Some(ready) = self.ready(&key, number) {
            if ready.used.swap(false, Ordering::Relaxed) {
                self.queue.push_back((key, number));
            } else {
                self.remove(&key);
            }
        }
        true
    }

    fn ready(&self, key: &Key, number: u64) -> Option<&Ready> {
        match self.slots.get(key)? {
            Slot::Ready(ready) if ready.number == number => Some(ready),
            Slot::Ready(_) | Slot::Leased(_) | Slot::Changing => None,
        }
    }

    /// Removes stale queue positions, once there are as many as valid ones.
    fn sweep_queue(&mut self) {
        if self.queue.len() > 2 * self.slots.len() + QUEUE_SLACK {
            let mut queue = std::mem::take(&mut self.queue);
            queue.retain(|(key, number)| self.ready(key, *number).is_some());
            self.queue = queue;
        }
    }

    #[cfg(test)]
    pub(super) fn places(&self) -> usize {
        self.queue.len()
    }

    fn forget(&mut self, slot: Option<Slot>) {
        if let Some(Slot::Ready(ready)) = slot {
            self.bytes = self.bytes.saturating_sub(ready.value.cost());
        }
    }
}

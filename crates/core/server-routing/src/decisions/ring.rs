//! Records in order of arrival, the oldest dropped first. Split into parts, so that threads seldom wait for each other.

use std::collections::VecDeque;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use super::kept::Kept;
use super::{DecisionId, Record};

/// How many of a part's newest records are searched for an equal request.
const SEARCHED: usize = 8;

/// Records of one kind. Ids cycle through the parts, so these fill evenly.
#[derive(Debug)]
pub(super) struct Ring {
    parts: Vec<Mutex<Part>>,
    /// Records per part.
    places: usize,
    /// Bytes per part.
    bytes: usize,
}

#[derive(Debug, Default)]
struct Part {
    records: VecDeque<Entry>,
    bytes: usize,
}

#[derive(Debug)]
struct Entry {
    /// Those of the whole record, which it may be the last to share.
    bytes: usize,
    /// Of the target and the principal, so that the search need not read the records.
    hash: u64,
    kept: Kept,
}

// === impl Ring ===

impl Ring {
    /// Keeps `max` records that take `bytes` together, each rounded up to a multiple of the number of parts.
    pub(super) fn new(max: usize, bytes: usize) -> Self {
        Self {
            parts: (0..DecisionId::PLACES).map(|_| Mutex::default()).collect(),
            places: max.div_ceil(DecisionId::PLACES).max(1),
            bytes: bytes.div_ceil(DecisionId::PLACES),
        }
    }

    pub(super) fn keep(&self, record: &Arc<Record>) {
        let mut hasher = DefaultHasher::new();
        (&record.target, &record.principal).hash(&mut hasher);
        let hash = hasher.finish();
        let bytes = record.bytes();
        let Some(mut part) = self.part(record.id) else { return };
        part.bytes += bytes;
        let earlier = part.records.iter().rev().take(SEARCHED).find(|entry| entry.hash == hash);
        let kept = Kept::new(record, earlier.map(|entry| &entry.kept));
        part.records.push_back(Entry { bytes, hash, kept });
        let mut forgotten = None;
        while part.records.len() > self.places || (part.bytes > self.bytes && part.records.len() > 1) {
            forgotten = part.records.pop_front();
            part.bytes -= forgotten.as_ref().map_or(0, |entry| entry.bytes);
        }
        drop(part); // first, because freeing the forgotten records takes longer
        drop(forgotten);
    }

    pub(super) fn get(&self, id: DecisionId) -> Option<Arc<Record>> {
        let part = self.part(id)?;
        part.records.iter().rev().find(|entry| entry.kept.id == id).map(|entry| entry.kept.record())
    }

    /// Returns what `pick` selects from the newest records: about `max` of them, equally many from each part.
    pub(super) fn newest<T>(&self, max: usize, pick: impl Fn(&Record) -> Option<T>) -> Vec<T> {
        let each = max.div_ceil(self.parts.len().max(1));
        let mut picked = Vec::new();
        for part in &self.parts {
            let part = part.lock().unwrap_or_else(PoisonError::into_inner);
            // Only the records that are wanted are put together.
            let wanted = part.records.iter().rev().filter(|entry| pick(&entry.kept.shared).is_some());
            picked.extend(wanted.filter_map(|entry| pick(&entry.kept.record())).take(each));
        }
        picked
    }

    fn part(&self, id: DecisionId) -> Option<MutexGuard<'_, Part>> {
        Some(self.parts.get(id.place())?.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

//! Tells without the catalog that repositories have not changed.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::sync::atomic::{AtomicU64, Ordering};

use gossamer_oci::RepositoryName;

/// Repositories that share one only seem to change more often.
const SLOTS: usize = 4096;

/// Shared, so that no two registries of a process have the same generation.
static NEXT: AtomicU64 = AtomicU64::new(0);

pub(crate) struct Generations(Vec<AtomicU64>);

impl Generations {
    pub(super) fn new() -> Self {
        let first = NEXT.fetch_add(1, Ordering::SeqCst);
        Self((0..SLOTS).map(|_| AtomicU64::new(first)).collect())
    }

    pub(super) fn advance(&self, repository: &RepositoryName) {
        if let Some(slot) = self.slot(repository) {
            slot.store(NEXT.fetch_add(1, Ordering::SeqCst), Ordering::SeqCst);
        }
    }

    pub(crate) fn newest(&self, repositories: &[RepositoryName]) -> Option<u64> {
        repositories.iter().filter_map(|name| self.slot(name)).map(|slot| slot.load(Ordering::SeqCst)).max()
    }

    fn slot(&self, repository: &RepositoryName) -> Option<&AtomicU64> {
        let mut hasher = DefaultHasher::new();
        repository.hash(&mut hasher);
        self.0.get((hasher.finish() % SLOTS as u64) as usize)
    }
}

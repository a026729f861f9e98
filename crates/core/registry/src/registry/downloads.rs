//! Counts downloads in memory, and adds them to the catalog in batches. No download waits for the catalog.

use std::collections::HashMap;
use std::hash::{BuildHasher as _, RandomState};
use std::sync::{Mutex, MutexGuard, PoisonError};

use gossamer_oci::{RepositoryName, Tag};
use time::OffsetDateTime;
use tokio::sync::Notify;

use crate::Error;
use crate::catalog::activity::{Counted, Downloads, Served};
use crate::catalog::{Catalog, Change};

const SHARDS: usize = 16;

/// The artifacts of one shard. All shards then take about 25 MiB.
const SHARD_MAX: usize = 4_096;

/// Rows in one transaction: other writes wait for it, on the order of ten milliseconds.
const BATCH: usize = 256;

/// By the hash of the repository and what was served, so that a repeated download allocates nothing. The hash has a
/// secret key, so nobody can make two collide.
type Shard = HashMap<u64, Box<Counted>>;

#[derive(Default)]
pub(crate) struct DownloadCounter {
    hasher: RandomState,
    shards: [Mutex<Shard>; SHARDS],
    pub(crate) nearly_full: Notify,
}

impl DownloadCounter {
    /// Without `is_download`, it is another use.
    pub(crate) fn count(&self, repository: &RepositoryName, served: Served<&Tag>, is_download: bool) {
        let downloads = Downloads { total: is_download.into(), latest: OffsetDateTime::now_utc() };
        let key = self.hasher.hash_one((repository, served, is_download));
        self.add(key, downloads, || Counted {
            repository: repository.clone(),
            served: served.cloned(),
            downloads,
        });
    }

    pub(crate) fn pending(&self, repository: &RepositoryName, served: Served<&Tag>) -> Option<Downloads> {
        let key = self.hasher.hash_one((repository, served, true));
        self.shard(key)?.get(&key).map(|counted| counted.downloads)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.shards.iter().all(|shard| lock(shard).is_empty())
    }

    /// Writes what was counted so far. What fails is kept for the next time.
    pub(crate) async fn flush(&self, catalog: &dyn Catalog) -> Result<(), Error> {
        let mut keys: Vec<u64> = Vec::new();
        for shard in &self.shards {
            keys.extend(lock(shard).keys());
        }
        // Mixes the shards, so that each batch makes room in all.
        keys.sort_unstable();
        for keys in keys.chunks(BATCH) {
            let (keys, batch) = self.take(keys);
            if let Err(error) = catalog.apply(Change::AddDownloads(batch.clone())).await {
                for (key, counted) in keys.into_iter().zip(batch) {
                    self.add(key, counted.downloads, || counted);
                }
                return Err(error);
            }
        }
        Ok(())
    }

    fn take(&self, keys: &[u64]) -> (Vec<u64>, Vec<Counted>) {
        keys.iter().filter_map(|key| Some((*key, *self.shard(*key)?.remove(key)?))).unzip()
    }

    fn add(&self, key: u64, downloads: Downloads, new: impl FnOnce() -> Counted) {
        let Some(mut shard) = self.shard(key) else { return };
        if let Some(counted) = shard.get_mut(&key) {
            counted.downloads = counted.downloads.plus(downloads);
        } else if shard.len() < SHARD_MAX {
            shard.insert(key, Box::new(new()));
            if shard.len() == SHARD_MAX / 4 * 3 {
                self.nearly_full.notify_one();
            }
        } else {
            drop(shard);
            metrics::counter!("gossamer_registry_downloads_uncounted_total").increment(downloads.total);
        }
    }

    fn shard(&self, key: u64) -> Option<MutexGuard<'_, Shard>> {
        self.shards.get(key as usize % SHARDS).map(lock)
    }
}

fn lock(shard: &Mutex<Shard>) -> MutexGuard<'_, Shard> {
    shard.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;
    use gossamer_oci::Digest;

    use super::*;

    #[test]
    fn a_full_counter_asks_for_a_flush_and_goes_on_with_what_it_has() {
        let counter = DownloadCounter::default();
        let repository = "r".parse().unwrap();
        let served = |number: usize| Served::Manifest(Digest::sha256(&number.to_le_bytes()));
        for number in (0..SHARDS * SHARD_MAX * 5 / 4).chain([0]) {
            counter.count(&repository, served(number), true);
        }
        assert!(counter.shards.iter().all(|shard| lock(shard).len() == SHARD_MAX));
        assert!(counter.nearly_full.notified().now_or_never().is_some());
        assert_eq!(counter.pending(&repository, served(0)).unwrap().total, 2);
    }
}

//! Gives up the oldest deletions if they take more than a quota once more, or if the disk runs short.

use std::collections::BTreeMap;

use gossamer_oci::RepositoryName;
use time::OffsetDateTime;
use tracing::info;

use crate::catalog::deleted::Oldest;
use crate::catalog::{Change, DeletedChange, Horizon};
use crate::{Error, Registry};

/// Deletions that one transaction gives up.
pub(super) const SLICE: usize = 64;

/// Two cores at once would each give up the whole excess.
const LEASE: &str = "deleted";
const LEASE_LASTS: std::time::Duration = std::time::Duration::from_secs(60);

/// The deletions that count against one quota.
#[derive(Default)]
struct Share {
    limit: u64,
    bytes: u64,
    repositories: Vec<RepositoryName>,
}

impl Registry {
    /// Whether deletions are kept on a disk that has no room for them.
    pub fn lacks_room_for_deleted(&self) -> bool {
        self.missing_bytes() > 0
    }

    /// Gives up what exceeds the quotas, and only then what exceeds the disk, so that no team pays for another.
    pub async fn limit_deleted(&self) -> Result<(), Error> {
        // Downloads and pushes in progress may need what was replaced or set aside within the grace period.
        let replaced = OffsetDateTime::now_utc().saturating_sub(self.inner.collection.grace());
        if !self.exceeded_shares(replaced).await?.is_empty() && self.lease(LEASE, LEASE_LASTS).await? {
            for share in self.exceeded_shares(replaced).await? {
                self.limit_share(share, replaced).await?;
            }
            self.end_lease(LEASE).await?;
        }
        while self.lacks_room_for_deleted() {
            let oldest =
                self.query(|catalog| catalog.oldest_deletions(None, OffsetDateTime::now_utc())).await?;
            if oldest.is_empty() {
                break;
            }
            self.give_up(&oldest, self.missing_bytes()).await?;
        }
        Ok(())
    }

    /// Gives up what upkeep has replaced in the repository and, if `is_whole`, all its deletions. Returns whether
    /// there was anything.
    pub async fn forget_rest(&self, repository: &RepositoryName, is_whole: bool) -> Result<bool, Error> {
        let now = OffsetDateTime::now_utc();
        let mut has_any = false;
        loop {
            let name = repository.clone();
            let mut oldest = self.query(move |catalog| catalog.oldest_deletions(Some(&name), now)).await?;
            oldest.retain(|deleted| is_whole || !deleted.is_undoable);
            if oldest.is_empty() {
                return Ok(has_any);
            }
            has_any = true;
            self.forget(repository, &Vec::from_iter(oldest.iter().map(|deleted| deleted.manifest))).await?;
        }
    }
}

impl Registry {
    fn missing_bytes(&self) -> u64 {
        let is_on_disk = self.undo_time().is_positive() && self.inner.objects.is_none();
        if is_on_disk { self.inner.files.reserve().missing_for_undo() } else { 0 }
    }

    async fn exceeded_shares(&self, replaced: OffsetDateTime) -> Result<Vec<Share>, Error> {
        if !self.inner.quotas.has_bytes() {
            return Ok(Vec::new());
        }
        let mut shares = BTreeMap::<_, Share>::new();
        for (repository, bytes) in self.query(move |catalog| catalog.deleted_bytes(replaced)).await? {
            for limit in self.inner.quotas.of(&repository) {
                let Some(most) = limit.quota.bytes else { continue };
                let share = shares.entry(limit.key()).or_default();
                share.limit = share.limit.max(most);
                share.bytes += bytes;
                share.repositories.push(repository.clone());
            }
        }
        Ok(shares.into_values().filter(|share| share.bytes > share.limit).collect())
    }

    async fn limit_share(
        &self,
        Share { limit, bytes, repositories }: Share,
        replaced: OffsetDateTime,
    ) -> Result<(), Error> {
        let mut excess = bytes - limit;
        while excess > 0 {
            let repositories = repositories.clone();
            let finding = self.query(move |catalog| {
                let mut oldest = Vec::new();
                for repository in &repositories {
                    oldest.extend(catalog.oldest_deletions(Some(repository), replaced)?);
                    oldest.sort();
                    oldest.truncate(SLICE);
                }
                Ok(oldest)
            });
            let oldest = finding.await?;
            if oldest.is_empty() {
                break;
            }
            excess = excess.saturating_sub(self.give_up(&oldest, excess).await?);
        }
        Ok(())
    }

    /// Stops once it has freed `bytes`, and returns what it has freed. The blobs leave the store at once, or a quota would not bound it.
    async fn give_up(&self, oldest: &[Oldest], bytes: u64) -> Result<u64, Error> {
        let mut freed = 0;
        for same in oldest.chunk_by(|one, other| one.repository == other.repository) {
            let Some(Oldest { repository, .. }) = same.first().filter(|_| freed < bytes) else { break };
            let manifests = same.iter().map(|deleted| deleted.manifest).collect();
            let change = DeletedChange::Forget {
                repository: repository.clone(),
                manifests,
                bytes: bytes - freed,
                is_for_room: true,
            };
            let applied = self.inner.catalog.apply(Change::Deleted(change)).await?;
            info!(%repository, bytes = applied.count, "Gave up what was deleted or replaced, to make room");
            freed += applied.count;
            let blobs = applied.forgotten.into_iter().map(|(digest, _)| digest).collect();
            self.remove_blobs(blobs, Horizon::of_forgotten(OffsetDateTime::now_utc())).await?;
        }
        Ok(freed)
    }
}

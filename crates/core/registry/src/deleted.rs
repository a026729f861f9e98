//! What was deleted: lists it, brings it back, and gives it up.
//!
//! A deletion takes its rows out of the repository at once, so nothing else has to know of it. Its records keep the
//! blobs in the store.

mod room;

use std::collections::BTreeSet;

use gossamer_events::owner_key;
use gossamer_oci::{Digest, RepositoryName, Tag};
use time::{Duration, OffsetDateTime};
use tracing::{info, warn};

use crate::catalog::{Change, DeletedChange, Horizon, Selection, Stamp, Undo};
use crate::clean_up::is_below;
use crate::collection::LISTED_MAX;
pub use crate::model::deleted::{Deleted, DeletedBy};
use crate::{Author, Error, Registry, StoredManifest, UndoReport};

/// How long deletions are recorded.
pub(crate) const UNDO_MAX: Duration = Duration::WEEK;

/// How many records of one OCI repository are read. Each takes about 500 bytes of memory.
const RECORDS_MAX: usize = 100_000;

/// A config such as `{}` is no content, and many repositories have it.
const TRIVIAL_BYTES_MAX: u64 = 2;

/// The repositories that still have something of what was given up.
#[derive(Clone, Debug, Default)]
pub struct Keepers {
    pub of_manifests: BTreeSet<RepositoryName>,
    pub of_blobs: BTreeSet<RepositoryName>,
}

impl Registry {
    /// Restores the tags and manifests of the latest collection that removed any, as far as their content still exists.
    /// The next call undoes the collection before that.
    pub async fn undo_collection(&self) -> Result<UndoReport, Error> {
        self.undo_clean_up(self.latest_clean_up(None).await?).await
    }

    /// Like [`Registry::undo_collection`], for one repository with its parts, or for a cache.
    pub async fn undo_in(&self, name: &RepositoryName) -> Result<UndoReport, Error> {
        self.undo_clean_up(self.latest_clean_up(Some(name)).await?).await
    }

    /// Where and when the latest clean-up has deleted, in the whole registry or within one repository or cache.
    pub async fn latest_clean_up(
        &self,
        within: Option<&RepositoryName>,
    ) -> Result<Vec<(RepositoryName, OffsetDateTime)>, Error> {
        let mut all = self.query(|catalog| catalog.last_collected()).await?;
        if let Some(name) = within.map(RepositoryName::as_str) {
            let is_cache = self.keep_rules().await?.cache_of(name) == Some(name);
            all.retain(|(part, _)| owner_key(part) == name || (is_cache && is_below(part.as_str(), name)));
        }
        let latest = all.iter().map(|(_, collected)| *collected).max();
        all.retain(|(_, collected)| Some(*collected) == latest);
        Ok(all)
    }

    pub async fn undo_clean_up(
        &self,
        places: Vec<(RepositoryName, OffsetDateTime)>,
    ) -> Result<UndoReport, Error> {
        let mut report = UndoReport::default();
        for (repository, collected) in places {
            let stamp = Stamp::of_collector(OffsetDateTime::now_utc());
            let undone = self.undo_selection(repository, Selection::CleanUp(collected), stamp).await?;
            report.restored += undone.restored;
            report.not_restored += undone.not_restored;
            report.removals.extend(undone.removals);
            report.removals.truncate(LISTED_MAX);
        }
        info!(restored = report.restored, not_restored = report.not_restored, "Undid a collection");
        Ok(report)
    }

    async fn undo_selection(
        &self,
        repository: RepositoryName,
        selection: Selection,
        stamp: Stamp,
    ) -> Result<UndoReport, Error> {
        // A cache has only the platforms and layers that were pulled.
        let sparse = self.inner.sparse || self.keep_rules().await?.cache_of(repository.as_str()).is_some();
        let change = DeletedChange::Undo(Undo { repository, selection, sparse, stamp });
        let applied = self.inner.catalog.apply(Change::Deleted(change)).await?;
        let restored = applied.removals.len() as u64;
        Ok(UndoReport { restored, not_restored: applied.count, removals: applied.removals })
    }

    /// For how long deletions can be undone.
    pub(crate) fn undo_time(&self) -> Duration {
        self.inner.undo_time
    }

    pub fn has_short_undo(&self) -> bool {
        self.undo_time() < UNDO_MAX
    }

    /// Removes the records whose blobs may go. Those of rules stay for a week, so that `gc --undo` can say what is lost.
    pub(crate) async fn expire_deletions(&self, horizon: Horizon, now: OffsetDateTime) -> Result<(), Error> {
        for (by, before) in [
            (DeletedBy::Upkeep, horizon.upkeep),
            (DeletedBy::User, horizon.deleted),
            (DeletedBy::Overwrite, horizon.deleted),
            (DeletedBy::Rule, horizon.deleted.min(now - UNDO_MAX)),
        ] {
            while self.inner.catalog.apply(Change::Deleted(DeletedChange::Expire { by, before })).await?.count
                > 0
            {}
        }
        Ok(())
    }

    /// A user who deletes wants room, and has no other way to drop the blobs of pushes that were broken off.
    pub(crate) async fn after_deletion(&self, repository: &RepositoryName, stamp: &Stamp) {
        if stamp.deleter().by == DeletedBy::User
            && let Err(error) = Box::pin(self.set_aside_unreferenced(repository)).await
        {
            warn!(%repository, %error, "Blobs that no manifest references count until a collection removes them");
        }
    }

    /// A restored catalog lacks the latest uses, and may have a rule that was lifted since.
    pub async fn mark_all_restored(&self) -> Result<(), Error> {
        let change = DeletedChange::MarkAllRestored { at: OffsetDateTime::now_utc() };
        self.inner.catalog.apply(Change::Deleted(change)).await?;
        Ok(())
    }

    /// Whoever sets a rule has seen what it deletes, also of what was brought back.
    pub(crate) async fn forget_restored(&self, repository: &RepositoryName) -> Result<(), Error> {
        let change = DeletedChange::ForgetRestored { repository: repository.clone() };
        self.inner.catalog.apply(Change::Deleted(change)).await?;
        Ok(())
    }

    /// A user has saved the clean-up of a format's repository, whose stub is in `part`.
    pub async fn after_saving_rule(&self, part: &RepositoryName) {
        let freeing = async {
            self.advance_resources().await?;
            let whole = owner_key(part);
            let mut after = String::new();
            loop {
                let rows = self.repository_rows(format!("{whole}/"), after).await?;
                let Some(last) = rows.last() else { return Ok::<_, Error>(()) };
                after = last.name.to_string();
                for row in rows.iter().filter(|row| owner_key(&row.name) == whole) {
                    self.forget_restored(&row.name).await?;
                    self.set_aside_unreferenced(&row.name).await?;
                }
            }
        };
        if let Err(error) = Box::pin(freeing).await {
            warn!(%part, %error, "The rule is saved, but restored files stay exempt from it, and unreferenced blobs still count");
        }
    }

    pub(crate) async fn set_aside_unreferenced(&self, repository: &RepositoryName) -> Result<(), Error> {
        if self.inner.quotas.of(repository).is_empty() {
            return Ok(());
        }
        let name = repository.clone();
        let blobs = self.query(move |catalog| catalog.unreferenced_blobs(&name)).await?;
        if !blobs.is_empty() {
            let change = DeletedChange::SetAside {
                repository: repository.clone(),
                blobs,
                at: OffsetDateTime::now_utc(),
            };
            self.inner.catalog.apply(Change::Deleted(change)).await?;
        }
        Ok(())
    }
}

impl Registry {
    /// The OCI repositories, at or below this name, in which users or rules have deleted something.
    pub async fn with_deletions(&self, name: RepositoryName) -> Result<Vec<RepositoryName>, Error> {
        // A large repository is recorded as its rows are removed.
        self.remove_deleted().await?;
        self.query(move |catalog| catalog.with_deletions(&name)).await
    }

    /// What was deleted, and whether older deletions were left out.
    pub async fn deletions(&self, repository: RepositoryName) -> Result<(Vec<Deleted>, bool), Error> {
        let listing = self.query(move |catalog| {
            let records = catalog.deletions(&repository, RECORDS_MAX)?;
            Ok((records.listed(), records.manifests.len().max(records.tags.len()) == RECORDS_MAX))
        });
        listing.await
    }

    /// What an undo would bring back. None also if only a tag was deleted.
    pub async fn deleted_manifest(
        &self,
        repository: &RepositoryName,
        digest: Digest,
    ) -> Result<Option<StoredManifest>, Error> {
        let repository = repository.clone();
        let row = self.query(move |catalog| catalog.deleted_manifest(&repository, &digest)).await?;
        row.map(StoredManifest::from_row).transpose()
    }

    /// Brings back all that is `required` or nothing, with its platforms and attachments, and what is `optional` and free.
    ///
    /// # Errors
    /// [`Error::TagKept`] for a name that is in use and was not overwritten, [`Error::ManifestUnknown`] if content is gone, and
    /// [`Error::QuotaExceeded`].
    pub async fn undo(
        &self,
        repository: RepositoryName,
        [required, optional]: [Vec<(Digest, Option<Tag>)>; 2],
        author: Author,
    ) -> Result<UndoReport, Error> {
        let stamp = Stamp { pusher: None, ..Stamp::now(author) };
        self.undo_selection(repository, Selection::Named { required, optional }, stamp).await
    }

    /// The tags of the attachments that a deletion of the manifest would take along.
    pub async fn attached_tags(
        &self,
        repository: &RepositoryName,
        manifest: Digest,
    ) -> Result<Vec<Tag>, Error> {
        let repository = repository.clone();
        self.query(move |catalog| catalog.attached_tags(&repository, &manifest)).await
    }

    /// Frees the space of an index that its plugin has replaced. While a backup catches up, that is left to a collection.
    pub async fn forget_replaced(&self, repository: &RepositoryName, manifest: Digest) -> Result<(), Error> {
        if self.is_backup_catching_up().await? {
            return Ok(());
        }
        self.forget_blobs_of(repository, &[manifest]).await.map(drop)
    }

    /// Gives up deleted manifests with what went with them, and removes their blobs from the store at once.
    pub async fn forget(&self, repository: &RepositoryName, manifests: &[Digest]) -> Result<Keepers, Error> {
        let blobs = self.forget_blobs_of(repository, manifests).await?;
        self.keepers(manifests, blobs).await
    }

    /// Like [`Registry::forget`], and also takes a file's bytes away where an upload has left them without a manifest.
    pub async fn drop_for_good(
        &self,
        repository: &RepositoryName,
        manifests: &[Digest],
    ) -> Result<Keepers, Error> {
        // Images share layers, so such bytes may be those of another image that is being pushed.
        if repository.plugin().is_none() {
            return self.forget(repository, manifests).await;
        }
        let blobs = self.forget_blobs_of(repository, manifests).await?;
        for blobs in Vec::from_iter(blobs.iter().copied()).chunks(room::SLICE) {
            let at = OffsetDateTime::now_utc();
            let change =
                DeletedChange::SetAside { repository: repository.clone(), blobs: blobs.to_vec(), at };
            self.inner.catalog.apply(Change::Deleted(change)).await?;
            // The record of a blob that was set aside has the blob's digest.
            self.forget_blobs_of(repository, blobs).await?;
        }
        self.keepers(manifests, blobs).await
    }

    async fn keepers(&self, manifests: &[Digest], blobs: BTreeSet<Digest>) -> Result<Keepers, Error> {
        let manifests = manifests.to_vec();
        let finding = self.query(move |catalog| {
            let mut keepers = Keepers::default();
            for manifest in &manifests {
                keepers.of_manifests.extend(catalog.keepers(manifest)?);
            }
            for blob in &blobs {
                keepers.of_blobs.extend(catalog.keepers(blob)?);
            }
            Ok(keepers)
        });
        finding.await
    }

    /// Returns the blobs that the manifests referenced.
    async fn forget_blobs_of(
        &self,
        repository: &RepositoryName,
        manifests: &[Digest],
    ) -> Result<BTreeSet<Digest>, Error> {
        let mut blobs = BTreeSet::new();
        for manifests in manifests.chunks(room::SLICE) {
            let change = DeletedChange::Forget {
                repository: repository.clone(),
                manifests: manifests.to_vec(),
                bytes: u64::MAX,
                is_for_room: false,
            };
            let forgotten = self.inner.catalog.apply(Change::Deleted(change)).await?.forgotten;
            let forgotten = forgotten.into_iter().filter(|(_, stored)| stored.size > TRIVIAL_BYTES_MAX);
            let forgotten: Vec<_> = forgotten.map(|(digest, _)| digest).collect();
            blobs.extend(forgotten.iter().copied());
            // The margin is for the clocks of other cores.
            let horizon = Horizon::of_forgotten(OffsetDateTime::now_utc() + Duration::HOUR);
            self.remove_blobs(forgotten, horizon).await?;
        }
        Ok(blobs)
    }
}

#[cfg(test)]
mod tests;

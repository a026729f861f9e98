//! What the catalog records of deletions, so that they can be undone.

use gossamer_events::{CACHE_PRINCIPAL, COLLECTOR, Origin};
use gossamer_oci::{Digest, RepositoryName, Tag};
use time::OffsetDateTime;

use super::column::microseconds;
use super::{ManifestRow, Stamp, StoredBlob};
use crate::Error;
use crate::model::Author;
use crate::model::deleted::{DeletedBy, Records};

/// The reads. They block, like those of [`super::Catalog`].
pub(crate) trait DeletedCatalog {
    /// The repositories that have records: this one and those below it.
    fn with_deletions(&self, name: &RepositoryName) -> Result<Vec<RepositoryName>, Error>;

    /// What users and rules have deleted and is not there again: the newest `limit` tags, and as many manifests.
    fn deletions(&self, repository: &RepositoryName, limit: usize) -> Result<Records, Error>;

    /// A manifest that the repository can bring back.
    fn deleted_manifest(
        &self,
        repository: &RepositoryName,
        digest: &Digest,
    ) -> Result<Option<ManifestRow>, Error>;

    /// The tags of the attachments that a deletion of the manifest would take along.
    fn attached_tags(&self, repository: &RepositoryName, manifest: &Digest) -> Result<Vec<Tag>, Error>;

    /// A blob that upkeep has taken from the repository, and that clients may still be about to read.
    fn replaced_blob(
        &self,
        repository: &RepositoryName,
        digest: &Digest,
    ) -> Result<Option<StoredBlob>, Error>;

    /// For each repository, the bytes of the blobs that only its deletions keep, and what upkeep has taken before
    /// `replaced`.
    fn deleted_bytes(&self, replaced: OffsetDateTime) -> Result<Vec<(RepositoryName, u64)>, Error>;

    /// The first deletions to give up, of one repository or of all. None of them has gone with another, or by upkeep
    /// since `replaced`.
    fn oldest_deletions(
        &self,
        repository: Option<&RepositoryName>,
        replaced: OffsetDateTime,
    ) -> Result<Vec<Oldest>, Error>;

    /// The number of blobs that can leave the store, and that upkeep has replaced.
    fn count_replaced_blobs(&self, horizon: Horizon) -> Result<u64, Error>;

    /// Some of the blobs of the repository that no manifest references.
    fn unreferenced_blobs(&self, repository: &RepositoryName) -> Result<Vec<Digest>, Error>;

    /// Some repositories that have this manifest or blob, also among what was deleted.
    fn keepers(&self, digest: &Digest) -> Result<Vec<RepositoryName>, Error>;
}

/// The writes.
#[derive(Clone, Debug)]
pub(crate) enum DeletedChange {
    /// Returns what it restores in `Applied::removals`, and counts what cannot be restored.
    Undo(Undo),
    /// Gives up these deletions in their order, with what went with them, until that has freed `bytes`. Counts the
    /// bytes, and returns the blobs that they referenced in `Applied::forgotten`.
    Forget {
        repository: RepositoryName,
        manifests: Vec<Digest>,
        bytes: u64,
        /// Whether a quota or the disk needs the room. If so, a version goes with all its files, and later deletions
        /// stay, such as that of a tag of an image that was pushed again.
        is_for_room: bool,
    },
    /// Removes some of the records that are older than this, and counts them.
    Expire { by: DeletedBy, before: OffsetDateTime },
    /// Stops counting those of these blobs that no manifest references. A push in progress can still use them.
    SetAside { repository: RepositoryName, blobs: Vec<Digest>, at: OffsetDateTime },
    /// Counts all content as brought back.
    MarkAllRestored { at: OffsetDateTime },
    /// Leaves what was brought back to the repository's clean-up again.
    ForgetRestored { repository: RepositoryName },
}

/// Brings back deleted tags and manifests of one repository.
#[derive(Clone, Debug)]
pub(crate) struct Undo {
    pub(crate) repository: RepositoryName,
    pub(crate) selection: Selection,
    /// Whether content that a restored manifest references may be missing.
    pub(crate) sparse: bool,
    pub(crate) stamp: Stamp,
}

#[derive(Clone, Debug)]
pub(crate) enum Selection {
    /// As much as possible of what the clean-up at this time has deleted.
    CleanUp(OffsetDateTime),
    /// All that is `required`, or nothing. With it come its platforms and attachments, and what is `optional` and free.
    Named { required: Vec<(Digest, Option<Tag>)>, optional: Vec<(Digest, Option<Tag>)> },
}

/// A deletion that can be given up. The order is that in which they are: upkeep, overwritten files, and then by age.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Oldest {
    pub(crate) is_undoable: bool,
    pub(crate) is_deleted: bool,
    pub(crate) at: i64,
    pub(crate) pushed: i64,
    pub(crate) repository: RepositoryName,
    pub(crate) manifest: Digest,
}

/// The times before which a blob that no repository has must have been dropped, if it is to leave the store.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Horizon {
    /// By its last repository.
    pub(crate) touched: OffsetDateTime,
    pub(crate) upkeep: OffsetDateTime,
    /// By users and rules.
    pub(crate) deleted: OffsetDateTime,
}

/// Who deletes, and the time that all records of the deletion get.
#[derive(Clone, Debug)]
pub(crate) struct Deleter {
    pub(crate) by: DeletedBy,
    pub(crate) principal: String,
    pub(crate) at: OffsetDateTime,
}

impl Horizon {
    /// For blobs that no record names any longer.
    pub(crate) fn of_forgotten(touched: OffsetDateTime) -> Self {
        Self { touched, upkeep: OffsetDateTime::UNIX_EPOCH, deleted: OffsetDateTime::UNIX_EPOCH }
    }

    pub(super) fn microseconds(self) -> [i64; 3] {
        [self.touched, self.upkeep, self.deleted].map(microseconds)
    }
}

impl Stamp {
    /// The stamp of what the registry does by itself.
    pub(crate) fn of_collector(at: OffsetDateTime) -> Self {
        let origin = Origin::External { principal: COLLECTOR.into() };
        Self { author: Author { origin, traceparent: None, fence: None }, pusher: None, clean_up: None, at }
    }

    pub(crate) fn is_of_cache(&self) -> bool {
        matches!(&self.author.origin, Origin::External { principal } if principal.starts_with(CACHE_PRINCIPAL))
    }

    pub(crate) fn deleter(&self) -> Deleter {
        let delegating = self.pusher.as_ref().filter(|pusher| pusher.plugin.is_some());
        let (principal, is_user) = match (&self.author.origin, delegating) {
            (_, Some(pusher)) => (pusher.principal.clone(), true),
            (Origin::Plugin { name }, None) => (format!("plugin/{name}"), false),
            (Origin::External { principal }, None) => {
                (principal.clone(), principal != COLLECTOR && !self.is_of_cache())
            }
        };
        let by = match self.clean_up {
            Some(_) => DeletedBy::Rule,
            None if is_user => DeletedBy::User,
            None => DeletedBy::Upkeep,
        };
        Deleter { by, principal, at: self.clean_up.unwrap_or(self.at) }
    }
}

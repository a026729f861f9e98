//! What collection and scrub record in the catalog so that they can wait, ask and undo.

use std::collections::HashMap;
use std::sync::Arc;

use gossamer_keep::calls::{AgesPage, Status};
use gossamer_oci::{Digest, RepositoryName};
use time::OffsetDateTime;

use super::{Stamp, StoredBlob};
use crate::Error;
use crate::lost::Use;
use crate::retention::{CollectionPolicy, Inventory, Removal, Rules};

/// The reads. They block, like those of [`super::Catalog`].
pub(crate) trait CollectionCatalog {
    /// What garbage collection needs to know about a repository, to which a rule applies if it is `ruled`.
    fn inventory(&self, repository: &RepositoryName, ruled: bool) -> Result<Option<Inventory>, Error>;

    /// What the repository's rule removes, if anything.
    fn expiry(
        &self,
        repository: &RepositoryName,
        rules: &Rules,
        now: OffsetDateTime,
    ) -> Result<Option<Expiry>, Error>;

    /// How much the registry has.
    fn amounts(&self) -> Result<Amounts, Error>;

    /// How much an operator last allowed a collection to remove.
    fn confirmed(&self) -> Result<Amounts, Error>;

    /// The orphans that the last collection left, by location.
    fn orphans(&self) -> Result<HashMap<String, OrphanRow>, Error>;

    /// The repositories in which something can be undone, each with the time of its latest collection or clean-up.
    fn last_collected(&self) -> Result<Vec<(RepositoryName, OffsetDateTime)>, Error>;

    fn is_spared(&self, repository: &RepositoryName, manifest: &Digest) -> Result<bool, Error>;

    fn is_restorable(&self, repository: &RepositoryName, manifest: &Digest) -> Result<bool, Error>;

    fn ages(&self, part: &RepositoryName, after: &str, now: OffsetDateTime) -> Result<AgesPage, Error>;

    fn clean_up_status(&self, part: &RepositoryName) -> Result<Status, Error>;

    /// Where a blob was stored, if it is damaged or missing.
    fn damaged(&self, digest: &Digest) -> Result<Option<StoredBlob>, Error>;

    /// At most `limit` damaged or missing blobs after `after`.
    fn damaged_blobs(&self, after: &str, limit: usize) -> Result<Vec<Digest>, Error>;

    /// At most `limit` blobs after `after` that the store should have.
    fn undamaged_blobs(&self, after: &str, limit: usize) -> Result<Vec<(Digest, StoredBlob)>, Error>;

    /// The damaged or missing blobs that a manifest needs, up to 1 000.
    fn count_lost_blobs(&self) -> Result<u64, Error>;

    /// The size of a repository's largest damaged or missing blob; 0 if it has none.
    fn largest_lost(&self, repository: &RepositoryName) -> Result<u64, Error>;

    /// At most `limit` damaged or missing blobs of a repository after `after`, each with the name of one of its files.
    fn lost_files(
        &self,
        repository: &RepositoryName,
        after: &str,
        limit: usize,
    ) -> Result<Vec<(Digest, Option<String>)>, Error>;

    /// At most `limit` places where a blob is needed.
    fn uses(&self, digest: &Digest, limit: usize) -> Result<Vec<Use>, Error>;

    /// The size of all undamaged blobs.
    fn blob_bytes(&self) -> Result<u64, Error>;

    fn lease_end(&self, name: &str) -> Result<Option<OffsetDateTime>, Error>;

    /// The first error with which the database has reported corrupt data.
    fn corruption(&self) -> Option<String>;
}

/// How much a registry has, or a collection may remove.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Amounts {
    pub(crate) tags: u64,
    pub(crate) manifests: u64,
    pub(crate) blobs: u64,
    pub(crate) bytes: u64,
}

/// The writes.
#[derive(Clone, Debug)]
pub(crate) enum CollectionChange {
    /// Removes those of the manifests that commits replaced and nothing refers to; returns `Applied::removals`.
    Replaced(Slice),
    /// Removes one slice of what a rule does not keep; returns `Applied::removals` and `Applied::expiry`.
    Expire(Box<Expire>),
    /// Drops those of the blobs that no manifest references and no push needs; returns `Applied::removals`.
    Unreferenced(Slice),
    /// Records orphans by location, and forgets those without a row.
    Orphans(Vec<(String, Option<OrphanRow>)>),
    Confirm {
        amounts: Amounts,
    },
    /// A damaged or missing blob was verified at `location`.
    Recovered {
        digest: Digest,
        location: Option<Arc<str>>,
        at: OffsetDateTime,
    },
}

/// Some of what a collection means to remove from a repository. The transaction checks each again.
#[derive(Clone, Debug)]
pub(crate) struct Slice {
    pub(crate) repository: RepositoryName,
    pub(crate) digests: Vec<Digest>,
    pub(crate) policy: Arc<CollectionPolicy>,
    /// Has the time of the collection.
    pub(crate) stamp: Stamp,
}

/// Carries out the next slice of an [`Expiry`], or of a new one if the repository has changed.
#[derive(Clone, Debug)]
pub(crate) struct Expire {
    pub(crate) repository: RepositoryName,
    pub(crate) expiry: Expiry,
    pub(crate) rules: Rules,
    /// Has the time of the collection.
    pub(crate) stamp: Stamp,
}

/// The tags and manifests that a rule removes from a repository, as long as it has this fingerprint.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Expiry {
    pub(crate) fingerprint: Fingerprint,
    pub(crate) slices: Arc<[Vec<Removal>]>,
    /// How many of the slices are removed.
    pub(crate) done: usize,
}

/// Changes with anything that a rule depends on. In every release, a push sets `active`, even if it only renews an
/// age, and a delete lowers a count.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Fingerprint {
    pub(crate) active: i64,
    pub(crate) tags: i64,
    pub(crate) manifests: i64,
    /// The sequence of the tag that was set last, because two pushes can have the same time.
    pub(crate) newest: Option<i64>,
    pub(crate) is_snapshot: bool,
}

/// A file or object that belongs to nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct OrphanRow {
    /// When it was written, in seconds since 1970 by the store's clock.
    pub(crate) modified: i64,
    /// When a collection first found it orphaned.
    pub(crate) found: OffsetDateTime,
}

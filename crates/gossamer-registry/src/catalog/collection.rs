//! What collection and scrub record in the catalog so that they can wait, ask and undo.

use std::collections::HashMap;
use std::sync::Arc;

use gossamer_oci::{Digest, RepositoryName};
use time::OffsetDateTime;

use super::{Stamp, StoredBlob};
use crate::Error;
use crate::collection::{Amounts, CollectionPolicy, Inventory};

/// The reads. They block, like those of [`super::Catalog`].
pub(crate) trait CollectionCatalog {
    /// What garbage collection needs to know about a repository, to which a rule applies if it is `ruled`. With
    /// `replaced_before`, as it will be once the manifests that commits replaced before then are removed.
    fn inventory(
        &self,
        repository: &RepositoryName,
        ruled: bool,
        replaced_before: Option<OffsetDateTime>,
    ) -> Result<Option<Inventory>, Error>;

    /// How much the registry has.
    fn amounts(&self) -> Result<Amounts, Error>;

    /// How much an operator last allowed a collection to remove under these rules.
    fn confirmed(&self, rules: &Digest) -> Result<Amounts, Error>;

    /// The orphans that the last collection left, by location.
    fn orphans(&self) -> Result<HashMap<String, OrphanRow>, Error>;

    /// The repositories of the latest collection that can be undone, each with the time of that collection.
    fn last_collected(&self) -> Result<Vec<(RepositoryName, OffsetDateTime)>, Error>;

    /// Where a blob was stored, if it is damaged or missing.
    fn damaged(&self, digest: &Digest) -> Result<Option<StoredBlob>, Error>;

    /// At most `limit` damaged or missing blobs after `after`.
    fn damaged_blobs(&self, after: &str, limit: usize) -> Result<Vec<Digest>, Error>;
}

/// The writes.
#[derive(Clone, Debug)]
pub(crate) enum CollectionChange {
    /// Removes those of the manifests that commits replaced and nothing refers to; returns `Applied::removals`.
    Replaced(Slice),
    /// Drops those of the blobs that no manifest references and no push needs; returns `Applied::removals`.
    Unreferenced(Slice),
    /// Records orphans by location, and forgets those without a row.
    Orphans(Vec<(String, Option<OrphanRow>)>),
    Confirm {
        rules: Digest,
        amounts: Amounts,
    },
    /// Returns what it restores in `Applied::removals`, and counts what cannot be restored.
    Undo(Undo),
    /// Earlier collections can no longer be undone.
    ForgetCollected {
        before: OffsetDateTime,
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

/// Restores what one collection removed from one repository.
#[derive(Clone, Debug)]
pub(crate) struct Undo {
    pub(crate) repository: RepositoryName,
    /// The time of that collection.
    pub(crate) collected: OffsetDateTime,
    /// Whether content that a restored manifest references may be missing.
    pub(crate) sparse: bool,
    pub(crate) stamp: Stamp,
}

/// A file or object that belongs to nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct OrphanRow {
    /// When it was written, in seconds since 1970 by the store's clock.
    pub(crate) modified: i64,
    /// When a collection first found it orphaned.
    pub(crate) found: OffsetDateTime,
}

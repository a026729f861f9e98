//! What the registry requires of the catalog for files, and for the work that it does in slices.

use gossamer_oci::files::released::{self, Released};
use gossamer_oci::files::survey::Survey;
use gossamer_oci::files::{File, List, Query};
use gossamer_oci::{Digest, RepositoryName, Tag};
use time::OffsetDateTime;

use super::Stamp;
use super::identities::{Identities, Pushed};
use crate::model::{Precondition, Write};
use crate::retention::Removal;
use crate::{Error, StoredManifest};

/// The name of the repository whose rows are being removed. Every release lists the names after the empty one, so no
/// core sees it, and a push to its former name creates another repository.
pub(crate) const DELETED: &str = "";

/// The reads. They block, like those of [`super::Catalog`].
pub(crate) trait FileCatalog {
    /// A file of the tag, whether or not it has its row yet. Without a name, the one that the tag names.
    fn file(&self, repository: &RepositoryName, tag: &Tag, name: Option<&str>)
    -> Result<Option<File>, Error>;

    /// One page; `None` while some tags lack their rows.
    fn files(&self, repository: &RepositoryName, query: &Query) -> Result<Option<List>, Error>;

    /// The revisions of each repository; `None` while some of its tags lack their rows.
    fn revisions(&self, survey: &Survey) -> Result<Vec<Option<Vec<Digest>>>, Error>;

    /// Whether any file has come from a mirror.
    fn has_mirrored(&self, repository: &RepositoryName) -> Result<bool, Error>;

    /// One page of released names, also of a repository that is gone.
    fn released(&self, repository: &RepositoryName, query: &released::Query) -> Result<Vec<Released>, Error>;

    /// Refuses as a push of these tags would, if one is a released name with other content.
    fn check_released(
        &self,
        repository: &RepositoryName,
        puts: &[(&Tag, &StoredManifest)],
    ) -> Result<(), Error>;

    /// At most `limit` repositories after `after` in which some tags lack their rows.
    fn unlisted(&self, after: &str, limit: usize) -> Result<Vec<RepositoryName>, Error>;

    /// The recorded identities of these manifests.
    fn identities(&self, repository: &RepositoryName, manifests: &[Digest]) -> Result<Identities, Error>;

    /// The plugins' repositories that have a manifest with at least the sequence `first`.
    fn parts_pushed_since(&self, first: u64) -> Result<Vec<RepositoryName>, Error>;

    /// The next few manifests after this sequence and digest.
    fn pushed_after(&self, repository: &RepositoryName, after: &(u64, String)) -> Result<Vec<Pushed>, Error>;

    /// Whether a deleted repository still has rows.
    fn has_deleted(&self) -> Result<bool, Error>;

    /// The manifests that commits replaced before `before` and that nothing needs, with all that goes with them.
    fn replaced(&self, repository: &RepositoryName, before: OffsetDateTime) -> Result<Vec<Removal>, Error>;
}

/// Writes to several tags of one repository.
#[derive(Clone, Debug)]
pub(crate) struct NewFiles {
    pub(crate) repository: RepositoryName,
    pub(crate) writes: Vec<Write>,
    pub(crate) revisions: Vec<Precondition>,
    /// Whether the manifests that lose a tag may be removed.
    pub(crate) collects_replaced: bool,
    /// Whether the preconditions are waived if every write is in effect already.
    pub(crate) is_repeated: bool,
    pub(crate) identities: Identities,
    pub(crate) stamp: Stamp,
}

//! What the registry requires of the catalog for browsing.

use gossamer_oci::{Digest, RepositoryName};

use crate::Error;
use crate::model::browse::{DigestRow, FileRow, FileScan, RepositoryRow, TagRow};

/// Each read gives one slice, in the order of names.
pub(crate) trait BrowseCatalog {
    fn repository_rows(&self, prefix: &str, after: &str) -> Result<Vec<RepositoryRow>, Error>;

    /// The parts of formats that have this tag, after the one named `after`, with the manifest that it names.
    fn parts_with_tag(&self, tag: &str, after: &str) -> Result<Vec<(RepositoryName, Digest)>, Error>;

    fn tag_rows(&self, repository: &RepositoryName, after: &str) -> Result<Vec<TagRow>, Error>;

    fn digest_rows(&self, repository: &RepositoryName, after: &str) -> Result<Vec<DigestRow>, Error>;

    /// The digests that referrers name as their subject.
    fn subjects(&self, repository: &RepositoryName, after: &str) -> Result<Vec<Digest>, Error>;

    /// `None` while some tags lack their rows.
    fn file_rows(&self, repository: &RepositoryName, scan: &FileScan) -> Result<Option<Vec<FileRow>>, Error>;
}

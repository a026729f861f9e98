//! What a search requires of the catalog.

use std::ops::Range;

use gossamer_oci::RepositoryName;

use crate::Error;
use crate::model::search::{Changes, Entry, Position};

/// The reads, as the registry's calls of the same names describe them.
pub(crate) trait SearchCatalog {
    fn changes(&self, since: Option<&Position>, wants_all: bool) -> Result<Changes, Error>;

    fn entries_by_sequence(
        &self,
        repository: &RepositoryName,
        range: Range<u64>,
    ) -> Result<Vec<Entry>, Error>;

    fn digests_by_prefix(&self, prefix: &str) -> Result<Vec<(RepositoryName, String)>, Error>;

    fn entries_by_digest(&self, repository: &RepositoryName, digest: &str) -> Result<Vec<Entry>, Error>;
}

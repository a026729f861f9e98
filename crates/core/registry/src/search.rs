//! The reads with which a search keeps its index of names current, and looks up digests.

use std::ops::Range;

use gossamer_oci::RepositoryName;
use tokio::sync::Mutex;

pub use crate::model::search::{Changes, Entry, FileEntry, Position, SLICE_TAGS, Scope, Summary, USES_MAX};
use crate::{Error, Registry};

/// Searches take one of the catalog's connections, and leave the others to pulls.
static TURN: Mutex<()> = Mutex::const_new(());

impl Registry {
    /// Listing the files of existing tags has no event, so whoever waits for that `wants_all`.
    pub async fn changes(&self, since: Option<Position>, wants_all: bool) -> Result<Changes, Error> {
        if wants_all {
            self.inner.deferred.notify_one();
        }
        self.in_turn(&TURN, move |catalog| catalog.changes(since.as_ref(), wants_all)).await
    }

    /// The first [`SLICE_TAGS`] tags with a sequence in the range, oldest first.
    pub async fn entries_by_sequence(
        &self,
        repository: &RepositoryName,
        range: Range<u64>,
    ) -> Result<Vec<Entry>, Error> {
        let repository = repository.clone();
        self.in_turn(&TURN, move |catalog| catalog.entries_by_sequence(&repository, range)).await
    }

    /// The manifests and blobs whose digests begin so, with their repositories. The prefix has to be long enough to be rare.
    pub async fn digests_by_prefix(&self, prefix: String) -> Result<Vec<(RepositoryName, String)>, Error> {
        self.in_turn(&TURN, move |catalog| catalog.digests_by_prefix(&prefix)).await
    }

    /// At most [`USES_MAX`] entries of the manifests that have this digest or name it.
    pub async fn entries_by_digest(
        &self,
        repository: RepositoryName,
        digest: String,
    ) -> Result<Vec<Entry>, Error> {
        self.in_turn(&TURN, move |catalog| catalog.entries_by_digest(&repository, &digest)).await
    }
}

#[cfg(test)]
mod tests;

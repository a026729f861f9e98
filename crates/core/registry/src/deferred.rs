//! Work that is too large for one transaction: removing the rows of a deleted repository, and listing the files of tags
//! that lack their rows. It is done in slices, between which other writes have their turn.
//!
//! The catalog records what is left, so any core continues it, also after a crash.

use gossamer_oci::RepositoryName;
use tracing::info;

use crate::catalog::Change;
use crate::{Error, Registry};

/// Repositories read at once.
const BATCH: usize = 256;

/// Listed tags between two lines of the log.
const PROGRESS_TAGS: u64 = 50_000;

// === impl Registry ===

impl Registry {
    /// Does all work that is left.
    pub async fn finish_deferred(&self) -> Result<(), Error> {
        self.remove_deleted().await?;
        let mut after = String::new();
        let mut tags = 0;
        loop {
            let repositories = self.query(move |catalog| catalog.unlisted(&after, BATCH)).await?;
            let Some(last) = repositories.last() else { break };
            after = last.to_string();
            for repository in &repositories {
                while let listed @ 1.. = self.list_slice(repository).await? {
                    if (tags + listed) / PROGRESS_TAGS > tags / PROGRESS_TAGS {
                        info!(%repository, tags = tags + listed, "Listing the files of existing tags");
                    }
                    tags += listed;
                }
            }
        }
        if tags > 0 {
            info!(tags, "Listed the files of existing tags");
        }
        Ok(())
    }

    /// Returns when this process has left work for [`Registry::finish_deferred`]. For one caller.
    pub async fn until_deferred(&self) {
        self.inner.deferred.notified().await;
    }
}

impl Registry {
    /// Removes the remaining rows of a deleted repository.
    pub(crate) async fn remove_deleted(&self) -> Result<(), Error> {
        if self.query(|catalog| catalog.has_deleted()).await? {
            while self.inner.catalog.apply(Change::RemoveDeleted).await?.count > 0 {}
        }
        Ok(())
    }

    /// Writes the rows of the next few tags that may lack them. Returns the number of these tags.
    pub(crate) async fn list_slice(&self, repository: &RepositoryName) -> Result<u64, Error> {
        Ok(self.inner.catalog.apply(Change::ListFiles { repository: repository.clone() }).await?.count)
    }
}

#[cfg(test)]
mod tests;

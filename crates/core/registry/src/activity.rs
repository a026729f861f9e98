//! Who has pushed an artifact, and how often it was downloaded.

use gossamer_oci::files::File;
use gossamer_oci::{Digest, RepositoryName, Tag};

pub use crate::catalog::activity::{Activity, Downloads, Pusher, Served};
use crate::{Error, Registry};

impl Registry {
    /// Only in memory, until [`Registry::flush_downloads`].
    pub fn count_download(&self, repository: &RepositoryName, served: Served<&Tag>) {
        self.inner.downloads.count(repository, served, true);
    }

    /// A request that is no download, such as a check of a tag, still keeps a clean-up from what it asks for.
    pub fn count_use(&self, repository: &RepositoryName, served: Served<&Tag>) {
        self.inner.downloads.count(repository, served, false);
    }

    /// Returns when downloads should be flushed ahead of time. For one caller.
    pub async fn until_many_downloads(&self) {
        self.inner.downloads.nearly_full.notified().await;
    }

    /// That of a manifest, or of its `file`. It includes what this core has not flushed yet.
    ///
    /// # Errors
    /// [`Error::ManifestUnknown`].
    pub async fn activity(
        &self,
        repository: &RepositoryName,
        manifest: Digest,
        file: Option<&File>,
    ) -> Result<Activity, Error> {
        let name = repository.clone();
        let content = file.map(|file| file.digest);
        let stored = self.query(move |catalog| catalog.activity(&name, &manifest, content)).await?;
        let stored = stored.ok_or(Error::ManifestUnknown(manifest.into()))?;
        let as_file = file.map(|file| [Served::File(file.digest, &file.tag), Served::Content(file.digest)]);
        let ways = as_file.into_iter().flatten().chain([Served::Manifest(manifest)]);
        let pending = ways.filter_map(|served| self.inner.downloads.pending(repository, served));
        Ok(Activity { downloads: pending.chain(stored.downloads).reduce(Downloads::plus), ..stored })
    }
}

#[cfg(test)]
mod tests;

//! The blobs that are damaged or missing, and what needs them.

use gossamer_oci::{Digest, RepositoryName};

use crate::{Error, Registry};

const PAGE: usize = 100;

/// Uses named for each blob. A base layer may be in thousands of images.
const USES_MAX: usize = 20;

/// A blob that a repository has and the store does not.
#[derive(Clone, Debug)]
pub struct LostBlob {
    pub digest: Digest,
    pub size: u64,
    /// Some of them, and never none.
    pub uses: Vec<Use>,
}

/// A place where a blob is needed.
#[derive(Clone, Debug)]
pub struct Use {
    pub repository: RepositoryName,
    /// That of a manifest with the blob, or of an index with that manifest.
    pub tag: Option<String>,
    pub file: Option<String>,
    /// False if no manifest there has the blob, so that it only waits for collection.
    pub is_needed: bool,
}

impl Registry {
    /// Those that a manifest needs, up to 1 000. Collection removes the others.
    pub async fn count_lost_blobs(&self) -> Result<u64, Error> {
        self.query(|catalog| catalog.count_lost_blobs()).await
    }

    /// The next ones in the order of their digests; empty at the end.
    pub async fn lost_blobs(&self, mut after: String) -> Result<Vec<LostBlob>, Error> {
        let mut lost = Vec::new();
        while lost.is_empty() {
            let digests = self.query(move |catalog| catalog.damaged_blobs(&after, PAGE)).await?;
            let Some(last) = digests.last() else { break };
            after = last.to_string();
            for digest in digests {
                lost.extend(self.lost_blob(digest).await?);
            }
        }
        Ok(lost)
    }

    /// The next ones of a repository, each with the name of one of its files; empty at the end.
    pub async fn lost_files(
        &self,
        repository: RepositoryName,
        after: String,
    ) -> Result<Vec<(Digest, Option<String>)>, Error> {
        self.query(move |catalog| catalog.lost_files(&repository, &after, PAGE)).await
    }

    /// None if the blob is not known to be lost.
    pub async fn lost_blob(&self, digest: Digest) -> Result<Option<LostBlob>, Error> {
        self.query(move |catalog| {
            let Some(stored) = catalog.damaged(&digest)? else { return Ok(None) };
            let uses = catalog.uses(&digest, USES_MAX)?;
            Ok((!uses.is_empty()).then_some(LostBlob { digest, size: stored.size, uses }))
        })
        .await
    }
}

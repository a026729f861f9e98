//! Stores content again that the registry has lost.

use std::fs;
use std::sync::Arc;

use gossamer_sdk::{Digest, RepositoryName};
use tracing::info;

use super::store::Rows;
use super::{Shared, content};
use crate::{File, Result};

impl Shared {
    /// Whether the registry says that it lacks the content of a file that it lists.
    pub(super) async fn is_lost(&self, part: &RepositoryName, digest: &Digest) -> bool {
        matches!(self.as_plugin.blob_size(part, digest).await, Ok(None))
    }

    /// Stores those of an upload's files again that are published already, since the registry notices a loss only when
    /// it reads. Returns whether one was known to be lost.
    pub(super) async fn store_again(
        &self,
        part: &RepositoryName,
        files: &[File],
        rows: &Rows,
        body: &Arc<fs::File>,
    ) -> Result<bool> {
        let mut was_lost = false;
        for file in files {
            let published = rows.all.iter().find(|row| !row.is_deleted && row.file.name == file.name);
            let Some(row) = published.filter(|row| row.digest.hex() == file.checksum("sha256")) else {
                continue;
            };
            let is_lost = self.is_lost(part, &row.digest).await;
            let stored = content::push(&self.as_plugin, part, file, body).await;
            // Otherwise the upload changes nothing, and must not fail for a full disk or a quota.
            if is_lost {
                stored?;
                info!(%part, file = file.name, "An upload has brought back a lost file");
            }
            was_lost |= is_lost;
        }
        Ok(was_lost)
    }
}

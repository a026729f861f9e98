//! Asks the bucket what it has of a blob, without reading it.

use futures::TryStreamExt;
use gossamer_oci::Digest;

use super::{Objects, failed};
use crate::Error;
use crate::blobs::files;

// === impl Objects ===

impl Objects {
    /// The objects of this size that are named after the blob.
    pub(crate) async fn copies(&self, digest: &Digest, size: u64) -> Result<Vec<String>, Error> {
        let folder = files::location(digest);
        let listed: Vec<_> =
            self.store().list(Some(&self.path(&folder))).try_collect().await.map_err(failed)?;
        let whole = listed.iter().filter(|object| object.size == size);
        Ok(whole.filter_map(|object| Some(format!("{folder}/{}", object.location.filename()?))).collect())
    }

    /// Whether clients read from the bucket themselves.
    pub(crate) fn redirects(&self) -> bool {
        self.redirect.is_some()
    }
}

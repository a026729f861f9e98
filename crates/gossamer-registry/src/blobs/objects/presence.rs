//! Asks the bucket what it has of a blob, without reading it.

use futures::TryStreamExt;
use gossamer_oci::Digest;
use object_store::ObjectStoreExt;

use super::{Objects, failed};
use crate::Error;
use crate::blobs::files;

// === impl Objects ===

impl Objects {
    /// `None` if there is no such object.
    pub(crate) async fn size_of(&self, location: &str) -> Result<Option<u64>, Error> {
        match self.store.head(&self.path(location)).await {
            Err(object_store::Error::NotFound { .. }) => Ok(None),
            found => Ok(Some(found.map_err(failed)?.size)),
        }
    }

    /// The objects of this size that are named after the blob.
    pub(crate) async fn copies(&self, digest: &Digest, size: u64) -> Result<Vec<String>, Error> {
        let folder = files::location(digest);
        let listed: Vec<_> =
            self.store.list(Some(&self.path(&folder))).try_collect().await.map_err(failed)?;
        let whole = listed.iter().filter(|object| object.size == size);
        Ok(whole.filter_map(|object| Some(format!("{folder}/{}", object.location.filename()?))).collect())
    }

    /// Whether clients read from the bucket themselves.
    pub(crate) fn redirects(&self) -> bool {
        self.redirect.is_some()
    }
}

//! `alpine` and `library/alpine` are two repositories of a cache, and one at its upstream. What one has stored counts
//! for the other, since the upstream may be away, or have a newer image than the minimum age allows.

use std::sync::Arc;

use gossamer_oci::{Digest, Reference};
use gossamer_registry::{Error, StoredManifest};

use super::Proxied;

impl Proxied {
    fn other_spelling(&self) -> Option<Self> {
        let config = &self.cache.config;
        let short =
            self.remote.strip_prefix(config.default_namespace.as_ref()?.as_str())?.strip_prefix('/')?;
        let name = if config.below(&self.local)? == short { &self.remote } else { short };
        let other = self.cache.proxied(&format!("{}/{name}", config.prefix).parse().ok()?)?;
        Some(other).filter(|other| other.remote == self.remote)
    }

    /// Stores the manifest that the cache has fetched under the other spelling.
    pub(super) async fn take_manifest(
        &self,
        reference: &Reference,
    ) -> Result<Option<Arc<StoredManifest>>, Error> {
        let Some(other) = self.other_spelling() else { return Ok(None) };
        let Some(stored) = other.stored(reference).await? else { return Ok(None) };
        let is_fetched = self.cache.last_pull(&other.local, &stored.digest).await?.is_some();
        let is_deleted = match reference.tag() {
            Some(tag) => other.is_deleted(tag).await?,
            None => false,
        };
        let is_taken = is_fetched && !is_deleted && self.store(reference, &stored).await.is_ok();
        Ok(is_taken.then_some(stored))
    }

    /// Links the blob that the cache has fetched under the other spelling.
    pub(super) async fn take_blob(&self, digest: &Digest) -> Result<bool, Error> {
        let Some(other) = self.other_spelling() else { return Ok(false) };
        // Otherwise a blob could be taken from an image that was pushed before there was a cache.
        let is_named = !self.cache.registry.parents(&self.local, digest, 1).await?.is_empty();
        if !is_named || other.stored_size(digest).await?.is_none() {
            return Ok(false);
        }
        match self.cache.registry.mount(&self.local, digest, &other.local).await {
            Err(Error::QuotaExceeded { .. }) => Ok(false),
            mounted => mounted,
        }
    }
}

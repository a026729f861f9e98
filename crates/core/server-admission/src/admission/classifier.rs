//! Reads from the registry what decides whether a manifest is an attachment, and remembers the result.

use std::collections::{HashMap, HashSet};
use std::sync::{Mutex, MutexGuard, PoisonError};

use futures::TryStreamExt as _;
use gossamer_oci::{Descriptor, Digest, Manifest, RepositoryName};
use gossamer_registry::{Error, Registry, StoredManifest};

use super::attachment::{self, HEAD_BYTES, Kind};

/// Beyond this, all are forgotten.
const REMEMBERED_MAX: usize = 16_384;

pub(super) struct Classifier {
    registry: Registry,
    /// A manifest's digest fixes all of its content, so the result holds in every repository.
    kinds: Mutex<HashMap<Digest, Kind>>,
}

impl Classifier {
    pub(super) fn new(registry: Registry) -> Self {
        Self { registry, kinds: Mutex::default() }
    }

    /// `repository` is the one that has the manifest's blobs.
    pub(super) async fn kind(
        &self,
        repository: &RepositoryName,
        stored: &StoredManifest,
    ) -> Result<Kind, Error> {
        if !attachment::is_candidate(&stored.manifest) {
            return Ok(Kind::Other);
        }
        let known = self.kinds().get(&stored.digest).copied();
        if let Some(kind) = known {
            return Ok(kind);
        }
        let Some(kind) = self.read_kind(repository, &stored.manifest).await? else {
            return Ok(Kind::Mislabelled);
        };
        let mut kinds = self.kinds();
        if kinds.len() >= REMEMBERED_MAX {
            kinds.clear();
        }
        kinds.insert(stored.digest, kind);
        Ok(kind)
    }

    /// None if a blob is missing, which may change.
    async fn read_kind(
        &self,
        repository: &RepositoryName,
        manifest: &Manifest,
    ) -> Result<Option<Kind>, Error> {
        let Some(config) = manifest.config().filter(|_| attachment::is_decidable(manifest)) else {
            return Ok(Some(Kind::Mislabelled));
        };
        let Some(config) = self.beginning(repository, config, config.size).await? else { return Ok(None) };
        if attachment::may_describe_image(&config, manifest.layers()) {
            return Ok(Some(Kind::Mislabelled));
        }
        let mut seen = HashSet::new();
        for layer in manifest.layers() {
            if !seen.insert(layer.digest) {
                continue;
            }
            let Some(head) = self.beginning(repository, layer, HEAD_BYTES as u64).await? else {
                return Ok(None);
            };
            if attachment::is_archive(&head) {
                return Ok(Some(Kind::Mislabelled));
            }
        }
        Ok(Some(Kind::Attachment))
    }

    /// None if the repository lacks the blob, or has it with another size.
    async fn beginning(
        &self,
        repository: &RepositoryName,
        blob: &Descriptor,
        bytes: u64,
    ) -> Result<Option<Vec<u8>>, Error> {
        // A cache need not have fetched the empty configs.
        let mut known = [&b""[..], b"{}"].into_iter();
        if let Some(content) = known.find(|content| Digest::sha256(content) == blob.digest) {
            return Ok(Some(content.to_vec()));
        }
        let stored = match self.registry.blob(repository, &blob.digest).await {
            Ok(stored) if stored.size() == blob.size => stored,
            Ok(_) | Err(Error::BlobUnknown(_) | Error::NameUnknown(_)) => return Ok(None),
            Err(error) => return Err(error),
        };
        Ok(Some(stored.read(0..bytes).await?.map_ok(Vec::from).try_concat().await?))
    }

    fn kinds(&self) -> MutexGuard<'_, HashMap<Digest, Kind>> {
        self.kinds.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

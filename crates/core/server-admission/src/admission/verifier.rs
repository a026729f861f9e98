//! Reads the layers of signatures from the registry, and remembers what each has proven.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use futures::TryStreamExt as _;
use gossamer_oci::{Descriptor, Digest, RepositoryName};
use gossamer_registry::{Blob, Error, Registry};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::cosign::{self, Format, Verified};
use super::keys::Keys;

/// The largest layer that is verified: an attested SBOM of a large image. It is in memory about four times.
pub(crate) const LAYER_BYTES_MAX: u64 = 16 << 20;

/// Only one layer above this is read at a time.
const SMALL_BYTES_MAX: u64 = 512 << 10;

/// The results that are remembered, as JSON. Beyond it, all are forgotten.
const REMEMBERED_BYTES_MAX: usize = 4 << 20;
const ENTRY_BYTES: usize = 128;

#[derive(Clone)]
pub(crate) struct Verifier {
    keys: Arc<Keys>,
    remembered: Arc<Mutex<Remembered>>,
    large: Arc<Semaphore>,
}

#[derive(Default)]
struct Remembered {
    /// By their [`Verifier::key`].
    results: HashMap<Digest, Arc<Proof>>,
    bytes: usize,
}

#[derive(Default)]
pub(super) struct Proof {
    pub(super) verified: Verified,
    /// Its length as JSON.
    pub(super) bytes: usize,
}

impl Default for Verifier {
    fn default() -> Self {
        Self::new(Keys::default())
    }
}

impl Verifier {
    pub(super) fn new(keys: Keys) -> Self {
        Self { keys: Arc::new(keys), remembered: Arc::default(), large: Arc::new(Semaphore::new(1)) }
    }

    /// It shares this one's memory, so a name must always mean the same key.
    pub(crate) fn with_keys(&self, keys: Keys) -> Self {
        Self { keys: Arc::new(keys), ..self.clone() }
    }

    pub(crate) fn has_keys(&self) -> bool {
        !self.keys.is_empty()
    }

    pub(super) fn reads(&self, layer: &Descriptor) -> bool {
        self.has_keys() && is_verifiable(layer)
    }

    /// A layer that the repository lacks proves nothing.
    pub(super) async fn verify(
        &self,
        registry: &Registry,
        repository: &RepositoryName,
        subject: Digest,
        layer: &Descriptor,
    ) -> Result<Arc<Proof>, Error> {
        let Some(blob) = find(registry, repository, layer).await? else { return Ok(Arc::default()) };
        let key = self.key(subject, layer);
        let remembered = || self.remembered().results.get(&key).cloned();
        if let Some(proof) = remembered() {
            return Ok(proof);
        }
        let turn = self.turn(layer).await;
        if let Some(proof) = remembered() {
            return Ok(proof);
        }
        let verified = self.read(&blob, subject, layer, turn).await?;
        Ok(self.remember(key, Verified { scans: Vec::new(), ..verified }))
    }

    /// With the scans, which are too large to remember here. None if the repository lacks the layer.
    pub(crate) async fn verify_anew(
        &self,
        registry: &Registry,
        repository: &RepositoryName,
        subject: Digest,
        layer: &Descriptor,
    ) -> Result<Option<Verified>, Error> {
        let Some(blob) = find(registry, repository, layer).await? else { return Ok(None) };
        self.read(&blob, subject, layer, self.turn(layer).await).await.map(Some)
    }

    /// The hash of all that the result for a layer depends on.
    pub(crate) fn key(&self, subject: Digest, layer: &Descriptor) -> Digest {
        let Descriptor { digest, size, media_type, annotations, .. } = layer;
        let signature =
            annotations.get(cosign::SIGNATURE).filter(|_| Format::of(layer) == Some(Format::SimpleSigning));
        let keys: Vec<_> = self.keys.names().collect();
        Digest::sha256(format!("{subject} {digest} {size} {media_type} {signature:?} {keys:?}").as_bytes())
    }

    async fn turn(&self, layer: &Descriptor) -> Option<OwnedSemaphorePermit> {
        Arc::clone(&self.large).acquire_many_owned((layer.size > SMALL_BYTES_MAX).into()).await.ok()
    }

    async fn read(
        &self,
        blob: &Blob,
        subject: Digest,
        layer: &Descriptor,
        turn: Option<OwnedSemaphorePermit>,
    ) -> Result<Verified, Error> {
        let content = blob.read(0..layer.size).await?.map_ok(Vec::from).try_concat().await?;
        let (keys, layer) = (Arc::clone(&self.keys), layer.clone());
        let verifying = tokio::task::spawn_blocking(move || {
            let _turn = turn;
            let is_whole = Digest::of(layer.digest.algorithm(), &content) == layer.digest;
            is_whole
                .then(|| cosign::verify(&keys, &subject, &layer, &content))
                .ok_or(Error::Damaged(layer.digest))
        });
        verifying.await.map_err(std::io::Error::other)?
    }

    fn remember(&self, key: Digest, verified: Verified) -> Arc<Proof> {
        let bytes =
            verified.signatures.iter().chain(&verified.attestations).map(|one| one.to_string().len()).sum();
        let proof = Arc::new(Proof { verified, bytes });
        let mut remembered = self.remembered();
        if remembered.bytes > REMEMBERED_BYTES_MAX {
            *remembered = Remembered::default();
        }
        remembered.bytes += ENTRY_BYTES + bytes;
        remembered.results.insert(key, Arc::clone(&proof));
        proof
    }

    fn remembered(&self) -> MutexGuard<'_, Remembered> {
        self.remembered.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

pub(super) fn is_verifiable(layer: &Descriptor) -> bool {
    Format::of(layer).is_some() && layer.size <= LAYER_BYTES_MAX
}

async fn find(
    registry: &Registry,
    repository: &RepositoryName,
    layer: &Descriptor,
) -> Result<Option<Blob>, Error> {
    match registry.blob(repository, &layer.digest).await {
        Ok(blob) if blob.size() == layer.size => Ok(Some(blob)),
        Ok(_) | Err(Error::BlobUnknown(_)) => Ok(None),
        Err(error) => Err(error),
    }
}

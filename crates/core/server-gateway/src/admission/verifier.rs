//! Reads the layers of signatures from the registry, and remembers what each has proven.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use futures::TryStreamExt as _;
use gossamer_oci::{Descriptor, Digest, RepositoryName};
use gossamer_registry::{Error, Registry};
use tokio::sync::Semaphore;

use super::cosign::{self, Format, Verified};
use super::keys::Keys;

/// The largest layer that is verified: an attested SBOM of a large image. It is in memory about four times.
const LAYER_BYTES_MAX: u64 = 16 << 20;

/// Only one layer above this is read at a time.
const SMALL_BYTES_MAX: u64 = 512 << 10;

/// The results that are remembered, as JSON. Beyond it, all are forgotten.
const REMEMBERED_BYTES_MAX: usize = 4 << 20;
const ENTRY_BYTES: usize = 128;

pub(super) struct Verifier {
    keys: Arc<Keys>,
    remembered: Mutex<Remembered>,
    large: Arc<Semaphore>,
}

#[derive(Default)]
struct Remembered {
    /// By their [`key`].
    results: HashMap<Digest, Arc<Proof>>,
    bytes: usize,
}

#[derive(Default)]
pub(super) struct Proof {
    pub(super) verified: Verified,
    /// Its length as JSON.
    pub(super) bytes: usize,
}

impl Verifier {
    pub(super) fn new(keys: Keys) -> Self {
        Self { keys: Arc::new(keys), remembered: Mutex::default(), large: Arc::new(Semaphore::new(1)) }
    }

    pub(super) fn has_keys(&self) -> bool {
        !self.keys.is_empty()
    }

    pub(super) fn reads(&self, layer: &Descriptor) -> bool {
        self.has_keys() && Format::of(layer).is_some() && layer.size <= LAYER_BYTES_MAX
    }

    /// A layer that the repository lacks proves nothing.
    pub(super) async fn verify(
        &self,
        registry: &Registry,
        repository: &RepositoryName,
        subject: Digest,
        layer: &Descriptor,
    ) -> Result<Arc<Proof>, Error> {
        let blob = match registry.blob(repository, &layer.digest).await {
            Ok(blob) if blob.size() == layer.size => blob,
            Ok(_) | Err(Error::BlobUnknown(_)) => return Ok(Arc::default()),
            Err(error) => return Err(error),
        };
        let key = key(subject, layer);
        let remembered = || self.remembered().results.get(&key).cloned();
        if let Some(proof) = remembered() {
            return Ok(proof);
        }
        let turn = Arc::clone(&self.large).acquire_many_owned((layer.size > SMALL_BYTES_MAX).into()).await;
        if let Some(proof) = remembered() {
            return Ok(proof);
        }
        let content = blob.read(0..layer.size).await?.map_ok(Vec::from).try_concat().await?;
        let (keys, layer) = (Arc::clone(&self.keys), layer.clone());
        let verifying = tokio::task::spawn_blocking(move || {
            let _turn = turn;
            let is_whole = Digest::of(layer.digest.algorithm(), &content) == layer.digest;
            is_whole
                .then(|| cosign::verify(&keys, &subject, &layer, &content))
                .ok_or(Error::Damaged(layer.digest))
        });
        Ok(self.remember(key, verifying.await.map_err(std::io::Error::other)??))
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

/// The hash of all that the result for a layer depends on.
pub(super) fn key(subject: Digest, layer: &Descriptor) -> Digest {
    let Descriptor { digest, size, media_type, annotations, .. } = layer;
    let signature =
        annotations.get(cosign::SIGNATURE).filter(|_| Format::of(layer) == Some(Format::SimpleSigning));
    Digest::sha256(format!("{subject} {digest} {size} {media_type} {signature:?}").as_bytes())
}

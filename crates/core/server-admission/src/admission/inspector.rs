//! What both guards and a policy read of an artifact, with the memory that they share.

use std::sync::{Mutex, MutexGuard, PoisonError};

use gossamer_oci::{Digest, RepositoryName};
use gossamer_registry::identity::{Identity, IdentityError};
use gossamer_registry::{Registry, StoredManifest};
use hashlink::LruCache;

use super::allowance::Allowances;
use super::attachment::Kind;
use super::classifier::Classifier;
use super::package::Package;
use super::{Question, Source, artifact, cannot_judge};
use crate::problem::Problem;

const REMEMBERED_MAX: usize = 16_384;

/// The repository is a part of the key, or a refusal could name a package that only another one has.
type Remembered = LruCache<(RepositoryName, Digest), Identity>;

pub(crate) struct Inspector {
    pub(crate) allowances: Allowances,
    pub(super) classifier: Classifier,
    registry: Registry,
    identities: Mutex<Remembered>,
}

impl Inspector {
    pub(crate) fn new(registry: &Registry) -> Self {
        Self {
            allowances: Allowances::new(),
            classifier: Classifier::new(registry.clone()),
            registry: registry.clone(),
            identities: Mutex::new(LruCache::new(REMEMBERED_MAX)),
        }
    }

    pub(crate) async fn is_attachment(
        &self,
        repository: &RepositoryName,
        stored: &StoredManifest,
    ) -> Result<bool, Problem> {
        Ok(self.classifier.kind(repository, stored).await.map_err(artifact::unread)? == Kind::Attachment)
    }

    pub(crate) async fn package(
        &self,
        question: Question<'_>,
        source: Source<'_>,
    ) -> Result<Option<Package>, Problem> {
        let Question { repository, manifest, .. } = question;
        self.stored_package(source.of_manifests(repository), source.of_blobs(repository), manifest).await
    }

    pub(crate) async fn stored_package(
        &self,
        place: &RepositoryName,
        of_blobs: &RepositoryName,
        manifest: &StoredManifest,
    ) -> Result<Option<Package>, Problem> {
        if !Identity::needs_content(place, manifest) {
            return Ok(Package::of(place, manifest));
        }
        let key = (of_blobs.clone(), manifest.digest);
        if let Some(identity) = self.identities().get(&key) {
            return Ok(Package::new(place, None, identity.clone()));
        }
        let identity = match Box::pin(self.registry.identify(place, of_blobs, manifest)).await {
            Ok(identity) => identity,
            Err(IdentityError::NotStored) => return Ok(None),
            Err(IdentityError::Registry(error)) => return Err(artifact::unread(error)),
            Err(error @ IdentityError::Malformed) => return Err(cannot_judge(error)),
        };
        self.identities().insert(key, identity.clone());
        Ok(Package::new(place, None, identity))
    }

    fn identities(&self) -> MutexGuard<'_, Remembered> {
        self.identities.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

//! Manifests and tags: stored byte for byte, found by tag or digest, deleted immediately.

use std::sync::Arc;

use bytes::Bytes;
use gossamer_events::Sequence;
use gossamer_oci::{Algorithm, Digest, Manifest, MediaType, Reference, RepositoryName, Tag};
use time::OffsetDateTime;

use crate::catalog::{Change, NewManifest, Stamp};
use crate::index::{Found, Key, Value};
use crate::model::{Author, StoredManifest};
use crate::registry::Inner;
use crate::{Condition, Error, Registry, blocking};

mod layers;

/// A manifest to store.
#[derive(Clone, Debug)]
pub struct PutManifest {
    pub repository: RepositoryName,
    /// The tag to set, or the expected digest.
    pub reference: Reference,
    /// Further tags (`?tag=` on a push by digest).
    pub tags: Vec<Tag>,
    pub content_type: Option<MediaType>,
    /// The condition on `reference` before the push.
    pub condition: Condition,
    /// Those of its tags that the author may create but not move from another manifest.
    pub kept: Vec<Tag>,
    /// Stored byte for byte.
    pub content: Bytes,
    pub author: Author,
}

/// The result of a [`PutManifest`], which is now durable, visible and in the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stored {
    /// In the algorithm of the reference; sha256 for a tag.
    pub digest: Digest,
    /// The manifest's subject, for `OCI-Subject`.
    pub subject: Option<Digest>,
    /// The last event of the push; `None` if it changed nothing.
    pub sequence: Option<Sequence>,
}

// === impl Registry ===

/// What becomes of a manifest whose last tag a push takes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Replaced {
    Stays,
    /// It goes if it was a file, as when its format replaces it.
    GoesIfFile,
    Goes,
}

/// What a push says of the earlier life of its manifest.
#[derive(Clone, Copy, Debug, Default)]
pub struct Past {
    /// When an image was first pushed, elsewhere.
    pub dated: Option<OffsetDateTime>,
    /// Whether somebody brings it back from a backup.
    pub is_restored: bool,
}

impl Registry {
    /// Stores a manifest, sets its tags and appends the events, in one transaction.
    ///
    /// # Errors
    /// [`Error::TooLarge`], [`Error::ManifestInvalid`], [`Error::DigestMismatch`],
    /// [`Error::ManifestBlobUnknown`], [`Error::ManifestBlobSize`], [`Error::Conflict`], [`Error::Fenced`],
    /// [`Error::TagKept`].
    pub async fn put_manifest(&self, put: PutManifest) -> Result<Stored, Error> {
        self.store_manifest(put, self.inner.sparse, Past::default(), Replaced::Stays).await
    }

    /// Like [`Registry::put_manifest`], for a client's push.
    pub async fn push_manifest(
        &self,
        put: PutManifest,
        past: Past,
        replaced: Replaced,
    ) -> Result<Stored, Error> {
        self.store_manifest(put, self.inner.sparse, past, replaced).await
    }

    /// Like [`Registry::put_manifest`], for a manifest whose blobs and children may come later, or never.
    pub async fn put_sparse_manifest(&self, put: PutManifest) -> Result<Stored, Error> {
        self.store_manifest(put, true, Past::default(), Replaced::Stays).await
    }

    async fn store_manifest(
        &self,
        put: PutManifest,
        sparse: bool,
        past: Past,
        replaced: Replaced,
    ) -> Result<Stored, Error> {
        self.admit(2 * put.content.len() as u64)?; // once in the journal, once in the database
        let new = self.new_manifest(put, sparse, past, replaced).await?;
        let digest = new.manifest.digest;
        let subject = new.manifest.manifest.subject().map(|subject| subject.digest);
        let applied = self.inner.catalog.apply(Change::PutManifest(Box::new(new))).await?;
        Ok(Stored { digest, subject, sequence: applied.sequence })
    }

    pub(crate) async fn new_manifest(
        &self,
        put: PutManifest,
        sparse: bool,
        past: Past,
        replaced: Replaced,
    ) -> Result<NewManifest, Error> {
        let PutManifest { repository, reference, mut tags, content_type, condition, kept, content, author } =
            put;
        let expected = reference.digest().copied();
        let manifest = {
            let limit = self.inner.limits.manifest_bytes_max;
            blocking::run(move || check(content, content_type.as_ref(), expected, limit)).await?
        };
        let condition = (!condition.is_empty()).then(|| (reference.clone(), condition));
        if let Reference::Tag(tag) = reference {
            tags.insert(0, tag);
        }
        let manifest = Arc::new(manifest);
        let identities = self.identify_new(&repository, vec![(Arc::clone(&manifest), &repository)]).await;
        let stamp = Stamp::now(author);
        Ok(NewManifest {
            repository,
            manifest,
            tags,
            condition,
            kept,
            sparse,
            past,
            replaced,
            identities,
            stamp,
        })
    }

    /// # Errors
    /// [`Error::ManifestUnknown`], also if the repository is unknown.
    pub async fn manifest(
        &self,
        repository: &RepositoryName,
        reference: &Reference,
    ) -> Result<Arc<StoredManifest>, Error> {
        let known = if self.inner.is_shared {
            None
        } else {
            self.inner.index.get(&Key::reference(repository, reference))
        };
        let found = match known.and_then(Value::into_manifest) {
            Some(manifest) => Some(manifest),
            None => {
                let (inner, repository, reference) =
                    (self.inner.clone(), repository.clone(), reference.clone());
                blocking::run(move || inner.manifest(&repository, &reference)).await?
            }
        };
        found.ok_or_else(|| Error::ManifestUnknown(reference.clone()))
    }

    /// Like [`Registry::manifest`], for callers that cannot await: reads from memory, or else with one indexed read
    /// that blocks the thread.
    pub fn resolve(
        &self,
        repository: &RepositoryName,
        reference: &Reference,
    ) -> Result<Option<Arc<StoredManifest>>, Error> {
        self.inner.manifest(repository, reference)
    }

    /// Removes a manifest with every tag that points at it, its attachments, and the blobs that nothing else needs.
    /// Returns the sequence of the manifest's event, which is the last.
    ///
    /// # Errors
    /// [`Error::ManifestUnknown`].
    pub async fn delete_manifest(
        &self,
        repository: &RepositoryName,
        digest: &Digest,
        author: Author,
    ) -> Result<Option<Sequence>, Error> {
        self.delete_image(repository, digest, false, author).await
    }

    /// Like [`Self::delete_manifest`]. The platforms of an index can go too, unless they have a tag or are in another.
    pub async fn delete_image(
        &self,
        repository: &RepositoryName,
        digest: &Digest,
        with_platforms: bool,
        author: Author,
    ) -> Result<Option<Sequence>, Error> {
        let stamp = Stamp::now(author);
        let change = Change::DeleteManifest {
            repository: repository.clone(),
            digest: *digest,
            with_platforms,
            stamp: stamp.clone(),
        };
        let applied = self.inner.catalog.apply(change).await?;
        self.after_deletion(repository, &stamp).await;
        Ok(applied.sequence)
    }

    /// Removes a tag but keeps its manifest.
    ///
    /// # Errors
    /// [`Error::ManifestUnknown`].
    pub async fn delete_tag(
        &self,
        repository: &RepositoryName,
        tag: &Tag,
        author: Author,
    ) -> Result<Option<Sequence>, Error> {
        let stamp = Stamp::now(author);
        let change =
            Change::DeleteTag { repository: repository.clone(), tag: tag.clone(), stamp: stamp.clone() };
        let applied = self.inner.catalog.apply(change).await?;
        self.after_deletion(repository, &stamp).await;
        Ok(applied.sequence)
    }

    /// Removes a repository with all its contents, in one event. Its blobs remain available to other repositories.
    ///
    /// # Errors
    /// [`Error::NameUnknown`].
    pub async fn delete_repository(
        &self,
        repository: &RepositoryName,
        author: Author,
    ) -> Result<Option<Sequence>, Error> {
        loop {
            let stamp = Stamp::now(author.clone());
            let change = Change::DeleteRepository { repository: repository.clone(), stamp };
            let applied = self.inner.catalog.apply(change).await?;
            if applied.is_postponed {
                self.remove_deleted().await?;
                continue;
            }
            if applied.count > 0 {
                self.inner.deferred.notify_one();
            }
            return Ok(applied.sequence);
        }
    }
}

/// Parses the manifest and checks its digest. Takes milliseconds for the largest.
fn check(
    content: Bytes,
    content_type: Option<&MediaType>,
    expected: Option<Digest>,
    limit: usize,
) -> Result<StoredManifest, Error> {
    if content.len() > limit {
        return Err(Error::TooLarge { what: "a manifest", limit: limit as u64 });
    }
    let algorithm = expected.map_or(Algorithm::Sha256, |digest| digest.algorithm());
    let digest = Digest::of(algorithm, &content);
    match expected {
        Some(expected) if expected != digest => {
            Err(Error::DigestMismatch { expected: Box::new(expected), actual: Box::new(digest) })
        }
        Some(_) | None => {
            let manifest = Manifest::parse(&content, content_type)?;
            Ok(StoredManifest { digest, content, manifest })
        }
    }
}

// === impl Inner ===

impl Inner {
    /// Reads from the index, or else from the catalog, which blocks.
    fn manifest(
        &self,
        repository: &RepositoryName,
        reference: &Reference,
    ) -> Result<Option<Arc<StoredManifest>>, Error> {
        if self.is_shared {
            return self.shared_manifest(repository, reference);
        }
        let lease = loop {
            match self.index.find(Key::reference(repository, reference)) {
                Found::Hit(Value::Manifest(manifest)) => return Ok(Some(manifest)),
                // A download has kept only the layer, or that there is none.
                Found::Hit(_) => self.index.evict(&Key::reference(repository, reference)),
                Found::Miss(lease) => break lease,
            }
        };
        let Some(row) = self.catalog.manifest(repository, reference)? else { return Ok(None) };
        let manifest = Arc::new(StoredManifest::from_row(row)?);
        lease.fill(Value::Manifest(manifest.clone()));
        Ok(Some(manifest))
    }
}

impl Inner {
    /// Always asks the catalog for the current state; only caches content, which never changes.
    fn shared_manifest(
        &self,
        repository: &RepositoryName,
        reference: &Reference,
    ) -> Result<Option<Arc<StoredManifest>>, Error> {
        let Some((digest, media_type)) = self.catalog.manifest_digest(repository, reference)? else {
            return Ok(None);
        };
        let key = Key::manifest(repository, &digest);
        if let Some(known) = self.index.get(&key).and_then(Value::into_manifest)
            && *known.manifest.media_type() == media_type
        {
            return Ok(Some(known));
        }
        // Not by the digest: the tag may have moved on meanwhile, and that manifest be deleted.
        let Some(row) = self.catalog.manifest(repository, reference)? else { return Ok(None) };
        let manifest = Arc::new(StoredManifest::from_row(row)?);
        self.index.remember(Key::manifest(repository, &manifest.digest), Value::Manifest(manifest.clone()));
        Ok(Some(manifest))
    }
}

#[cfg(test)]
mod tests;

//! Blobs, as seen by one repository.

use std::ops::Range;
use std::sync::{Arc, Weak};

use bytes::Bytes;
use futures::Stream;
use futures::future::BoxFuture;
use gossamer_oci::{Algorithm, Digest, Hasher, RepositoryName};
use time::OffsetDateTime;
use tokio::sync::Mutex;
use tracing::warn;

use crate::catalog::{Change, Link, Mount, StoredBlob};
use crate::failpoint::failpoint;
use crate::index::{Found, Key, Value};
use crate::model::UploadId;
use crate::registry::Inner;
use crate::registry::sessions::SingleRequestUpload;
use crate::{Cause, Error, Registry, blocking};

mod bulk;
pub(crate) mod check;
pub(crate) mod files;
pub(crate) mod objects;
mod receive;
pub(crate) mod sink;
mod stream;

use check::Check;
use files::Files;
use objects::Objects;
use sink::{Progress, Sink};
pub use stream::BlobStream;

/// The maximum number of repositories offered for a mount that names no source. The caller checks each of them.
const CANDIDATES_MAX: usize = 32;

/// A blob of a repository. Holding it keeps no file open.
#[derive(Clone, Debug)]
pub struct Blob {
    digest: Digest,
    size: u64,
    source: Source,
    /// Is told if the content is missing or damaged. Without it, the reader has to hash the content.
    registry: Weak<Inner>,
}

#[derive(Clone, Debug)]
enum Source {
    File(Files),
    Object(Objects, Arc<str>),
}

// === impl Blob ===

impl Blob {
    /// Finds where the store has a blob of the catalog.
    pub(crate) fn of(
        (files, objects): (&Files, Option<&Objects>),
        digest: &Digest,
        StoredBlob { size, location }: StoredBlob,
    ) -> Result<Self, Error> {
        let source = match (objects, location) {
            (Some(objects), Some(location)) => Source::Object(objects.clone(), location),
            (Some(_), None) => return Err(Error::Damaged(*digest)), // it was moved to quarantine
            (None, _) => Source::File(files.clone()),
        };
        Ok(Self { digest: *digest, size, source, registry: Weak::new() })
    }

    pub fn digest(&self) -> &Digest {
        &self.digest
    }

    /// In bytes.
    pub fn size(&self) -> u64 {
        self.size
    }

    /// Opens the content and starts reading `range`, which is clamped to the size. `0..blob.size()` reads everything.
    ///
    /// A blob that is read whole is hashed, unless it was within a day. If it is damaged, an error takes the place of
    /// its last piece.
    ///
    /// # Errors
    /// [`Error::Damaged`] if the store does not have what the catalog expects. The blob then counts as unknown until
    /// it is pushed again or its content is back.
    pub async fn read(&self, range: Range<u64>) -> Result<BlobStream, Error> {
        let end = range.end.min(self.size);
        let part = range.start.min(end)..end;
        let check = if part == (0..self.size) { self.check() } else { None };
        let is_hashed = check.is_some();
        let opened = match &self.source {
            Source::File(files) => {
                BlobStream::open(&files.blob(&self.digest), self.digest, self.size, part, check).await
            }
            Source::Object(objects, location) => {
                BlobStream::open_object(objects, location, self.digest, part, check).await
            }
        };
        match opened {
            Ok(stream) if is_hashed => Ok(stream.on_damage(self.mark_damaged())),
            Err(Error::Damaged(_)) => {
                self.mark_missing().await;
                if is_hashed {
                    self.mark_damaged().await;
                }
                opened
            }
            opened => opened,
        }
    }

    fn check(&self) -> Option<Box<Check>> {
        Check::unless_recent(&self.registry.upgrade()?.checked, self.digest, self.size)
    }

    /// Has the blob hashed again before it goes to quarantine, because a push may have replaced it meanwhile.
    fn mark_damaged(&self) -> BoxFuture<'static, ()> {
        let (registry, digest) = (self.registry.clone(), self.digest);
        Box::pin(async move {
            let Some(inner) = registry.upgrade() else { return };
            // Boxed, because every read that is hashed holds this future, and hardly any runs it.
            if let Err(error) = Box::pin(Registry { inner }.check_blob(digest)).await {
                warn!(%digest, %error, "Cannot record that a blob is damaged");
            }
        })
    }

    /// Checks that the bucket has the blob, if clients are redirected there: the registry does not see their reads fail.
    ///
    /// # Errors
    /// [`Error::BlobUnknown`].
    pub async fn check_redirect(&self) -> Result<(), Error> {
        if let Source::Object(objects, location) = &self.source
            && objects.redirects()
            && objects.size(location).await? != Some(self.size)
        {
            self.mark_missing().await;
            return Err(Error::BlobUnknown(self.digest));
        }
        Ok(())
    }

    async fn mark_missing(&self) {
        if let Some(inner) = self.registry.upgrade() {
            // Boxed, so that this rare case does not enlarge the future of every read.
            Box::pin(Registry { inner }.mark_missing(self.digest)).await;
        }
    }

    /// The URL from which the client can fetch the blob directly; `None` unless the registry is configured to redirect
    /// clients.
    ///
    /// # Errors
    /// Any error that prevents signing the URL.
    pub async fn signed_url(&self) -> Result<Option<String>, Error> {
        match &self.source {
            Source::File(_) => Ok(None),
            Source::Object(objects, location) => objects.signed_url(location).await,
        }
    }
}

// === impl Registry ===

impl Registry {
    /// Finds a blob of `repository`, regardless of other repositories.
    ///
    /// # Errors
    /// [`Error::BlobUnknown`].
    pub async fn blob(&self, repository: &RepositoryName, digest: &Digest) -> Result<Blob, Error> {
        // One indexed read of SQLite takes less time than waking a thread.
        let known = if self.inner.is_shared { None } else { self.inner.stored_blob(repository, digest)? };
        let stored = match known {
            Some(stored) => Some(stored),
            None => Box::pin(self.look_up_blob(repository, *digest)).await?,
        };
        let stored = stored.ok_or(Error::BlobUnknown(*digest))?;
        let blob = Blob::of((&self.inner.files, self.inner.objects.as_ref()), digest, stored)?;
        Ok(Blob { registry: Arc::downgrade(&self.inner), ..blob })
    }

    /// Asks the catalog, also for what an upload has just replaced, and for a blob that is marked as missing, the store.
    async fn look_up_blob(
        &self,
        repository: &RepositoryName,
        digest: Digest,
    ) -> Result<Option<StoredBlob>, Error> {
        let look_up = || {
            let (inner, repository) = (self.inner.clone(), repository.clone());
            blocking::run(move || {
                if let Some(stored) = inner.stored_blob(&repository, &digest)? {
                    return Ok((false, Some(stored)));
                }
                if inner.catalog.is_linked(&repository, &digest)? {
                    return Ok((true, None));
                }
                Ok((false, inner.catalog.replaced_blob(&repository, &digest)?))
            })
        };
        let (is_missing, stored) = look_up().await?;
        if !is_missing {
            return Ok(stored);
        }
        // An error would keep the client from pushing the blob again.
        if let Err(error) = self.recover(digest).await {
            warn!(%digest, %error, "Cannot look for a missing blob");
        }
        Ok(look_up().await?.1)
    }

    /// Stores a whole blob in one call, like the single `POST`. Returns its size.
    ///
    /// # Errors
    /// [`Error::DigestMismatch`], [`Error::TooLarge`], [`Error::Body`], [`Error::TooManyUploads`]. In all cases,
    /// nothing is stored.
    pub async fn put_blob<S, E>(
        &self,
        repository: &RepositoryName,
        principal: &str,
        digest: &Digest,
        body: S,
    ) -> Result<u64, Error>
    where
        S: Stream<Item = Result<Bytes, E>> + Send,
        E: Into<Cause>,
    {
        let Some(objects) = &self.inner.objects else {
            return self.put_file(repository, principal, Some(digest), body).await.map(|(_, size)| size);
        };
        let _counted = self.count_upload(principal).await?;
        self.put_object(objects, repository, digest, body).await
    }

    /// Stores a whole blob on the disk, and returns its digest and size. Without `expected`, any content is right.
    async fn put_file<S, E>(
        &self,
        repository: &RepositoryName,
        principal: &str,
        expected: Option<&Digest>,
        body: S,
    ) -> Result<(Digest, u64), Error>
    where
        S: Stream<Item = Result<Bytes, E>> + Send,
        E: Into<Cause>,
    {
        let _counted = self.count_upload(principal).await?;
        let id = UploadId::random()?;
        let hasher = Some(Hasher::new(expected.map_or(Algorithm::Sha256, Digest::algorithm)));
        let progress = Arc::new(Mutex::new(Progress { length: 0, hasher }));
        let sink = Sink::new(self.inner.files.upload(&id), progress.lock_owned().await);
        let room = self.room((repository, expected), 0, None).await?;
        let mut unfinished = Unfinished { files: &self.inner.files, id: Some(id) };
        let published = async {
            let (sink, tail) = sink.take(body, room, Some(self)).await?;
            let (sink, tail, digest) = match expected {
                Some(digest) => (sink, tail, *digest),
                None => blocking::run(move || hashed(sink, &tail)).await?,
            };
            let guard = self.inner.guards.publish(digest).await;
            let is_empty = sink.length() == 0 && tail.iter().all(Bytes::is_empty);
            if is_empty && expected.is_some() && self.has_empty(repository, &digest) {
                return Ok((guard, digest, 0));
            }
            Ok((guard, digest, self.publish(sink, tail, digest, None).await?.length()))
        };
        let published: Result<_, Error> = published.await;
        unfinished.id = None;
        match published {
            Ok((_guard, digest, size)) => Ok((digest, self.link(repository, &digest, size, None).await?)),
            Err(error) => {
                self.discard(id).await;
                Err(error)
            }
        }
    }

    async fn count_upload(&self, principal: &str) -> Result<SingleRequestUpload<'_>, Error> {
        if self.inner.sessions.is_full(principal, &self.inner.limits) {
            self.expire_uploads().await?;
        }
        self.inner.sessions.count(principal, &self.inner.limits)
    }

    /// Whether this is the empty blob, and on disk already. Plugins push it with every file, as its config.
    fn has_empty(&self, repository: &RepositoryName, digest: &Digest) -> bool {
        let known = self.inner.index.get(&Key::blob(repository, digest)).and_then(Value::into_blob);
        known.is_some_and(|stored| stored.size == 0)
            && self
                .inner
                .files
                .blob(digest)
                .symlink_metadata()
                .is_ok_and(|file| file.is_file() && file.len() == 0)
    }

    /// Removes the blob from `repository`. Its bytes are kept for other repositories and left to garbage collection.
    ///
    /// # Errors
    /// [`Error::BlobUnknown`].
    pub async fn delete_blob(&self, repository: &RepositoryName, digest: &Digest) -> Result<(), Error> {
        let (repository, digest, at) = (repository.clone(), *digest, OffsetDateTime::now_utc());
        let change = Change::UnlinkBlob { repository, digest, at };
        self.inner.catalog.apply(change).await.map(drop)
    }

    /// Adds a blob of `from` to `repository`. Returns `false` if `from` does not have it, so that the client has to
    /// upload it. The caller has checked that its principal may pull from `from`.
    pub async fn mount(
        &self,
        repository: &RepositoryName,
        digest: &Digest,
        from: &RepositoryName,
    ) -> Result<bool, Error> {
        self.admit(0)?;
        let at = OffsetDateTime::now_utc();
        let mount = Mount { repository: repository.clone(), digest: *digest, from: from.clone(), at };
        match self.inner.catalog.apply(Change::MountBlob(mount)).await {
            Ok(_) => Ok(true),
            Err(Error::BlobUnknown(_)) => Ok(false),
            Err(error) => Err(error),
        }
    }

    /// Some repositories that have the blob, for a mount that names no source. The caller mounts from the first one
    /// that its principal may pull from.
    pub async fn mount_candidates(&self, digest: &Digest) -> Result<Vec<RepositoryName>, Error> {
        let (inner, digest) = (self.inner.clone(), *digest);
        blocking::run(move || inner.catalog.holders(&digest, CANDIDATES_MAX)).await
    }

    /// Absorbs the last bytes, checks the length and the digest, and moves the file to its final place, durably. The
    /// blob is not visible yet. Returns the sink, which still holds the upload.
    pub(crate) async fn publish(
        &self,
        mut sink: Sink,
        tail: Vec<Bytes>,
        digest: Digest,
        span: Option<Range<u64>>,
    ) -> Result<Sink, Error> {
        let files = self.inner.files.clone();
        blocking::run(move || {
            sink.absorb(&tail)?;
            sink.check_end(span)?;
            sink.publish(&files, &digest)?;
            Ok(sink)
        })
        .await
    }

    /// Makes a published blob visible in `repository`, and ends its upload.
    pub(crate) async fn link(
        &self,
        repository: &RepositoryName,
        digest: &Digest,
        size: u64,
        upload: Option<UploadId>,
    ) -> Result<u64, Error> {
        let (repository, at) = (repository.clone(), OffsetDateTime::now_utc());
        failpoint("publish.link")?;
        let link = Link { repository, digest: *digest, size, upload, location: None, at };
        self.inner.catalog.apply(Change::LinkBlob(link)).await?;
        metrics::counter!("gossamer_registry_blobs_pushed_bytes_total").increment(size);
        Ok(size)
    }
}

/// Absorbs the last bytes, and returns the sink, no further bytes, and the SHA-256. Blocks.
fn hashed(mut sink: Sink, tail: &[Bytes]) -> Result<(Sink, Vec<Bytes>, Digest), Error> {
    sink.absorb(tail)?;
    let digest = sink.digest(Algorithm::Sha256)?;
    Ok((sink, Vec::new(), digest))
}

/// Removes the file of a blob whose request is dropped. It belongs to no upload, so it would stay until the next start.
struct Unfinished<'a> {
    files: &'a Files,
    id: Option<UploadId>,
}

impl Drop for Unfinished<'_> {
    fn drop(&mut self) {
        if let (Some(id), Ok(runtime)) = (self.id, tokio::runtime::Handle::try_current()) {
            let files = self.files.clone();
            drop(runtime.spawn_blocking(move || files.discard(&id)));
        }
    }
}

// === impl Inner ===

impl Inner {
    /// Reads from the index, or else from the catalog, which blocks.
    fn stored_blob(&self, repository: &RepositoryName, digest: &Digest) -> Result<Option<StoredBlob>, Error> {
        if self.is_shared {
            return self.catalog.blob(repository, digest);
        }
        match self.index.find(Key::blob(repository, digest)) {
            Found::Hit(value) => Ok(value.into_blob()),
            Found::Miss(lease) => {
                let stored = self.catalog.blob(repository, digest)?;
                if let Some(stored) = &stored {
                    lease.fill(Value::Blob(stored.clone()));
                }
                Ok(stored)
            }
        }
    }
}

#[cfg(test)]
mod tests;

//! Uploads into objects. Their whole state is in the catalog, so that each request may reach another core.

use std::ops::Range;

use bytes::Bytes;
use futures::{Stream, StreamExt, TryStreamExt};
use gossamer_oci::{Algorithm, Digest, Hasher, RepositoryName};
use time::OffsetDateTime;
use tracing::warn;

use crate::blobs::objects::{ObjectSink, Objects, failed};
use crate::blobs::sink::{Refusal, Room};
use crate::catalog::{Change, Link, Part, UploadRow};
use crate::model::{Upload, UploadId};
use crate::registry::hashers::ResumedUpload;
use crate::{Cause, Error, Registry};

/// The bytes that one request adds to a blob.
pub(crate) struct Chunk<S> {
    /// The position that the client states for them, end exclusive.
    pub(crate) span: Option<Range<u64>>,
    pub(crate) body: S,
}

// === impl Registry ===

impl Registry {
    pub(super) async fn start_shared(
        &self,
        repository: &RepositoryName,
        principal: &str,
        algorithm: Algorithm,
    ) -> Result<Upload, Error> {
        let limits = &self.inner.limits;
        let name = principal.to_owned();
        let (open, own) = self.query(move |catalog| catalog.upload_counts(&name)).await?;
        let counts = [(open, limits.uploads_max), (own, limits.uploads_per_principal_max)];
        if let Some((_, limit)) = counts.into_iter().find(|(count, limit)| count >= limit)
            && self.expire_uploads().await? == 0
        {
            metrics::counter!("gossamer_registry_uploads_refused_total").increment(1);
            return Err(Error::TooManyUploads { limit });
        }
        let id = UploadId::random()?;
        let repository = repository.clone();
        let upload = Upload { id, repository, principal: principal.to_owned() };
        let touched = OffsetDateTime::now_utc();
        let row = UploadRow { upload: upload.clone(), algorithm, size: 0, touched };
        self.inner.catalog.apply(Change::StartUpload(row)).await?;
        Ok(upload)
    }

    /// Ends uploads without activity since `oldest`, on any core.
    pub(super) async fn expire_shared(
        &self,
        objects: &Objects,
        oldest: OffsetDateTime,
    ) -> Result<usize, Error> {
        let mut open = self.query(|catalog| catalog.uploads()).await?;
        open.retain(|row| row.touched < oldest);
        for row in &open {
            self.end_shared(objects, row.upload.id).await?;
        }
        Ok(open.len())
    }

    /// The current state of the upload in the catalog, if it belongs to this repository and principal.
    pub(super) async fn shared_upload(&self, upload: &Upload) -> Result<UploadRow, Error> {
        let id = upload.id;
        let row = self.query(move |catalog| catalog.upload(&id)).await?;
        row.filter(|row| row.upload == *upload).ok_or(Error::UploadUnknown)
    }

    pub(super) async fn append_object<S, E>(
        &self,
        objects: &Objects,
        upload: &Upload,
        chunk: Chunk<S>,
    ) -> Result<u64, Error>
    where
        S: Stream<Item = Result<Bytes, E>> + Send,
        E: Into<Cause>,
    {
        let row = self.shared_upload(upload).await?;
        let room = self.room((&upload.repository, None), row.size, chunk.span.as_ref()).await?;
        let mut resumed = self.inner.hashers.resume(row);
        let part = self.stage(objects, &mut resumed, chunk, room).await?;
        let start = resumed.row.size;
        let bytes = part.as_ref().map_or(0, |part| part.bytes);
        let object = part.as_ref().map(|part| part.object.clone());
        let change = Change::AddPart { id: upload.id, start, part, at: OffsetDateTime::now_utc() };
        if let Err(error) = self.inner.catalog.apply(change).await {
            // After a failed commit, the object may be in use.
            if matches!(error, Error::RangeInvalid { .. } | Error::UploadUnknown) {
                self.remove_objects(objects, object.into_iter().collect()).await;
            }
            return Err(error);
        }
        self.inner.hashers.keep(upload.id, start + bytes, resumed.hasher);
        Ok(start + bytes)
    }

    pub(super) async fn finish_object<S, E>(
        &self,
        objects: &Objects,
        upload: &Upload,
        digest: &Digest,
        chunk: Chunk<S>,
    ) -> Result<u64, Error>
    where
        S: Stream<Item = Result<Bytes, E>> + Send,
        E: Into<Cause>,
    {
        let row = self.shared_upload(upload).await?;
        let room = self.room((&upload.repository, Some(digest)), row.size, chunk.span.as_ref()).await?;
        if row.size == 0 {
            let made = make_object(objects, digest, chunk, room).await;
            return self.settle(objects, upload, digest, made).await;
        }
        let mut resumed = self.inner.hashers.resume(row);
        let id = upload.id;
        let mut parts = self.query(move |catalog| catalog.upload_parts(&id)).await?;
        let last = self.stage(objects, &mut resumed, chunk, room).await?;
        let last_object = last.as_ref().map(|part| part.object.clone());
        parts.extend(last);
        let known =
            resumed.hasher.map(Hasher::finish).filter(|known| known.algorithm() == digest.algorithm());
        let made = match known {
            Some(actual) if actual != *digest => Err(mismatch(digest, actual)),
            Some(_) => self.join(objects, digest, &parts, true).await,
            None => self.join(objects, digest, &parts, false).await,
        };
        if made.is_err() {
            self.remove_objects(objects, last_object.into_iter().collect()).await;
        }
        self.settle(objects, upload, digest, made).await?;
        let size = parts.iter().map(|part| part.bytes).sum();
        self.remove_objects(objects, parts.into_iter().map(|part| part.object).collect()).await;
        Ok(size)
    }

    /// Stores a whole blob received in one body.
    pub(crate) async fn put_object<S, E>(
        &self,
        objects: &Objects,
        repository: &RepositoryName,
        digest: &Digest,
        body: S,
    ) -> Result<u64, Error>
    where
        S: Stream<Item = Result<Bytes, E>> + Send,
        E: Into<Cause>,
    {
        let room = self.room((repository, Some(digest)), 0, None).await?;
        let (object, size) = make_object(objects, digest, Chunk { span: None, body }, room).await?;
        self.link_object(objects, object_link(repository, digest, object, size)).await
    }

    /// Stores a body as the next part of an upload; does nothing if it is empty.
    async fn stage<S, E>(
        &self,
        objects: &Objects,
        upload: &mut ResumedUpload,
        chunk: Chunk<S>,
        room: Room,
    ) -> Result<Option<Part>, Error>
    where
        S: Stream<Item = Result<Bytes, E>>,
        E: Into<Cause>,
    {
        let ResumedUpload { row, hasher } = upload;
        let object = Objects::part(&row.upload.id, row.size, &UploadId::random()?);
        let mut sink = objects.sink(object);
        let before = hasher.clone();
        let taken = match sink.take(chunk.body, room, hasher).await {
            Ok(()) => sink.check_end(row.size, chunk.span.as_ref()),
            Err(error) => Err(error),
        };
        if taken.is_err() {
            // The upload is unchanged, and so is its hash state.
            self.inner.hashers.keep(row.upload.id, row.size, before.filter(|_| row.size > 0));
        } else if sink.length() == 0 {
            return Ok(None);
        }
        let (object, bytes) = made(sink, taken).await?;
        Ok(Some(Part { start: row.size, bytes, object }))
    }

    /// Combines the parts into one object. If their digest is known and the store supports it, the bytes are copied
    /// within the store; otherwise they are read and hashed.
    async fn join(
        &self,
        objects: &Objects,
        digest: &Digest,
        parts: &[Part],
        verified: bool,
    ) -> Result<(String, u64), Error> {
        let location = Objects::location(digest, &UploadId::random()?);
        if let [part] = parts
            && verified
            && objects.copy_in_store(&part.object, &location, part.bytes).await?
        {
            return Ok((location, part.bytes));
        }
        let pieces: Vec<_> = parts.iter().map(|part| part.object.clone()).collect();
        let store = objects.clone();
        let whole = futures::stream::iter(pieces)
            .then(move |object| {
                let objects = store.clone();
                async move {
                    match objects.read(&object, None).await {
                        // Another request has ended the upload.
                        Err(object_store::Error::NotFound { .. }) => Err(Error::UploadUnknown),
                        read => read.map_err(failed),
                    }
                }
            })
            .try_flatten()
            .boxed();
        // Not `location`: a copy that was given up may still arrive there.
        let mut sink = objects.sink(Objects::location(digest, &UploadId::random()?));
        let mut hasher = Some(Hasher::new(digest.algorithm()));
        let size = parts.iter().map(|part| part.bytes).sum();
        let room = Room { bytes: size, refusal: Refusal::TooLarge { limit: size } };
        let taken = match sink.take(whole, room, &mut hasher).await {
            Ok(()) => check(digest, hasher),
            // This body comes from the store, so the client is not at fault.
            Err(Error::Body(cause)) => Err(cause.downcast().map_or_else(Error::Body, |error| *error)),
            Err(error) => Err(error),
        };
        made(sink, taken).await
    }

    /// Links the result of an upload, or ends the upload if its content can never match.
    async fn settle(
        &self,
        objects: &Objects,
        upload: &Upload,
        digest: &Digest,
        made: Result<(String, u64), Error>,
    ) -> Result<u64, Error> {
        match made {
            Ok((object, size)) => {
                self.inner.hashers.forget(&upload.id);
                let link = object_link(&upload.repository, digest, object, size);
                self.link_object(objects, Link { upload: Some(upload.id), ..link }).await
            }
            Err(error) => {
                if matches!(error, Error::DigestMismatch { .. }) {
                    self.end_shared(objects, upload.id).await?;
                }
                Err(error)
            }
        }
    }

    /// Adds a new object to its repository, or removes it if it is not needed. Returns its size.
    async fn link_object(&self, objects: &Objects, link: Link) -> Result<u64, Error> {
        let size = link.size;
        let object = link.location.clone();
        let mut applied = self.inner.catalog.apply(Change::LinkBlob(link.clone())).await;
        if applied.as_ref().is_ok_and(|applied| applied.is_known)
            && size > 0
            && self.is_gone(link.digest).await.unwrap_or(false)
        {
            self.mark_missing(link.digest).await;
            applied = self.inner.catalog.apply(Change::LinkBlob(Link { upload: None, ..link })).await;
        }
        // After a failed commit it is unknown whether the object is in use; garbage collection decides later.
        let is_needless = match &applied {
            Ok(applied) => applied.is_known,
            Err(error) => matches!(error, Error::UploadUnknown | Error::QuotaExceeded { .. }),
        };
        if is_needless {
            self.remove_objects(objects, object.into_iter().collect()).await;
        }
        applied?;
        metrics::counter!("gossamer_registry_blobs_pushed_bytes_total").increment(size);
        Ok(size)
    }

    /// Ends an upload and removes its parts.
    pub(super) async fn end_shared(&self, objects: &Objects, id: UploadId) -> Result<(), Error> {
        self.inner.hashers.forget(&id);
        let parts = self.query(move |catalog| catalog.upload_parts(&id)).await?;
        self.inner.catalog.apply(Change::EndUpload { id }).await?;
        self.remove_objects(objects, parts.into_iter().map(|part| part.object).collect()).await;
        Ok(())
    }

    /// Removes unneeded objects. If that fails, garbage collection does it.
    pub(crate) async fn remove_objects(&self, objects: &Objects, locations: Vec<String>) {
        if let Err(error) = objects.remove(locations).await {
            warn!(%error, "Cannot remove unneeded objects; the next collection will");
        }
    }
}

/// Writes a body to an object at the place for its digest, and completes the object only if the digest matches. Returns
/// the object and its size.
async fn make_object<S, E>(
    objects: &Objects,
    digest: &Digest,
    chunk: Chunk<S>,
    room: Room,
) -> Result<(String, u64), Error>
where
    S: Stream<Item = Result<Bytes, E>>,
    E: Into<Cause>,
{
    fill_object(objects.sink(Objects::location(digest, &UploadId::random()?)), digest, chunk, room).await
}

/// Completes the object of `sink` only if the content has this digest.
pub(crate) async fn fill_object<S, E>(
    mut sink: ObjectSink,
    digest: &Digest,
    chunk: Chunk<S>,
    room: Room,
) -> Result<(String, u64), Error>
where
    S: Stream<Item = Result<Bytes, E>>,
    E: Into<Cause>,
{
    let mut hasher = Some(Hasher::new(digest.algorithm()));
    let taken = match sink.take(chunk.body, room, &mut hasher).await {
        Ok(()) => sink.check_end(0, chunk.span.as_ref()).and_then(|()| check(digest, hasher)),
        Err(error) => Err(error),
    };
    made(sink, taken).await
}

async fn made(sink: ObjectSink, taken: Result<(), Error>) -> Result<(String, u64), Error> {
    match taken {
        Ok(()) => {
            let size = sink.length();
            Ok((sink.finish().await?, size))
        }
        Err(error) => {
            sink.abort().await;
            Err(error)
        }
    }
}

/// The link for a blob that was just written to `object`, outside of any upload.
fn object_link(repository: &RepositoryName, digest: &Digest, object: String, size: u64) -> Link {
    let at = OffsetDateTime::now_utc();
    Link { repository: repository.clone(), digest: *digest, size, upload: None, location: Some(object), at }
}

fn check(expected: &Digest, hasher: Option<Hasher>) -> Result<(), Error> {
    match hasher.map(Hasher::finish) {
        Some(actual) if actual != *expected => Err(mismatch(expected, actual)),
        Some(_) | None => Ok(()),
    }
}

fn mismatch(expected: &Digest, actual: Digest) -> Error {
    Error::DigestMismatch { expected: Box::new(*expected), actual: Box::new(actual) }
}

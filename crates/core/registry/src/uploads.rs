//! Upload sessions: start them, continue at the exact offset even after a restart, and finish or cancel them.

use std::ops::Range;

use bytes::Bytes;
use futures::Stream;
use gossamer_oci::{Algorithm, Digest, RepositoryName};
use time::OffsetDateTime;
use tracing::warn;

use crate::audit::Requester;
use crate::blobs::sink::{Refusal, Room, Sink};
use crate::catalog::{Change, UploadRow};
use crate::failpoint::failpoint;
use crate::files::is_counted;
use crate::model::{Upload, UploadId};
use crate::quota::Content;
use crate::registry::sessions::Session;
use crate::{Cause, Error, Registry, blocking};

pub(crate) mod shared;

use shared::Chunk;

// === impl Registry ===

impl Registry {
    /// Starts an upload. `algorithm` is the expected algorithm of its digest; with a different one, the content has to
    /// be read again at the end. The upload survives the end of the process, and a power cut once it has bytes.
    ///
    /// # Errors
    /// [`Error::TooManyUploads`].
    pub async fn start_upload(
        &self,
        repository: &RepositoryName,
        principal: &str,
        algorithm: Algorithm,
    ) -> Result<Upload, Error> {
        self.admit(0)?;
        let limits = &self.inner.limits;
        if self.inner.objects.is_some() {
            return self.start_shared(repository, principal, algorithm).await;
        }
        if self.inner.sessions.is_full(principal, limits) {
            self.expire_uploads().await?;
        }
        let upload = Upload {
            id: UploadId::random()?,
            repository: repository.clone(),
            principal: principal.to_owned(),
        };
        let touched = OffsetDateTime::now_utc();
        let row = UploadRow { upload: upload.clone(), algorithm, size: 0, touched };
        self.inner.sessions.begin(&row, limits)?;
        if let Err(error) = self.inner.catalog.apply(Change::StartUpload(row)).await {
            self.inner.sessions.remove(&upload.id);
            return Err(error);
        }
        Ok(upload)
    }

    /// Fails if a quota has no room for a single byte. A client that streams a blob reads no answer until it has sent all.
    ///
    /// # Errors
    /// [`Error::QuotaExceeded`].
    pub async fn require_room(&self, repository: &RepositoryName) -> Result<(), Error> {
        self.room((repository, None), 0, Some(&(0..1))).await.map(drop)
    }

    /// Appends `body` completely or not at all. `span` is the position that the client states (`Content-Range`, end
    /// exclusive); without it, the bytes are appended at the end. Returns the new length, which is durable.
    ///
    /// # Errors
    /// [`Error::UploadUnknown`], [`Error::UploadBusy`], [`Error::RangeInvalid`], [`Error::TooLarge`],
    /// [`Error::Body`].
    pub async fn append<S, E>(&self, upload: &Upload, span: Option<Range<u64>>, body: S) -> Result<u64, Error>
    where
        S: Stream<Item = Result<Bytes, E>> + Send,
        E: Into<Cause>,
    {
        if let Some(objects) = &self.inner.objects {
            return self.append_object(objects, upload, Chunk { span, body }).await;
        }
        let session = self.inner.sessions.find(upload)?;
        let (mut sink, tail) = self.receive(&session, None, span.as_ref(), body).await?;
        let sink = blocking::run(move || {
            sink.absorb(&tail)?;
            sink.check_end(span)?;
            sink.sync(sink.start() == 0)?;
            Ok(sink)
        })
        .await?;
        let (id, size, at) = (upload.id, sink.length(), OffsetDateTime::now_utc());
        failpoint("upload.advance")?;
        self.inner.catalog.apply(Change::AdvanceUpload { id, size, at }).await?;
        session.advance(sink.keep(), at);
        Ok(size)
    }

    /// Appends `body` like [`Registry::append`], checks the digest, and makes the blob visible. Returns its size.
    ///
    /// # Errors
    /// Those of [`Registry::append`], and [`Error::DigestMismatch`], after which the upload no longer exists.
    pub async fn finish<S, E>(
        &self,
        upload: &Upload,
        digest: &Digest,
        span: Option<Range<u64>>,
        body: S,
    ) -> Result<u64, Error>
    where
        S: Stream<Item = Result<Bytes, E>> + Send,
        E: Into<Cause>,
    {
        if let Some(objects) = &self.inner.objects {
            return self.finish_object(objects, upload, digest, Chunk { span, body }).await;
        }
        let session = self.inner.sessions.find(upload)?;
        let (sink, tail) = self.receive(&session, Some(digest), span.as_ref(), body).await?;
        let _published = self.inner.guards.publish(*digest).await;
        match self.publish(sink, tail, *digest, span).await {
            Ok(sink) => {
                // The file no longer belongs to an upload. If linking fails, the upload is lost as well.
                self.inner.sessions.remove(&upload.id);
                self.link(&upload.repository, digest, sink.length(), Some(upload.id)).await
            }
            Err(error) => {
                if matches!(error, Error::DigestMismatch { .. }) {
                    self.end(upload.id).await?;
                }
                Err(error)
            }
        }
    }

    /// Whether [`Registry::upload_digest`] works: uploads into a bucket have no hash until they are finished.
    pub fn hashes_uploads(&self) -> bool {
        self.inner.objects.is_none()
    }

    /// The SHA-256 of what the upload has so far, so that its sender need not hash it too.
    ///
    /// # Errors
    /// [`Error::UploadUnknown`], [`Error::UploadBusy`].
    pub async fn upload_digest(&self, upload: &Upload) -> Result<Digest, Error> {
        let held = self.inner.sessions.find(upload)?.hold().await?;
        let mut sink = Sink::new(self.inner.files.upload(&upload.id), held);
        blocking::run(move || sink.digest(Algorithm::Sha256)).await
    }

    /// The number of bytes that the upload has.
    ///
    /// # Errors
    /// [`Error::UploadUnknown`].
    pub async fn upload_status(&self, upload: &Upload) -> Result<u64, Error> {
        if self.inner.objects.is_some() {
            return Ok(self.shared_upload(upload).await?.size);
        }
        Ok(self.inner.sessions.find(upload)?.length())
    }

    /// Cancels the upload.
    ///
    /// # Errors
    /// [`Error::UploadUnknown`], [`Error::UploadBusy`].
    pub async fn cancel(&self, upload: &Upload) -> Result<(), Error> {
        if let Some(objects) = &self.inner.objects {
            self.shared_upload(upload).await?;
            return self.end_shared(objects, upload.id).await;
        }
        let session = self.inner.sessions.find(upload)?;
        let _held = session.hold().await?;
        self.end(upload.id).await
    }

    /// Ends uploads without activity for longer than the configured time. Returns their number. The registry does this
    /// when it opens and when there are too many uploads; a server may also do it every hour. On a disk
    /// that is nearly full, the limit is the grace period of collection.
    pub async fn expire_uploads(&self) -> Result<usize, Error> {
        let oldest = OffsetDateTime::now_utc() - self.inner.limits.upload_idle();
        if let Some(objects) = &self.inner.objects {
            return self.expire_shared(objects, oldest).await;
        }
        let paused = OffsetDateTime::now_utc().saturating_sub(self.inner.collection.grace());
        let oldest = if self.inner.files.reserve().is_short() { oldest.max(paused) } else { oldest };
        let expired = self.inner.sessions.idle_since(oldest);
        for id in &expired {
            self.end(*id).await?;
        }
        Ok(expired.len())
    }

    /// Receives the body at the session's current offset, if the span starts there.
    async fn receive<S, E>(
        &self,
        session: &Session,
        digest: Option<&Digest>,
        span: Option<&Range<u64>>,
        body: S,
    ) -> Result<(Sink, Vec<Bytes>), Error>
    where
        S: Stream<Item = Result<Bytes, E>> + Send,
        E: Into<Cause>,
    {
        let held = session.hold().await?;
        self.inner.sessions.find(session.upload())?; // the previous request may have ended it
        let room = self.room((&session.upload().repository, digest), held.length, span).await?;
        let path = self.inner.files.upload(&session.upload().id);
        Sink::new(path, held).take(body, room, Some(self)).await
    }

    /// How many bytes may be received, if the span starts at `offset`. A blob that a quota counts already
    /// needs no room in it.
    pub(crate) async fn room(
        &self,
        (repository, digest): (&RepositoryName, Option<&Digest>),
        offset: u64,
        span: Option<&Range<u64>>,
    ) -> Result<Room, Error> {
        self.admit(0)?;
        let limit = self.inner.limits.blob_bytes_max;
        let mut free = Room { bytes: limit.saturating_sub(offset), refusal: Refusal::TooLarge { limit } };
        let has_quotas = Requester::current().is_none_or(|requester| !requester.adds_no_content);
        for limited in self.inner.quotas.of(repository).into_iter().filter(|_| has_quotas) {
            let quota = limited.quota.clone();
            let Some(limit) = quota.bytes else { continue };
            if let Some(digest) = digest.copied() {
                let (limited, repository) = (limited.clone(), repository.clone());
                let blob = Content::Blob(digest);
                if self.query(move |catalog| is_counted(catalog, (&limited, &repository), blob)).await? {
                    continue;
                }
            }
            let used = self.query(move |catalog| catalog.limited_usage(&limited)).await?;
            let mut left = limit.saturating_sub(used.bytes);
            // The content may be that of a lost blob, which is part of what is used. If not, the catalog refuses it.
            if left < used.bytes && span.is_none_or(|span| span.end > left) {
                let repository = repository.clone();
                left = left.max(self.query(move |catalog| catalog.largest_lost(&repository)).await?);
            }
            let bytes = left.saturating_sub(offset);
            if bytes < free.bytes {
                free = Room { bytes, refusal: Refusal::Quota { quota, limit } };
            }
        }
        match span {
            None => Ok(free),
            Some(span) if span.start != offset || span.is_empty() => Err(Error::RangeInvalid { offset }),
            Some(span) if span.end - span.start > free.bytes => Err(free.exceeded()),
            Some(span) => Ok(Room { bytes: span.end - span.start, refusal: Refusal::Range { offset } }),
        }
    }

    pub(crate) async fn end(&self, id: UploadId) -> Result<(), Error> {
        self.inner.sessions.remove(&id);
        self.discard(id).await;
        self.inner.catalog.apply(Change::EndUpload { id }).await.map(drop)
    }

    /// Removes the file of an upload. If that fails, it is removed the next time the registry opens.
    pub(crate) async fn discard(&self, id: UploadId) {
        let files = self.inner.files.clone();
        if let Err(error) = blocking::run(move || Ok(files.discard(&id)?)).await {
            warn!(upload = %id, %error, "Cannot remove the file of an upload");
        }
    }
}

#[cfg(test)]
mod tests;

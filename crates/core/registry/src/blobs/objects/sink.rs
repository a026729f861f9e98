//! Receives content into an object: with one request if it is small, in parts if it is large.

use std::ops::Range;
use std::pin::pin;
use std::time::Duration;

use bytes::Bytes;
use futures::{Stream, StreamExt};
use gossamer_oci::Hasher;
use object_store::{MultipartUpload, ObjectStoreExt, PutPayload};
use tokio::sync::OwnedSemaphorePermit;
use tokio::task::{JoinSet, yield_now};
use tokio::time::timeout;

use super::failure::{TimedOut, generic, is_away};
use super::{Objects, failed};
use crate::blobs::sink::Room;
use crate::{Cause, Error};

/// The size of every part but the last; some stores require equal sizes. S3 accepts at most 10 000 parts: 156 GiB.
const PART_BYTES: usize = 16 << 20;

/// Bytes that an upload may keep in memory without a buffer, so that small uploads never wait for large ones.
const SMALL_BYTES: usize = 256 << 10;

/// Bytes hashed before yielding to other tasks: about half a millisecond.
const HASH_BYTES: usize = 512 << 10;

/// How long the answer to a failed upload waits for its parts to be discarded.
const ABORT_MAX: Duration = Duration::from_secs(3);

/// Writes one object. If it is dropped before it is finished, its content is lost; the bucket's own rules have to clean
/// up an abandoned multipart upload.
pub(crate) struct ObjectSink {
    objects: Objects,
    location: String,
    waiting: Vec<Bytes>,
    waiting_bytes: usize,
    /// Held once more than [`SMALL_BYTES`] are waiting.
    buffer: Option<OwnedSemaphorePermit>,
    parts: Option<Box<dyn MultipartUpload>>,
    /// The part being sent while the next is collected.
    sending: JoinSet<object_store::Result<()>>,
    length: u64,
}

// === impl ObjectSink ===

impl ObjectSink {
    pub(super) fn new(objects: Objects, location: String) -> Self {
        let (waiting, sending) = (Vec::new(), JoinSet::new());
        Self { objects, location, waiting, waiting_bytes: 0, buffer: None, parts: None, sending, length: 0 }
    }

    /// Receives a body of at most `room` bytes, and hashes it at the same time.
    pub(crate) async fn take<S, E>(
        &mut self,
        body: S,
        room: Room,
        hasher: &mut Option<Hasher>,
    ) -> Result<(), Error>
    where
        S: Stream<Item = Result<Bytes, E>>,
        E: Into<Cause>,
    {
        let (mut body, mut taken, mut hashed) = (pin!(body), 0_u64, 0_usize);
        while let Some(chunk) = body.next().await {
            let chunk = chunk.map_err(|error| Error::Body(error.into()))?;
            taken = taken.saturating_add(chunk.len() as u64);
            if taken > room.bytes {
                return Err(room.exceeded());
            }
            if let Some(hasher) = hasher {
                hasher.update(&chunk);
                hashed += chunk.len();
                if hashed >= HASH_BYTES {
                    hashed = 0;
                    yield_now().await;
                }
            }
            self.push(chunk).await?;
        }
        Ok(())
    }

    /// Adds bytes, and sends a part once there are enough.
    pub(crate) async fn push(&mut self, mut chunk: Bytes) -> Result<(), Error> {
        self.length += chunk.len() as u64;
        if self.buffer.is_none() && self.waiting_bytes + chunk.len() > SMALL_BYTES {
            self.buffer = Some(self.objects.buffer().await?);
        }
        while self.waiting_bytes + chunk.len() >= PART_BYTES {
            let piece = chunk.split_to(PART_BYTES - self.waiting_bytes);
            self.waiting.push(piece);
            self.waiting_bytes = 0;
            let part = std::mem::take(&mut self.waiting);
            self.send(part.into_iter().collect()).await?;
        }
        if !chunk.is_empty() {
            self.waiting_bytes += chunk.len();
            self.waiting.push(chunk);
        }
        Ok(())
    }

    async fn send(&mut self, part: PutPayload) -> Result<(), Error> {
        self.sent().await?;
        let parts = match &mut self.parts {
            Some(parts) => parts,
            None => {
                let path = self.objects.path(&self.location);
                let parts = self.objects.store().put_multipart(&path).await.map_err(failed)?;
                self.parts.insert(parts)
            }
        };
        let part = parts.put_part(part);
        let Some(spare) = self.objects.spare_buffer() else { return part.await.map_err(failed) };
        // Started here, so that it is sent while more of the body arrives.
        self.sending.spawn(async move {
            let sent = part.await;
            drop(spare);
            sent
        });
        Ok(())
    }

    /// Waits for the part being sent.
    async fn sent(&mut self) -> Result<(), Error> {
        while let Some(sent) = self.sending.join_next().await {
            sent.map_err(|_| Error::Closed)?.map_err(failed)?;
        }
        Ok(())
    }

    /// Bytes received.
    pub(crate) fn length(&self) -> u64 {
        self.length
    }

    /// Whether the received content, which started at `start`, ends where the client stated.
    pub(crate) fn check_end(&self, start: u64, span: Option<&Range<u64>>) -> Result<(), Error> {
        match span {
            Some(span) if span.end != start + self.length => Err(Error::RangeInvalid { offset: start }),
            Some(_) | None => Ok(()),
        }
    }

    /// Creates the object: durable and complete once this returns.
    pub(crate) async fn finish(mut self) -> Result<String, Error> {
        if let Err(error) = self.complete().await {
            self.abort().await;
            return Err(error);
        }
        Ok(self.location)
    }

    async fn complete(&mut self) -> Result<(), Error> {
        self.sent().await?;
        let rest: PutPayload = std::mem::take(&mut self.waiting).into_iter().collect();
        let Some(parts) = &mut self.parts else {
            // The name is unique to this attempt, so no conditional write is needed, which not every store has.
            let path = self.objects.path(&self.location);
            return self.objects.store().put(&path, rest).await.map(drop).map_err(failed);
        };
        if rest.content_length() > 0 {
            parts.put_part(rest).await.map_err(failed)?;
        }
        match parts.complete().await {
            Ok(_) => Ok(()),
            Err(error) if is_away(&error) => Err(failed(error)),
            // If a response was lost, the repeated request finds no upload although the object is complete.
            Err(error) => {
                self.objects.check_size(&self.location, self.length).await.map_err(|_| failed(error))
            }
        }
    }

    /// Discards what was sent.
    pub(crate) async fn abort(mut self) {
        self.sending.shutdown().await;
        if let Some(mut parts) = self.parts.take()
            && let Err(error) =
                timeout(ABORT_MAX, parts.abort()).await.unwrap_or_else(|_| Err(generic(TimedOut(ABORT_MAX))))
        {
            tracing::warn!(object = self.location, %error, "Cannot abort a multipart upload; the bucket's rules have to remove it");
        }
    }
}

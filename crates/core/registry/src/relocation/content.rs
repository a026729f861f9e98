//! Copies blobs: hashed when read, and again at the target.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use futures::{StreamExt, TryStreamExt};
use gossamer_oci::{Digest, Hasher};
use tokio::sync::Mutex;

use super::{BOTH, Outcome, Progress, ProgressCallback, Purpose, Relocation, at, source, step, target};
use crate::blobs::Blob;
use crate::blobs::objects::Objects;
use crate::blobs::sink::{self, Refusal, Room, Sink};
use crate::catalog::{StoredBlob, rows};
use crate::model::UploadId;
use crate::store::{Store, hash, hash_object};
use crate::uploads::shared::{Chunk, fill_object};
use crate::{Error, blocking};

/// Blobs copied concurrently: enough to hide the latency of a bucket. Each takes about 32 MiB.
pub(crate) const AT_ONCE: usize = 4;

// === impl Store ===

impl Store {
    /// Copies a blob of `from` to this store, durably, and verifies it. Returns the object that holds it, if this store
    /// has objects; `None` if the blob is damaged at the source.
    pub(crate) async fn take(
        &self,
        from: &Self,
        (digest, stored): (Digest, StoredBlob),
        moved: &ByteProgress,
    ) -> Result<Option<StoredBlob>, Error> {
        let size = stored.size;
        let taken = async {
            let blob =
                Blob::of((&from.files, from.objects.as_ref()), &digest, from.locate(&digest, &stored))?;
            let content = blob.read(0..size).await?;
            let content = content.inspect_ok(|piece| moved.add(piece.len() as u64));
            let room = Room { bytes: size, refusal: Refusal::TooLarge { limit: size } };
            let Some(objects) = &self.objects else {
                let path = self.files.upload(&UploadId::random()?);
                let progress = sink::Progress { length: 0, hasher: Some(Hasher::new(digest.algorithm())) };
                let progress = Arc::new(Mutex::new(progress)).lock_owned().await;
                let (mut sink, tail) = Sink::new(path, progress).take(content, room, None).await?;
                let files = self.files.clone();
                return blocking::run(move || {
                    sink.absorb(&tail)?;
                    sink.publish(&files, &digest)?;
                    Ok((None, hash(&files, &digest)?))
                })
                .await;
            };
            let attempt = UploadId::random()?;
            let location =
                self.fixed_location(&digest).unwrap_or_else(|| Objects::location(&digest, &attempt));
            let chunk = Chunk { span: None, body: content };
            let (object, _) = fill_object(objects.sink(location), &digest, chunk, room).await?;
            let actual = hash_object(objects, &object, &digest).await?;
            if actual != Some(digest) {
                // The next backup would trust it by its size.
                objects.remove(vec![object.clone()]).await?;
            }
            Ok((Some(object), actual))
        };
        match taken.await {
            Ok((object, Some(actual))) if actual == digest => {
                Ok(Some(StoredBlob { size, location: object.map(Into::into) }))
            }
            Ok(_) => Err(Error::Io(std::io::Error::other(format!("{digest} was written but is missing")))),
            Err(Error::Damaged(_) | Error::DigestMismatch { .. }) => Ok(None),
            Err(error) => Err(error),
        }
    }
}

/// Counts the bytes copied, and reports them.
pub(crate) struct ByteProgress {
    stage: &'static str,
    bytes: AtomicU64,
    total: u64,
    on_progress: ProgressCallback,
}

// === impl ByteProgress ===

impl ByteProgress {
    pub(crate) fn new(stage: &'static str, total: u64, on_progress: &ProgressCallback) -> Self {
        Self { stage, bytes: AtomicU64::new(0), total, on_progress: Arc::clone(on_progress) }
    }

    pub(crate) fn add(&self, bytes: u64) {
        let done = self.bytes.fetch_add(bytes, Ordering::Relaxed) + bytes;
        (self.on_progress)(Progress { stage: self.stage, done, total: self.total.max(done) });
    }
}

// === impl Relocation ===

impl Relocation {
    /// Copies blobs that are missing from the target. Returns their number.
    pub(super) fn copy_blobs(&mut self) -> Outcome<usize> {
        let total = rows::blob_bytes(&*self.from.database).map_err(source)?;
        let there = rows::blob_bytes(&*self.to.database).map_err(target)?;
        let (bytes, on_progress) = (AtomicU64::new(there), Arc::clone(&self.on_progress));
        let moved = ByteProgress { stage: "blobs", bytes, total: total.max(there), on_progress };
        self.done.damaged.clear();
        let (mut after, mut copied) = (String::new(), 0);
        loop {
            let mut page = rows::blobs(&*self.from.database, &after).map_err(source)?;
            let Some((last, _)) = page.last() else { break };
            let from = std::mem::replace(&mut after, last.to_string());
            let known = rows::whole_blobs(&*self.to.database, &from, &after).map_err(target)?;
            page.retain(|(digest, _)| !known.contains(digest));
            if !page.is_empty() {
                copied += self.copy_page(page, &moved)?;
            }
        }
        self.done.bytes += moved.bytes.into_inner() - there;
        Ok(copied)
    }

    fn copy_page(&mut self, page: Vec<(Digest, StoredBlob)>, moved: &ByteProgress) -> Outcome<usize> {
        let (from, to) = (&self.from.store, &self.to.store);
        // Not in a move, where the cores of the source still collect their objects.
        let reuses = matches!(self.purpose, Purpose::Restore { .. });
        let arrivals = page.into_iter().map(|(digest, stored)| async move {
            let size = stored.size;
            if reuses && to.is_whole(digest, &stored).await? {
                moved.add(size);
                let location = stored.location.filter(|_| to.objects.is_some());
                return Ok((digest, size, Some(StoredBlob { size, location })));
            }
            Ok::<_, Error>((digest, size, to.take(from, (digest, stored), moved).await?))
        });
        let arrivals = futures::stream::iter(arrivals).buffer_unordered(AT_ONCE).try_collect::<Vec<_>>();
        let arrivals = self.runtime.block_on(arrivals).map_err(|error| at(BOTH, error))?;
        let damaged = arrivals.iter().filter(|(.., stored)| stored.is_none()).map(|(digest, ..)| *digest);
        let before = self.done.damaged.len();
        self.done.damaged.extend(damaged);
        let copied = arrivals.len() - (self.done.damaged.len() - before);
        self.done.blobs += copied as u64;
        let to = &*self.to.database;
        to.transaction(|| rows::put_blobs(to, &arrivals)).map_err(target)?;
        step("move.blobs")?;
        Ok(copied)
    }
}

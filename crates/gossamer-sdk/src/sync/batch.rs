//! Stores many files with few requests.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use axum::body::Body;
use bytes::Bytes;
use futures::future::{BoxFuture, try_join_all};
use time::OffsetDateTime;

use super::pack;
use crate::client::Buffered;
use crate::{ClientError, Digest, Image, PluginError, Precondition, RegistryClient, RepositoryName, Tag};

/// What may wait to be sent. Concurrent callers add one each, and all must fit into one commit.
const FILES_MAX: usize = 900;
const BYTES_MAX: usize = 4 << 20;

/// Garbage collection spares a blob without a manifest only for its grace period.
const FLUSH_EVERY: Duration = Duration::from_secs(1);

/// Files on their way into one repository. Concurrent downloads share it, and a call that is dropped loses nothing of the
/// others. Any call may return the error of a commit.
#[derive(Debug)]
pub struct Batch {
    registry: RegistryClient,
    repository: RepositoryName,
    waiting: Mutex<Waiting>,
    /// Emptied only once it is stored.
    sending: tokio::sync::Mutex<Sending>,
}

#[derive(Debug, Default)]
struct Waiting {
    blobs: Vec<Bytes>,
    bytes: usize,
    /// Each with whether it may go into a pack.
    images: BTreeMap<Tag, (Image, bool)>,
}

#[derive(Debug, Default)]
struct Sending {
    blobs: Vec<Bytes>,
    images: Vec<(Tag, Image)>,
    packed: Vec<(Tag, Image)>,
}

impl Batch {
    pub fn new(registry: &RegistryClient, repository: &RepositoryName) -> Self {
        Self {
            registry: registry.clone(),
            repository: repository.clone(),
            waiting: Mutex::default(),
            sending: tokio::sync::Mutex::default(),
        }
    }

    /// Runs `work`, and flushes every second and at its end: also if it fails, so that the next sync continues from there.
    pub async fn during<T>(
        &self,
        work: impl Future<Output = Result<T, PluginError>>,
    ) -> Result<T, PluginError> {
        let outcome = tokio::select! {
            outcome = work => outcome,
            error = self.keep_flushing() => return Err(error.into()),
        };
        let flushed = self.flush().await;
        let value = outcome?;
        Ok(flushed.map(|()| value)?)
    }

    /// Like [`RegistryClient::push_stream`], but small content is stored only with the next flush.
    pub async fn blob(&self, content: Body) -> Result<(Digest, u64), ClientError> {
        let whole = match Buffered::read(content).await? {
            Buffered::Small(whole) => whole,
            Buffered::Large(content) => return self.registry.push_blob(&self.repository, content).await,
        };
        let blob = (Digest::sha256(&whole), whole.len() as u64);
        self.make_room().await?;
        let mut waiting = self.waiting();
        waiting.bytes += whole.len();
        waiting.blobs.push(whole);
        Ok(blob)
    }

    /// Points the tag at the image with the next flush, whatever it points at then.
    pub async fn put(&self, tag: Tag, image: Image) -> Result<(), ClientError> {
        self.add(tag, image, false).await
    }

    /// Only a `Staging` can read packs.
    pub(super) async fn add(&self, tag: Tag, image: Image, may_pack: bool) -> Result<(), ClientError> {
        self.waiting().images.insert(tag, (image, may_pack));
        self.make_room().await
    }

    /// `Ok` means that all earlier blobs and puts are durable.
    pub async fn flush(&self) -> Result<(), ClientError> {
        self.flush_if(|_| true).await
    }

    async fn keep_flushing(&self) -> ClientError {
        loop {
            tokio::time::sleep(FLUSH_EVERY).await;
            if let Err(error) = self.flush().await {
                return error;
            }
        }
    }

    async fn make_room(&self) -> Result<(), ClientError> {
        let is_full = self.waiting().is_full();
        if is_full { self.flush_if(Waiting::is_full).await } else { Ok(()) }
    }

    fn flush_if(&self, is_due: fn(&Waiting) -> bool) -> BoxFuture<'_, Result<(), ClientError>> {
        Box::pin(async move {
            let mut sending = self.sending.lock().await;
            self.send(&mut sending).await?; // what a call has left that failed or was dropped
            if is_due(&self.waiting()) {
                let Waiting { blobs, images, bytes: _ } = std::mem::take(&mut *self.waiting());
                sending.blobs = blobs;
                for (tag, (image, may_pack)) in images {
                    let list = if may_pack { &mut sending.packed } else { &mut sending.images };
                    list.push((tag, image));
                }
            }
            self.send(&mut sending).await
        })
    }

    async fn send(&self, sending: &mut Sending) -> Result<(), ClientError> {
        self.registry.put_blobs(&self.repository, &sending.blobs).await?;
        sending.blobs.clear();
        try_join_all(sending.packed.chunks(pack::FILES_MAX).map(|images| self.send_pack(images))).await?;
        sending.packed.clear();
        self.registry.put_images(&self.repository, &sending.images).await?;
        sending.images.clear();
        Ok(())
    }

    async fn send_pack(&self, images: &[(Tag, Image)]) -> Result<(), ClientError> {
        if let Some((tag, pack)) = pack::pack(images, OffsetDateTime::now_utc().unix_timestamp_nanos()) {
            match self.registry.put_image(&self.repository, &tag, &pack, Precondition::Anything).await {
                // A policy or a limit may allow the files themselves, or will say which one it refuses.
                Err(ClientError::Refused { .. }) => {}
                put => return put.map(drop),
            }
        }
        self.registry.put_images(&self.repository, images).await
    }

    fn waiting(&self) -> MutexGuard<'_, Waiting> {
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Waiting {
    fn is_full(&self) -> bool {
        self.blobs.len().max(self.images.len()) >= FILES_MAX || self.bytes >= BYTES_MAX
    }
}

//! Stores many small blobs with two syncs of the filesystem, instead of two for each.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Write as _};

use bytes::Bytes;
use futures::future::{BoxFuture, join_all};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use gossamer_oci::{Digest, RepositoryName};

use super::files::{Files, open_write};
use crate::model::UploadId;
use crate::reserve::check_write;
use crate::{Cause, Error, Registry, blocking};

/// A sync of the filesystem also waits for what others have written, which a few blobs are not worth.
const TOGETHER_MIN: usize = 16;

/// Blobs that are stored concurrently where each is stored by itself.
const SINGLY_AT_ONCE: usize = 32;

/// What a small file may take on a disk besides its content.
const BLOCK_BYTES: u64 = 4096;

type Blobs = BTreeMap<Digest, Bytes>;

impl Registry {
    /// Like [`Registry::put_blob`] for each, by its SHA-256. After an error, some of them may be stored.
    pub fn put_blobs<'a>(
        &'a self,
        repository: &'a RepositoryName,
        principal: &'a str,
        contents: Vec<Bytes>,
    ) -> BoxFuture<'a, Result<(), Error>> {
        Box::pin(async move {
            let bytes: u64 = contents.iter().map(|content| content.len() as u64).sum();
            let files = self.inner.files.clone();
            let (blobs, can_sync) = blocking::run(move || {
                let blobs: Blobs =
                    contents.into_iter().map(|content| (Digest::sha256(&content), content)).collect();
                Ok((blobs, can_sync_filesystem(&files)))
            })
            .await?;
            // Near a limit, it depends on each blob whether it counts.
            if can_sync
                && self.inner.objects.is_none()
                && blobs.len() >= TOGETHER_MIN
                && self.room((repository, None), 0, Some(&(0..bytes))).await.is_ok()
            {
                let _counted = self.count_upload(principal).await?;
                return self.put_together(repository, blobs).await;
            }
            let puts = blobs.into_iter().map(|(digest, content)| async move {
                let body = stream::iter([Ok::<_, Cause>(content)]).boxed();
                self.put_blob(repository, principal, &digest, body).await.map(drop)
            });
            // Each counts as an upload, and the caller may have others.
            let limits = &self.inner.limits;
            let at_once =
                (limits.uploads_max.min(limits.uploads_per_principal_max) / 8).clamp(1, SINGLY_AT_ONCE);
            stream::iter(puts).buffer_unordered(at_once).boxed().try_collect().await
        })
    }

    async fn put_together(&self, repository: &RepositoryName, blobs: Blobs) -> Result<(), Error> {
        let mut guards = Vec::new();
        let mut uploads = Vec::new();
        for (digest, content) in &blobs {
            guards.push((self.inner.guards.publish(*digest).await, content.len() as u64));
            uploads.push(UploadId::random()?);
        }
        let files = self.inner.files.clone();
        // The thread owns the guards, since it goes on if the request is dropped.
        let guards = blocking::run(move || {
            let published = publish(&files, &uploads, &blobs);
            if published.is_err() {
                uploads.iter().for_each(|id| drop(files.discard(id)));
            }
            published.map(|()| guards)
        })
        .await?;
        // The catalog commits concurrent changes together.
        let links = guards.into_iter().map(|(guard, size)| async move {
            let linked = self.link(repository, &guard.digest, size, None).await;
            drop(guard);
            linked.map(drop)
        });
        join_all(links).await.into_iter().collect()
    }
}

/// Blocks. The content is durable before it gets its name, under which it may replace a blob that is in use.
fn publish(files: &Files, uploads: &[UploadId], blobs: &Blobs) -> Result<(), Error> {
    // A sync reports the errors since its descriptor was opened.
    let folder = File::open(files.uploads())?;
    check_write(&folder, blobs.values().map(|content| content.len() as u64 + BLOCK_BYTES).sum())?;
    for (id, content) in uploads.iter().zip(blobs.values()) {
        open_write(&files.upload(id), true)?.write_all(content)?;
    }
    sync_filesystem(&folder)?;
    for (id, digest) in uploads.iter().zip(blobs.keys()) {
        files.rename(&files.upload(id), digest)?;
    }
    Ok(sync_filesystem(&folder)?)
}

/// Whether that is as good as a sync of each file. Before Linux 5.8 it hides errors, and FUSE and the like may ignore it.
#[cfg(target_os = "linux")]
fn can_sync_filesystem(files: &Files) -> bool {
    const EXT4_XFS_BTRFS: [u32; 3] = [0xef53, 0x5846_5342, 0x9123_683e];
    let release = std::fs::read_to_string("/proc/sys/kernel/osrelease").unwrap_or_default();
    release.split('.').map_while(|number| number.parse::<u32>().ok()).ge([5, 8])
        && rustix::fs::statfs(files.uploads())
            .is_ok_and(|disk| EXT4_XFS_BTRFS.contains(&(disk.f_type as u32)))
}

#[cfg(target_os = "linux")]
fn sync_filesystem(folder: &File) -> io::Result<()> {
    rustix::fs::syncfs(folder)?;
    // ext4 without a journal writes some blocks after it has flushed the disk's cache.
    folder.sync_all()
}

#[cfg(not(target_os = "linux"))]
fn can_sync_filesystem(_: &Files) -> bool {
    false
}

#[cfg(not(target_os = "linux"))]
fn sync_filesystem(_: &File) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

//! Reads small blobs for policies, and keeps some in memory.
//!
//! Content is kept by its digest, and only if it has that digest, so all cores of a process can share it. Whether the
//! repository has the blob is asked each time.

use std::sync::{Arc, LazyLock};
use std::time::Duration;

use futures::TryStreamExt as _;
use gossamer_memo::Memo;
use gossamer_oci::{Digest, Hasher};
use gossamer_policy::{BlobReference, BlobText, EvalError};
use gossamer_registry::{Blob, Error, Registry};
use tokio::sync::Semaphore;

use super::unavailable;

const READ_MAX: Duration = Duration::from_secs(5);

/// Bounds the memory of reads, which a router makes before its client is authorised.
static READS: Semaphore = Semaphore::const_new(16);

static KEPT: LazyLock<Memo<Digest, Arc<str>, { 16 << 20 }>> = LazyLock::new(Memo::default);

pub(super) async fn read(registry: Registry, reference: BlobReference) -> BlobText {
    // The blocking questions of `Access` can be asked on any thread.
    tokio::runtime::Handle::try_current().map_err(|error| EvalError::Lookup(error.to_string()))?;
    let late = |_| EvalError::Lookup(format!("{reference} was not read within {} s", READ_MAX.as_secs()));
    tokio::time::timeout(READ_MAX, text(&registry, &reference)).await.map_err(late)?
}

async fn text(registry: &Registry, reference: &BlobReference) -> BlobText {
    let failed = |error| EvalError::from(unavailable(&error));
    let blob = match registry.blob(&reference.repository, &reference.digest).await {
        Ok(blob) => blob,
        Err(Error::BlobUnknown(_) | Error::NameUnknown(_)) => {
            // A rule that denies by a report must not admit because the report is lost, or a cache has not fetched it.
            let parents =
                registry.parents(&reference.repository, &reference.digest, 1).await.map_err(failed)?;
            let missing =
                || EvalError::Lookup(format!("{reference} belongs to a manifest, but is not stored"));
            return parents.is_empty().then_some(None).ok_or_else(missing);
        }
        Err(error) => return Err(failed(error)),
    };
    reference.check_size(blob.size())?;
    if let Some(text) = KEPT.get(&reference.digest) {
        return Ok(Some(text));
    }
    let _turn = READS.acquire().await;
    let text = reference.text(&content(&blob).await.map_err(failed)?)?;
    // Requests that have read a blob at the same time share one copy.
    let text = KEPT.get(&reference.digest).unwrap_or(text);
    KEPT.insert(reference.digest, Arc::clone(&text), text.len());
    Ok(Some(text))
}

async fn content(blob: &Blob) -> Result<Vec<u8>, Error> {
    let content = blob.read(0..blob.size()).await?.try_collect::<Vec<_>>().await?.concat();
    let mut hasher = Hasher::new(blob.digest().algorithm());
    hasher.update(&content);
    // A client checks what it downloads. A policy would decide by damaged content.
    if hasher.finish() == *blob.digest() { Ok(content) } else { Err(Error::Damaged(*blob.digest())) }
}

#[cfg(test)]
mod tests;

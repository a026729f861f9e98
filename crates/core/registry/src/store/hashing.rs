//! Computes the digest of what the store has for a blob.

use std::io::{self, Read};

use futures::StreamExt;
use gossamer_oci::{Digest, Hasher};

use crate::Error;
use crate::blobs::files::{Files, open_read};
use crate::blobs::objects::{Objects, failed};

/// Bytes read at once.
const READ_BYTES: usize = 256 << 10;

/// The digest of the file's content; `None` if there is no file.
pub(crate) fn hash(files: &Files, digest: &Digest) -> Result<Option<Digest>, Error> {
    let mut file = match open_read(&files.blob(digest)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        opened => opened?,
    };
    let mut hasher = Hasher::new(digest.algorithm());
    let mut buffer = vec![0; READ_BYTES];
    loop {
        let read = file.read(&mut buffer)?;
        let Some(content) = buffer.get(..read).filter(|content| !content.is_empty()) else { break };
        hasher.update(content);
    }
    Ok(Some(hasher.finish()))
}

/// Like [`hash`], for an object.
pub(crate) async fn hash_object(
    objects: &Objects,
    location: &str,
    digest: &Digest,
) -> Result<Option<Digest>, Error> {
    let mut content = match objects.read(location, None).await {
        Err(object_store::Error::NotFound { .. }) => return Ok(None),
        read => read.map_err(failed)?,
    };
    let mut hasher = Hasher::new(digest.algorithm());
    while let Some(piece) = content.next().await {
        hasher.update(&piece?);
        tokio::task::yield_now().await;
    }
    Ok(Some(hasher.finish()))
}

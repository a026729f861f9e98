//! Content on its way into the registry: in a file without a name, so that nothing is left of a refusal.

use std::collections::BTreeSet;
use std::fs;
use std::io::{self, Read, Seek as _, SeekFrom};
use std::os::unix::fs::FileExt as _;
use std::path::Path;
use std::sync::Arc;

use axum::body::Body;
use bytes::Bytes;
use futures::stream::{self, BoxStream, StreamExt as _};
use gossamer_sdk::{RegistryClient, RepositoryName};
use sha2::digest::DynDigest;
use tokio::io::AsyncWriteExt as _;

use super::functions::blocking;
use crate::{Content, Error, File, Result};

pub(super) const FILE_BYTES_MAX: u64 = 4 << 30;
const CHUNK_BYTES: usize = 256 << 10;

/// The file is at its beginning.
pub(super) async fn spool(
    directory: &Path,
    mut chunks: BoxStream<'_, Result<Bytes>>,
    bytes_max: u64,
) -> Result<fs::File> {
    let file = tokio::fs::File::from_std(tempfile::tempfile_in(directory)?);
    let mut file = tokio::io::BufWriter::with_capacity(CHUNK_BYTES, file);
    let mut left = bytes_max;
    while let Some(chunk) = chunks.next().await.transpose()? {
        left = left.checked_sub(chunk.len() as u64).ok_or_else(|| too_long(bytes_max))?;
        file.write_all(&chunk).await?;
    }
    file.flush().await?;
    let mut file = file.into_inner().into_std().await;
    file.rewind()?;
    Ok(file)
}

pub(super) fn too_long(bytes_max: u64) -> Error {
    Error::new(413, format!("the content has more than {bytes_max} bytes"))
}

/// Compares a file's size and checksums with its content, and adds the others. Blocks.
pub(super) fn measure(file: &mut File, mut body: &fs::File, algorithms: &[String]) -> Result<()> {
    let (length, mut content): (u64, Box<dyn Read>) = match &file.content {
        Content::Body => (body.rewind().and_then(|()| body.metadata())?.len(), Box::new(body)),
        Content::Range { start, length } => {
            (body.seek(SeekFrom::Start(*start)).map(|_| *length)?, Box::new(body.take(*length)))
        }
        Content::Bytes(bytes) => (bytes.len() as u64, Box::new(io::Cursor::new(bytes.clone()))),
    };
    let names: BTreeSet<_> =
        algorithms.iter().chain(file.checksums.keys()).cloned().chain(["sha256".into()]).collect();
    let mut hashers = names.iter().map(|name| hasher(name)).collect::<Result<Vec<_>>>()?;
    let (mut chunk, mut size) = (Vec::new(), 0);
    while content.by_ref().take(CHUNK_BYTES as u64).read_to_end(&mut chunk)? > 0 {
        hashers.iter_mut().for_each(|hasher| hasher.update(&chunk));
        size += chunk.len() as u64;
        chunk.clear();
    }
    if let Some(stated) = [Some(length), file.size].into_iter().flatten().find(|stated| *stated != size) {
        return Err(Error::invalid(format!("{} has {size} bytes, and not the stated {stated}", file.name)));
    }
    let mut checksums = file.checksums.clone();
    for (name, hasher) in names.into_iter().zip(hashers) {
        let found = finish(hasher)?;
        if checksums.get(&name).is_some_and(|stated| !stated.eq_ignore_ascii_case(&found)) {
            return Err(Error::invalid(format!("{} does not match its {name} checksum", file.name)));
        }
        checksums.insert(name, found);
    }
    (file.size, file.checksums) = (Some(size), checksums);
    Ok(())
}

pub(super) fn checksum(algorithm: &str, content: &[u8]) -> Result<String> {
    let mut hasher = hasher(algorithm)?;
    hasher.update(content);
    finish(hasher)
}

/// Stores the content of a measured file.
pub(super) async fn push(
    registry: &RegistryClient,
    part: &RepositoryName,
    file: &File,
    body: &Arc<fs::File>,
) -> Result<()> {
    let content = match &file.content {
        Content::Body => range(Arc::clone(body), 0, file.size.unwrap_or(0)),
        Content::Range { start, length } => range(Arc::clone(body), *start, start + length),
        Content::Bytes(bytes) => bytes.clone().into(),
    };
    registry.push_stream(part, content).await?;
    Ok(())
}

pub(super) fn range(file: Arc<fs::File>, start: u64, end: u64) -> Body {
    Body::from_stream(stream::iter((start..end).step_by(CHUNK_BYTES)).then(move |at| {
        let (file, mut chunk) = (Arc::clone(&file), vec![0; (end - at).min(CHUNK_BYTES as u64) as usize]);
        blocking(move || Ok(file.read_exact_at(&mut chunk, at).map(|()| chunk)?))
    }))
}

fn hasher(algorithm: &str) -> Result<Box<dyn DynDigest>> {
    Ok(match algorithm {
        "md5" => Box::<md5::Md5>::default(),
        "sha1" => Box::<sha1::Sha1>::default(),
        "sha224" => Box::<sha2::Sha224>::default(),
        "sha256" => Box::<sha2::Sha256>::default(),
        "sha384" => Box::<sha2::Sha384>::default(),
        "sha512" => Box::<sha2::Sha512>::default(),
        _ => return Err(Error::invalid(format!("a checksum of the kind {algorithm:?} cannot be verified"))),
    })
}

fn finish(mut hasher: Box<dyn DynDigest>) -> Result<String> {
    let mut hash = vec![0; hasher.output_size()];
    hasher.finalize_into_reset(&mut hash).map_err(Error::internal)?;
    Ok(hex::encode(hash))
}

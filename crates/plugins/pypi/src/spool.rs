//! Incoming content: written to disk until it has been inspected, and counted and hashed on the way.

use std::fs::File;
use std::io::{self, Seek as _};
use std::path::Path;

use axum::body::Body;
use blake2::Blake2b;
use blake2::digest::consts::U32;
use bytes::Bytes;
use gossamer_sdk::Digest;
use md5::{Digest as _, Md5};
use sha2::Sha256;
use tokio::io::{AsyncWriteExt as _, BufWriter};
use tokio_util::io::ReaderStream;

/// Bytes written or read at a time: each such step runs on another thread.
const BUFFER_BYTES: usize = 256 * 1024;

/// A file without a name: the kernel deletes it when the last handle is closed, whatever happens to this process.
pub(crate) struct Spool {
    file: BufWriter<tokio::fs::File>,
    size: u64,
    sha256: Sha256,
    md5: Md5,
    blake2: Blake2b<U32>,
}

/// Completely received content.
#[derive(Debug)]
pub(crate) struct Spooled {
    pub(crate) file: File,
    /// In bytes.
    pub(crate) size: u64,
    pub(crate) digest: Digest,
    pub(crate) hashes: Hashes,
}

/// Hashes of the content that clients may declare, in hex.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Hashes {
    pub(crate) sha256: String,
    pub(crate) md5: String,
    /// BLAKE2b with 256 bits.
    pub(crate) blake2: String,
}

/// The whole file as a stream, from its beginning.
pub(crate) fn stream(file: &File) -> io::Result<Body> {
    let mut file = file.try_clone()?;
    file.rewind()?;
    Ok(Body::from_stream(ReaderStream::with_capacity(tokio::fs::File::from_std(file), BUFFER_BYTES)))
}

// === impl Spool ===

impl Spool {
    pub(crate) fn new(directory: &Path) -> io::Result<Self> {
        let file = tokio::fs::File::from_std(tempfile::tempfile_in(directory)?);
        Ok(Self {
            file: BufWriter::with_capacity(BUFFER_BYTES, file),
            size: 0,
            sha256: Sha256::new(),
            md5: Md5::new(),
            blake2: Blake2b::new(),
        })
    }

    pub(crate) async fn write(&mut self, content: &Bytes) -> io::Result<()> {
        self.size = self.size.saturating_add(content.len() as u64);
        self.sha256.update(content);
        self.md5.update(content);
        self.blake2.update(content);
        self.file.write_all(content).await
    }

    pub(crate) async fn finish(mut self) -> io::Result<Spooled> {
        self.file.flush().await?;
        let hashes = Hashes {
            sha256: hex::encode(self.sha256.finalize()),
            md5: hex::encode(self.md5.finalize()),
            blake2: hex::encode(self.blake2.finalize()),
        };
        let digest = format!("sha256:{}", hashes.sha256).parse().map_err(io::Error::other)?;
        Ok(Spooled { file: self.file.into_inner().into_std().await, size: self.size, digest, hashes })
    }
}

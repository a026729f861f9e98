//! Sends content: small parts with a single read, large ones in growing pieces that are read ahead.

use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::fd::{AsFd, OwnedFd};
use std::path::Path;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::{Bytes, BytesMut};
use futures::future::BoxFuture;
use futures::stream::BoxStream;
use futures::{FutureExt, Stream, StreamExt};
use gossamer_oci::Digest;
use rustix::buffer::spare_capacity;
use rustix::fs::{CWD, Mode, OFlags, ResolveFlags};
use rustix::io::{Errno, ReadWriteFlags};
use tokio::task::{JoinHandle, spawn_blocking};

use super::check::Check;
use super::files::open_read;
use super::objects::{Objects, failed, is_truncated};
use crate::{Error, blocking};

/// The largest part that is read at once, and the size of the first piece of a larger one.
const WHOLE_BYTES_MAX: u64 = 256 << 10;

/// The largest piece. A stream holds two, including the one read ahead.
const PIECE_BYTES_MAX: u64 = 1 << 20;

/// The largest part for which a read without switching threads is attempted.
const AT_ONCE_BYTES_MAX: u64 = 64 << 10;

/// A part of a blob, in order, in growing pieces.
pub struct BlobStream {
    /// Read but not returned yet.
    piece: Option<Bytes>,
    /// The read in progress; `None` if the piece is the last.
    next: Option<JoinHandle<Result<(Reader, Bytes), Error>>>,
    /// The content, if it comes from an object.
    object: Option<BoxStream<'static, Result<Bytes, Error>>>,
    remaining: u64,
    /// Records that the blob is damaged. It runs before the reader learns of that, whose next attempt then finds it gone.
    on_damage: Option<BoxFuture<'static, ()>>,
    /// The damaged blob, until the reader has got the error.
    damaged: Option<Digest>,
}

/// Reads the pieces of one part, on blocking threads.
struct Reader {
    file: File,
    digest: Digest,
    part: Range<u64>,
    piece: u64,
    check: Option<Box<Check>>,
}

// === impl BlobStream ===

impl BlobStream {
    /// Opens the blob at `path`, of `size` bytes, and reads the first piece of `part`.
    pub(super) async fn open(
        path: &Path,
        digest: Digest,
        size: u64,
        part: Range<u64>,
        mut check: Option<Box<Check>>,
    ) -> Result<Self, Error> {
        let remaining = part.end.saturating_sub(part.start);
        if remaining <= AT_ONCE_BYTES_MAX
            && let Some(bytes) = read_cached(path, size, &part)
        {
            absorb(&mut check, &bytes)?;
            return Ok(Self { piece: Some(bytes), ..Self::of(remaining) });
        }
        let path = path.to_owned();
        let (reader, bytes) = blocking::run(move || {
            let file = open_read(&path).map_err(|error| damaged(error, digest))?;
            if file.metadata()?.len() != size {
                return Err(Error::Damaged(digest));
            }
            Reader { file, digest, part, piece: WHOLE_BYTES_MAX, check }.read()
        })
        .await?;
        Ok(Self { piece: Some(bytes), next: reader.ahead(), ..Self::of(remaining) })
    }

    /// Requests `part` of the object; a small one is read completely.
    pub(super) async fn open_object(
        objects: &Objects,
        location: &str,
        digest: Digest,
        part: Range<u64>,
        mut check: Option<Box<Check>>,
    ) -> Result<Self, Error> {
        let remaining = part.end.saturating_sub(part.start);
        if remaining == 0 {
            return Ok(Self { piece: Some(Bytes::new()), ..Self::of(remaining) });
        }
        let mut object = match objects.read(location, Some(part)).await {
            Ok(object) => object,
            Err(object_store::Error::NotFound { .. }) => return Err(Error::Damaged(digest)),
            Err(error) if is_truncated(&error) => return Err(Error::Damaged(digest)),
            Err(error) => return Err(failed(error)),
        };
        if remaining > AT_ONCE_BYTES_MAX {
            if let Some(mut check) = check {
                let hash = move |piece: Result<Bytes, Error>| {
                    let piece = piece?;
                    check.absorb(&piece)?;
                    Ok(piece)
                };
                object = object.map(hash).boxed();
            }
            return Ok(Self { object: Some(object), ..Self::of(remaining) });
        }
        let mut whole = BytesMut::new();
        while let Some(piece) = object.next().await {
            whole.extend_from_slice(&piece?);
        }
        if whole.len() as u64 != remaining {
            return Err(Error::Damaged(digest));
        }
        absorb(&mut check, &whole)?;
        Ok(Self { piece: Some(whole.freeze()), ..Self::of(remaining) })
    }

    fn of(remaining: u64) -> Self {
        Self { piece: None, next: None, object: None, remaining, on_damage: None, damaged: None }
    }

    pub(super) fn on_damage(self, record: BoxFuture<'static, ()>) -> Self {
        Self { on_damage: Some(record), ..self }
    }

    /// Bytes still to come.
    pub fn remaining(&self) -> u64 {
        self.remaining
    }

    /// The remaining content, if it was small enough to be read at once; the stream is then at its end.
    pub fn take_whole(&mut self) -> Option<Bytes> {
        if self.next.is_none() && self.object.is_none() { self.take_piece() } else { None }
    }

    fn take_piece(&mut self) -> Option<Bytes> {
        let piece = self.piece.take()?;
        self.remaining = self.remaining.saturating_sub(piece.len() as u64);
        Some(piece)
    }

    fn poll_piece(&mut self, context: &mut Context<'_>) -> Poll<Option<Result<Bytes, Error>>> {
        if let Some(object) = &mut self.object {
            let piece = ready!(object.poll_next_unpin(context));
            if let Some(Ok(piece)) = &piece {
                self.remaining = self.remaining.saturating_sub(piece.len() as u64);
            }
            return Poll::Ready(piece);
        }
        if self.piece.is_none()
            && let Some(task) = &mut self.next
        {
            let read = ready!(blocking::poll(task, context));
            self.next = None;
            match read {
                Ok((reader, bytes)) => {
                    self.next = reader.ahead();
                    self.piece = Some(bytes);
                }
                Err(error) => return Poll::Ready(Some(Err(error))),
            }
        }
        Poll::Ready(self.take_piece().filter(|piece| !piece.is_empty()).map(Ok))
    }
}

impl Stream for BlobStream {
    type Item = Result<Bytes, Error>;

    fn poll_next(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let this = self.get_mut();
        if this.damaged.is_none() {
            match ready!(this.poll_piece(context)) {
                Some(Err(Error::Damaged(digest))) => this.damaged = Some(digest),
                piece => return Poll::Ready(piece),
            }
        }
        if let Some(record) = &mut this.on_damage {
            ready!(record.poll_unpin(context));
            this.on_damage = None;
        }
        Poll::Ready(this.damaged.take().map(|digest| Err(Error::Damaged(digest))))
    }
}

// === impl Reader ===

impl Reader {
    /// Starts reading the next piece, if there is one.
    fn ahead(self) -> Option<JoinHandle<Result<(Self, Bytes), Error>>> {
        (!self.part.is_empty()).then(|| spawn_blocking(move || self.read()))
    }

    /// Reads the next piece; the one after it will be twice as large.
    fn read(mut self) -> Result<(Self, Bytes), Error> {
        let length = self.piece.min(self.part.end.saturating_sub(self.part.start));
        let mut piece = Vec::with_capacity(usize::try_from(length).unwrap_or(usize::MAX));
        while (piece.len() as u64) < length {
            let offset = self.part.start + piece.len() as u64;
            match rustix::io::pread(&self.file, spare_capacity(&mut piece), offset) {
                Ok(0) => return Err(Error::Damaged(self.digest)),
                Ok(_) | Err(Errno::INTR) => {}
                Err(error) => return Err(io::Error::from(error).into()),
            }
        }
        piece.truncate(usize::try_from(length).unwrap_or(usize::MAX));
        absorb(&mut self.check, &piece)?;
        self.part.start += length;
        self.piece = (self.piece * 2).min(PIECE_BYTES_MAX);
        Ok((self, piece.into()))
    }
}

fn absorb(check: &mut Option<Box<Check>>, piece: &[u8]) -> Result<(), Error> {
    check.as_mut().map_or(Ok(()), |check| check.absorb(piece))
}

/// Reads a small part without blocking, if the kernel has its path and its pages in memory.
fn read_cached(path: &Path, size: u64, part: &Range<u64>) -> Option<Bytes> {
    let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    let file: OwnedFd = rustix::fs::openat2(CWD, path, flags, Mode::empty(), ResolveFlags::CACHED).ok()?;
    if u64::try_from(rustix::fs::fstat(file.as_fd()).ok()?.st_size) != Ok(size) {
        return None;
    }
    let mut content = vec![0; usize::try_from(part.end.saturating_sub(part.start)).ok()?];
    if content.is_empty() {
        return Some(Bytes::new());
    }
    let length = content.len();
    let mut target = [io::IoSliceMut::new(&mut content)];
    let read = rustix::io::preadv2(&file, &mut target, part.start, ReadWriteFlags::NOWAIT).ok()?;
    (read == length).then(|| content.into())
}

/// The catalog has the blob, but the disk does not.
fn damaged(error: io::Error, digest: Digest) -> Error {
    if error.kind() == io::ErrorKind::NotFound { Error::Damaged(digest) } else { error.into() }
}

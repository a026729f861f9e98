//! Receives content into a file: written and hashed on blocking threads, one buffer behind the network.

use std::fs::File;
use std::io::{self, IoSlice, Read, Seek, SeekFrom, Write};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::pin::pin;

use bytes::Bytes;
use futures::{FutureExt as _, Stream, StreamExt};
use gossamer_oci::{Algorithm, Digest, Hasher};
use tokio::sync::OwnedMutexGuard;
use tokio::task::JoinHandle;

use super::files::{Files, open_write, sync_folder};
use crate::failpoint::failpoint;
use crate::reserve::check_write;
use crate::{Cause, Error, Quota, Registry, blocking};

/// Bytes collected before they are passed to a blocking thread: enough to be worth the switch, and few enough that a
/// thousand slow uploads fit in memory.
const BUFFER_BYTES: usize = 256 << 10;

/// Bytes read at once when content is hashed again.
const REREAD_BYTES: usize = 256 << 10;

/// The progress of an upload.
#[derive(Clone, Debug, Default)]
pub(crate) struct Progress {
    pub(crate) length: u64,
    /// The hash state of these bytes, if this process has received all of them.
    pub(crate) hasher: Option<Hasher>,
}

/// Receives the next bytes of one upload. Holds the upload for as long as anything may still be written, even if the
/// request was cancelled.
pub(crate) struct Sink {
    path: PathBuf,
    file: Option<File>,
    progress: Progress,
    held: OwnedMutexGuard<Progress>,
}

// === impl Sink ===

impl Sink {
    /// Continues at the progress in `held`. Any further bytes in the file were never acknowledged and are discarded.
    pub(crate) fn new(path: PathBuf, held: OwnedMutexGuard<Progress>) -> Self {
        Self { path, file: None, progress: held.clone(), held }
    }

    /// Receives a body of at most `room` bytes. Returns the sink and the last bytes, not yet absorbed, so that a small
    /// body needs only one switch to a blocking thread, by the caller. If the disk runs short, `registry` makes room.
    pub(crate) async fn take<S, E>(
        self,
        body: S,
        room: Room,
        mut registry: Option<&Registry>,
    ) -> Result<(Self, Vec<Bytes>), Error>
    where
        S: Stream<Item = Result<Bytes, E>>,
        E: Into<Cause>,
    {
        let mut body = pin!(body);
        let mut work = Work::Idle(Box::new(self));
        let (mut taken, mut waiting, mut tail) = (0_u64, 0_usize, Vec::new());
        while let Some(chunk) = body.next().await {
            let chunk = chunk.map_err(|error| Error::Body(error.into()))?;
            taken = taken.saturating_add(chunk.len() as u64);
            if taken > room.bytes {
                return Err(room.exceeded());
            }
            waiting += chunk.len();
            tail.push(chunk);
            if waiting >= BUFFER_BYTES {
                if let Some(short) = registry.filter(|registry| registry.lacks_room_for_deleted()) {
                    let has_room =
                        short.limit_deleted().boxed().await.is_ok() && !short.lacks_room_for_deleted();
                    registry = registry.filter(|_| has_room);
                }
                work = work.next(std::mem::take(&mut tail)).await?;
                waiting = 0;
            }
        }
        Ok((work.finish().await?, tail))
    }

    /// Writes and hashes. Blocks.
    pub(crate) fn absorb(&mut self, chunks: &[Bytes]) -> Result<(), Error> {
        let written = self.write(chunks);
        if let (Err(Error::StorageFull), Some(file)) = (&written, &self.file) {
            // What was not acknowledged must not keep the disk full until the upload expires.
            file.set_len(self.start())?;
        }
        written
    }

    fn write(&mut self, chunks: &[Bytes]) -> Result<(), Error> {
        let Self { path, file, progress, held: _ } = self;
        let file = opened(path, file, progress.length)?;
        check_write(file, chunks.iter().map(|chunk| chunk.len() as u64).sum())?;
        write_all(file, chunks)?;
        for chunk in chunks {
            if let Some(hasher) = &mut progress.hasher {
                hasher.update(chunk);
            }
            progress.length += chunk.len() as u64;
        }
        Ok(())
    }

    /// The offset at which this request started.
    pub(crate) fn start(&self) -> u64 {
        self.held.length
    }

    /// Bytes absorbed, by this request and earlier ones.
    pub(crate) fn length(&self) -> u64 {
        self.progress.length
    }

    /// Whether the absorbed content ends where the client stated.
    ///
    /// # Errors
    /// [`Error::RangeInvalid`].
    pub(crate) fn check_end(&self, span: Option<Range<u64>>) -> Result<(), Error> {
        match span {
            Some(span) if span.end != self.length() => Err(Error::RangeInvalid { offset: self.start() }),
            Some(_) | None => Ok(()),
        }
    }

    /// The digest of the content, which is read again if it was not hashed with this algorithm while receiving. Blocks.
    pub(crate) fn digest(&mut self, algorithm: Algorithm) -> Result<Digest, Error> {
        let on_the_way = self.progress.hasher.clone().map(Hasher::finish);
        match on_the_way.filter(|digest| digest.algorithm() == algorithm) {
            Some(digest) => Ok(digest),
            None => self.reread(Hasher::new(algorithm)),
        }
    }

    /// # Errors
    /// [`Error::DigestMismatch`].
    fn verify(&mut self, expected: &Digest) -> Result<(), Error> {
        let actual = self.digest(expected.algorithm())?;
        if actual == *expected {
            Ok(())
        } else {
            Err(Error::DigestMismatch { expected: Box::new(*expected), actual: Box::new(actual) })
        }
    }

    fn reread(&mut self, mut hasher: Hasher) -> Result<Digest, Error> {
        let file = opened(&self.path, &mut self.file, self.progress.length)?;
        file.seek(SeekFrom::Start(0))?;
        let mut buffer = vec![0; REREAD_BYTES];
        loop {
            let read = file.read(&mut buffer)?;
            let Some(content) = buffer.get(..read).filter(|content| !content.is_empty()) else { break };
            hasher.update(content);
        }
        Ok(hasher.finish())
    }

    /// Verifies the digest and moves the file to its final place, durably. Blocks.
    ///
    /// # Errors
    /// [`Error::DigestMismatch`].
    pub(crate) fn publish(&mut self, files: &Files, digest: &Digest) -> Result<(), Error> {
        self.verify(digest)?;
        self.sync(false)?; // only the target folder has to be synced
        Ok(files.publish(&self.path, digest)?)
    }

    /// Makes the content durable, and its directory entry too if `named`. Blocks.
    pub(crate) fn sync(&mut self, named: bool) -> Result<(), Error> {
        let file = opened(&self.path, &mut self.file, self.progress.length)?;
        failpoint("upload.sync")?;
        file.sync_data()?;
        if named && let Some(folder) = self.path.parent() {
            failpoint("upload.sync-folder")?;
            sync_folder(folder)?;
        }
        Ok(())
    }

    /// Saves the progress of the upload, and releases it.
    pub(crate) fn keep(mut self) -> u64 {
        let length = self.progress.length;
        *self.held = self.progress;
        length
    }
}

/// Chunks are as small as the network's frames, and each system call costs the filesystem a transaction.
fn write_all(file: &mut File, chunks: &[Bytes]) -> io::Result<()> {
    let mut slices: Vec<_> =
        chunks.iter().filter(|chunk| !chunk.is_empty()).map(|chunk| IoSlice::new(chunk)).collect();
    let mut rest = slices.as_mut_slice();
    while !rest.is_empty() {
        failpoint("upload.write")?;
        match file.write_vectored(rest) {
            Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
            Ok(written) => IoSlice::advance_slices(&mut rest, written),
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
        failpoint("upload.written")?;
    }
    Ok(())
}

/// Opens the file at the end of its `acknowledged` bytes, and truncates it there.
fn opened<'f>(path: &Path, file: &'f mut Option<File>, acknowledged: u64) -> Result<&'f mut File, Error> {
    match file {
        Some(file) => Ok(file),
        None => {
            failpoint("upload.open")?;
            let mut found = open_write(path, acknowledged == 0).map_err(gone)?;
            if found.metadata()?.len() < acknowledged {
                return Err(Error::UploadUnknown);
            }
            found.set_len(acknowledged)?;
            found.seek(SeekFrom::Start(acknowledged))?;
            Ok(file.insert(found))
        }
    }
}

/// A file that was published or removed no longer belongs to an upload.
fn gone(error: io::Error) -> Error {
    if error.kind() == io::ErrorKind::NotFound { Error::UploadUnknown } else { error.into() }
}

/// How many more bytes are allowed, and the error for more.
#[derive(Clone, Debug)]
pub(crate) struct Room {
    pub(crate) bytes: u64,
    pub(crate) refusal: Refusal,
}

#[derive(Clone, Debug)]
pub(crate) enum Refusal {
    /// More than the client stated: the upload continues at this offset.
    Range {
        offset: u64,
    },
    TooLarge {
        limit: u64,
    },
    /// A quota with this limit in bytes.
    Quota {
        quota: Quota,
        limit: u64,
    },
}

impl Room {
    pub(crate) fn exceeded(&self) -> Error {
        match &self.refusal {
            Refusal::Range { offset } => Error::RangeInvalid { offset: *offset },
            Refusal::TooLarge { limit } => Error::TooLarge { what: "a blob", limit: *limit },
            Refusal::Quota { quota, limit } => quota.exceeded("bytes", *limit),
        }
    }
}

/// The sink, or the thread that is using it.
enum Work {
    Idle(Box<Sink>),
    Busy(JoinHandle<Result<Sink, Error>>),
}

impl Work {
    /// Waits until the last buffer is written, and starts writing the next.
    async fn next(self, chunks: Vec<Bytes>) -> Result<Self, Error> {
        let mut sink = self.finish().await?;
        Ok(Self::Busy(tokio::task::spawn_blocking(move || {
            sink.absorb(&chunks)?;
            Ok(sink)
        })))
    }

    async fn finish(self) -> Result<Sink, Error> {
        match self {
            Self::Idle(sink) => Ok(*sink),
            Self::Busy(task) => blocking::joined(task).await,
        }
    }
}

//! One download for many readers: it is written to a file without a name, and they follow it.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::OptionFuture;
use futures::{Stream, TryStreamExt as _, stream};
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio::time::timeout;

/// Bytes that a reader gets at a time.
const CHUNK_BYTES: u64 = 256 << 10;

/// Clients give up on silence, so a reader gets one of the [`reserved`] bytes after each pause.
const PAUSE: Duration = Duration::from_secs(5);

/// The writing end. Readers get the last byte only after [`finish`](Self::finish), so that none of them accepts content
/// that turns out to be wrong. If it is dropped before, they get an error.
#[derive(Debug)]
pub struct Spool {
    file: Arc<File>,
    progress: watch::Sender<Progress>,
}

/// A reading end.
#[derive(Clone, Debug)]
pub struct Follower {
    file: Arc<File>,
    progress: watch::Receiver<Progress>,
}

#[derive(Clone, Copy, Debug, Default)]
struct Progress {
    written: u64,
    is_whole: bool,
}

impl Spool {
    pub fn new(directory: &Path) -> io::Result<Self> {
        Ok(Self { file: Arc::new(tempfile::tempfile_in(directory)?), progress: watch::Sender::default() })
    }

    pub fn follower(&self) -> Follower {
        Follower { file: Arc::clone(&self.file), progress: self.progress.subscribe() }
    }

    /// Appends. Calls must not overlap.
    pub async fn write(&self, chunk: Bytes) -> io::Result<()> {
        let (file, at, length) = (Arc::clone(&self.file), self.written(), chunk.len() as u64);
        spawn_blocking(move || file.write_all_at(&chunk, at)).await??;
        self.progress.send_modify(|progress| progress.written += length);
        Ok(())
    }

    /// In bytes.
    pub fn written(&self) -> u64 {
        self.progress.borrow().written
    }

    /// What is written, for a check before it is declared right.
    pub fn file(&self) -> io::Result<File> {
        self.file.try_clone()
    }

    /// Declares the content complete and right.
    pub fn finish(self) {
        self.progress.send_modify(|progress| progress.is_whole = true);
    }
}

impl Follower {
    /// Waits until there is something to read. False if the download has failed before.
    pub async fn has_begun(&mut self) -> bool {
        self.available(0).await.is_ok()
    }

    /// The content from its beginning.
    pub fn into_stream(self) -> impl Stream<Item = io::Result<Bytes>> + Send + 'static {
        self.stream_from(0)
    }

    /// The content from its beginning. Once it is complete, its last bytes wait for `check`.
    pub fn into_checked_stream(
        self,
        check: impl Future<Output = io::Result<()>> + Send + 'static,
    ) -> impl Stream<Item = io::Result<Bytes>> + Send + 'static {
        let (progress, mut check, mut read) = (self.progress.clone(), Some(check), 0);
        self.into_stream().and_then(move |chunk| {
            read += chunk.len() as u64;
            // No reader gets that far before the content is complete.
            let check = check.take_if(|_| read == progress.borrow().written);
            async move { OptionFuture::from(check).await.transpose().map(|_| chunk) }
        })
    }

    /// The content from this offset to its end.
    pub fn stream_from(self, offset: u64) -> impl Stream<Item = io::Result<Bytes>> + Send + 'static {
        stream::try_unfold((self, offset), async |(mut follower, at)| {
            let length = follower.available(at).await?.min(CHUNK_BYTES);
            let (file, mut chunk) = (Arc::clone(&follower.file), vec![0; length as usize]);
            let chunk = spawn_blocking(move || file.read_exact_at(&mut chunk, at).map(|()| chunk)).await??;
            Ok((length > 0).then(|| (chunk.into(), (follower, at + length))))
        })
    }

    /// How many bytes can be read at this offset; 0 at the end.
    async fn available(&mut self, at: u64) -> io::Result<u64> {
        match timeout(PAUSE, self.before_reserve(at, reserved)).await {
            Ok(available) => available,
            Err(_) => Ok(self.before_reserve(at, |_| 1).await?.min(1)),
        }
    }

    /// Waits for bytes at this offset that are not among the last ones of an unfinished spool.
    async fn before_reserve(&mut self, at: u64, kept_back: fn(u64) -> u64) -> io::Result<u64> {
        let end = |&Progress { written, is_whole }: &Progress| {
            if is_whole { written } else { written.saturating_sub(kept_back(written)) }
        };
        let reached = self.progress.wait_for(|progress| progress.is_whole || end(progress) > at).await;
        let progress = *reached.map_err(|_| io::Error::other("the download has failed"))?;
        Ok(end(&progress).saturating_sub(at))
    }
}

/// How many bytes are kept back. A larger file takes longer to check and to store.
fn reserved(written: u64) -> u64 {
    1 + written.isqrt() / 64
}

#[cfg(test)]
mod tests {
    use futures::StreamExt as _;

    use super::*;

    #[tokio::test]
    async fn the_last_byte_comes_only_with_content_that_is_right() {
        for is_right in [true, false] {
            let spool = Spool::new(&std::env::temp_dir()).unwrap();
            let mut read = std::pin::pin!(spool.follower().into_stream());
            spool.write("abc".into()).await.unwrap();
            assert_eq!(read.next().await.unwrap().unwrap(), "ab");
            if is_right {
                spool.finish();
                assert_eq!(read.next().await.unwrap().unwrap(), "c");
                assert!(read.next().await.is_none());
            } else {
                drop(spool);
                assert!(read.next().await.unwrap().is_err());
            }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn the_reader_of_a_large_file_gets_a_byte_after_each_pause() {
        let spool = Spool::new(&std::env::temp_dir()).unwrap();
        let size = 16 << 10;
        spool.write(vec![0; size as usize].into()).await.unwrap();
        let mut follower = spool.follower();
        assert_eq!(follower.available(0).await.unwrap(), size - 3);
        let began = tokio::time::Instant::now();
        for at in [size - 3, size - 2] {
            assert_eq!(follower.available(at).await.unwrap(), 1);
        }
        assert_eq!(began.elapsed(), 2 * PAUSE);
        assert!(timeout(10 * PAUSE, follower.available(size - 1)).await.is_err());
        spool.finish();
        assert_eq!(follower.available(size - 1).await.unwrap(), 1);
    }
}

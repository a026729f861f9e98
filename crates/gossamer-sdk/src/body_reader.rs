//! Makes an asynchronous body readable for blocking code.

use std::io::{self, Read};

use axum::body::Body;
use bytes::{Buf as _, Bytes};
use futures::StreamExt as _;
use tokio::sync::mpsc;

/// Chunks that may queue for the reader; each has at most about 64 KB.
const PIECES_MAX: usize = 16;

/// Content for a blocking reader: reads block until the next chunk arrives.
#[derive(Debug)]
pub struct BodyReader {
    present: Bytes,
    next: mpsc::Receiver<io::Result<Bytes>>,
}

// === impl BodyReader ===

impl BodyReader {
    /// Passes the content to `read`, on a thread that may block.
    pub async fn run<T: Send + 'static>(
        content: Body,
        read: impl FnOnce(Self) -> T + Send + 'static,
    ) -> io::Result<T> {
        let (reader, feed) = Self::of(content);
        let (read, ()) = futures::join!(tokio::task::spawn_blocking(move || read(reader)), feed);
        Ok(read?)
    }

    /// The reader, and the future that feeds it, which completes when all content has arrived or the reader is gone.
    fn of(content: Body) -> (Self, impl Future<Output = ()> + Send) {
        let (sender, next) = mpsc::channel(PIECES_MAX);
        let feed = async move {
            let mut content = content.into_data_stream();
            while let Some(piece) = content.next().await {
                if sender.send(piece.map_err(io::Error::other)).await.is_err() {
                    return;
                }
            }
        };
        (Self { present: Bytes::new(), next }, feed)
    }
}

impl Read for BodyReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.present.is_empty() {
            match self.next.blocking_recv() {
                Some(piece) => self.present = piece?,
                None => return Ok(0),
            }
        }
        let length = self.present.len().min(buffer.len());
        self.present.copy_to_slice(buffer.get_mut(..length).unwrap_or_default());
        Ok(length)
    }
}

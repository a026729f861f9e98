//! Gives multer a body no faster than it parses it. By itself it buffers all that has arrived, and headers without end.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use futures::{Stream, StreamExt as _};

/// What multer may hold without a result. The headers of a field have a few hundred bytes.
const UNPARSED_BYTES_MAX: usize = 256 << 10;

/// Tells the body that multer has returned something.
#[derive(Clone, Default)]
pub(super) struct Progress(Arc<AtomicBool>);

pub(super) struct Paced<S> {
    body: S,
    progress: Progress,
    /// Since the last progress.
    unparsed_bytes: usize,
    /// Whether the last poll has returned a chunk.
    is_fed: bool,
}

impl Progress {
    pub(super) fn note(&self) {
        self.0.store(true, Ordering::Relaxed);
    }

    pub(super) fn pace<S>(&self, body: S) -> Paced<S> {
        Paced { body, progress: self.clone(), unparsed_bytes: 0, is_fed: false }
    }
}

impl<S: Stream<Item = Result<Bytes, axum::Error>> + Unpin> Stream for Paced<S> {
    type Item = S::Item;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<S::Item>> {
        let has_progressed = self.progress.0.swap(false, Ordering::Relaxed);
        if has_progressed {
            self.unparsed_bytes = 0;
        }
        // multer parses its buffer only when the body is pending.
        if std::mem::take(&mut self.is_fed) || has_progressed {
            context.waker().wake_by_ref();
            return Poll::Pending;
        }
        if self.unparsed_bytes > UNPARSED_BYTES_MAX {
            let reason = format!("the headers of a field have more than {UNPARSED_BYTES_MAX} bytes");
            return Poll::Ready(Some(Err(axum::Error::new(io::Error::other(reason)))));
        }
        let next = ready!(self.body.poll_next_unpin(context));
        if let Some(Ok(chunk)) = &next {
            self.unparsed_bytes += chunk.len();
            self.is_fed = true;
        }
        Poll::Ready(next)
    }
}

//! The body of a request to an instance: watched for progress, and kept so that it can be sent to another instance.
//!
//! What has been sent is kept until an answer begins, if it is small enough. Chunks are shared, not copied.

#[cfg(test)]
mod tests;

use std::collections::VecDeque;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll};

use axum::body::Body;
use bytes::Bytes;
use http_body::{Body as HttpBody, Frame, SizeHint};

/// How much of a body is kept for a retry: enough for most requests that are not uploads.
const KEPT_BYTES_MAX: usize = 64 << 10;

/// The sender's handle to a body: takes it back, or reports its progress.
#[derive(Clone, Debug, Default)]
pub(super) struct Replay(Option<Arc<Mutex<Source>>>);

/// The body that the connection reads.
#[derive(Debug)]
pub(super) struct TrackedBody(Replay);

#[derive(Debug)]
struct Source {
    body: Body,
    /// Frames read so far. The end of the body counts as one.
    frames: u64,
    /// The connection wants the next frame, and the client has not sent it yet.
    is_awaited: bool,
    taken: Taken,
}

/// The frames that have been read.
#[derive(Debug)]
enum Taken {
    Kept {
        chunks: VecDeque<Bytes>,
        bytes: usize,
    },
    /// They cannot be sent again: they are too large, contain trailers, or an answer has begun.
    Lost,
    /// The body was given to another instance; this one gets no more of it.
    Withdrawn,
    /// The client did not send the rest.
    CutShort,
}

/// A partly read body: first the chunks read so far, then the rest.
pub struct ResumedBody {
    pub chunks: VecDeque<Bytes>,
    pub rest: Body,
}

/// Resets the stream: if it ended normally, half a body would look complete.
#[derive(Debug, thiserror::Error)]
#[error("the request was sent to another instance")]
struct Withdrawn;

// === impl Replay ===

impl Replay {
    /// An empty body costs nothing.
    pub(super) fn new(body: Body) -> Self {
        if body.is_end_stream() {
            return Self(None);
        }
        let taken = Taken::Kept { chunks: VecDeque::new(), bytes: 0 };
        Self(Some(Arc::new(Mutex::new(Source { body, frames: 0, is_awaited: false, taken }))))
    }

    /// The body to send.
    pub(super) fn body(&self) -> Body {
        if self.0.is_some() { Body::new(TrackedBody(self.clone())) } else { Body::empty() }
    }

    /// The number of frames read so far.
    pub(super) fn frames(&self) -> u64 {
        self.source().map_or(0, |source| source.frames)
    }

    /// Whether the request waits for its client to send more, and not for the instance.
    pub(super) fn is_awaited(&self) -> bool {
        self.source().is_some_and(|source| source.is_awaited)
    }

    /// Whether the client failed to send the whole body.
    pub(super) fn is_cut_short(&self) -> bool {
        self.source().is_some_and(|source| matches!(source.taken, Taken::CutShort))
    }

    /// Called when an answer has begun: the body is no longer kept.
    pub(super) fn settle(&self) {
        if let Some(mut source) = self.source().filter(|source| !matches!(source.taken, Taken::Withdrawn)) {
            source.taken = Taken::Lost;
        }
    }

    /// Returns the complete body again if all of it is still available. The connection that was reading it gets no
    /// more.
    pub(super) fn take_back(&self) -> Option<Body> {
        let Some(mut source) = self.source() else { return Some(Body::empty()) };
        if !matches!(source.taken, Taken::Kept { .. }) {
            return None;
        }
        let taken = std::mem::replace(&mut source.taken, Taken::Withdrawn);
        let rest = std::mem::take(&mut source.body);
        match taken {
            Taken::Kept { chunks, .. } if chunks.is_empty() => Some(rest),
            Taken::Kept { chunks, .. } => Some(Body::new(ResumedBody { chunks, rest })),
            Taken::Lost | Taken::Withdrawn | Taken::CutShort => None,
        }
    }

    fn source(&self) -> Option<MutexGuard<'_, Source>> {
        self.0.as_ref().map(|source| source.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

// === impl Source ===

impl Source {
    fn keep(&mut self, frame: &Frame<Bytes>) {
        self.frames += 1;
        let Taken::Kept { chunks, bytes } = &mut self.taken else { return };
        match frame.data_ref() {
            Some(chunk) if *bytes + chunk.len() <= KEPT_BYTES_MAX => {
                *bytes += chunk.len();
                chunks.push_back(chunk.clone());
            }
            Some(_) | None => self.taken = Taken::Lost,
        }
    }
}

// === impl TrackedBody ===

impl HttpBody for TrackedBody {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        let Some(mut source) = self.0.source() else { return Poll::Ready(None) };
        if matches!(source.taken, Taken::Withdrawn) {
            return Poll::Ready(Some(Err(axum::Error::new(Withdrawn))));
        }
        let polled = Pin::new(&mut source.body).poll_frame(context);
        source.is_awaited = polled.is_pending();
        match &polled {
            Poll::Ready(Some(Ok(frame))) => source.keep(frame),
            Poll::Ready(Some(Err(_))) => source.taken = Taken::CutShort,
            Poll::Ready(None) => source.frames += 1,
            Poll::Pending => {}
        }
        polled
    }

    fn is_end_stream(&self) -> bool {
        let ended = |source: MutexGuard<'_, Source>| {
            !matches!(source.taken, Taken::Withdrawn) && source.body.is_end_stream()
        };
        self.0.source().is_none_or(ended)
    }

    fn size_hint(&self) -> SizeHint {
        self.0.source().map_or_else(|| SizeHint::with_exact(0), |source| source.body.size_hint())
    }
}

// === impl ResumedBody ===

impl HttpBody for ResumedBody {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        match self.chunks.pop_front() {
            Some(chunk) => Poll::Ready(Some(Ok(Frame::data(chunk)))),
            None => Pin::new(&mut self.rest).poll_frame(context),
        }
    }

    fn is_end_stream(&self) -> bool {
        self.chunks.is_empty() && self.rest.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        let kept = self.chunks.iter().map(|chunk| chunk.len() as u64).sum::<u64>();
        let rest = self.rest.size_hint();
        let mut hint = SizeHint::new();
        hint.set_lower(rest.lower().saturating_add(kept));
        if let Some(upper) = rest.upper() {
            hint.set_upper(upper.saturating_add(kept));
        }
        hint
    }
}

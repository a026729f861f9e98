//! The bodies of a request and of its answer, which tell the monitor how they get on.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use axum::body::{Body, HttpBody};
use bytes::Bytes;
use hyper::body::{Frame, Incoming, SizeHint};

use super::{Monitor, WorkGuard};
use crate::restarts::now;
use crate::sidecar::works::{Outcome, Turn};

/// A client's body. While it is awaited, the program is not to blame for the delay.
pub(super) struct WatchedBody {
    pub(super) body: Body,
    pub(super) monitor: Arc<Monitor>,
    pub(super) id: u64,
}

/// The body of the program's answer. Its call or event is under way until this is dropped.
///
/// It gives no hint of its size, from which a `Content-Length` of 0 would be added to the answer to a HEAD.
pub(in crate::sidecar) struct Answer {
    body: Incoming,
    work: WorkGuard,
    on_survived: Option<Box<dyn FnOnce() + Send>>,
}

// === impl WatchedBody ===

impl HttpBody for WatchedBody {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        let polled = Pin::new(&mut self.body).poll_frame(context);
        let turn = if polled.is_ready() { Turn::Program(now()) } else { Turn::Client };
        self.monitor.state().works.pass_turn(self.id, turn);
        polled
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

// === impl Answer ===

impl Answer {
    pub(super) fn new(body: Incoming, mut work: WorkGuard) -> Self {
        if body.is_end_stream() {
            work.outcome = Outcome::Answered;
        }
        Self { body, work, on_survived: None }
    }

    /// Calls `survived` when this is dropped, if the whole answer has been read.
    pub(in crate::sidecar) fn on_survived(&mut self, survived: impl FnOnce() + Send + 'static) {
        self.on_survived = Some(Box::new(survived));
    }
}

impl HttpBody for Answer {
    type Data = Bytes;
    type Error = hyper::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, hyper::Error>>> {
        let frame = ready!(Pin::new(&mut self.body).poll_frame(context));
        match &frame {
            // A program with one thread answers nothing else while it sends a large file.
            Some(Ok(_)) => self.work.monitor.state().health.answered(),
            Some(Err(_)) => self.work.outcome = Outcome::BrokenOff,
            None => {}
        }
        // A body of known length is not polled again after its last byte.
        let is_over = frame.is_none() || self.body.is_end_stream();
        if is_over && self.work.outcome == Outcome::Unfinished {
            self.work.outcome = Outcome::Answered;
        }
        Poll::Ready(frame)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }
}

impl Drop for Answer {
    fn drop(&mut self) {
        if let Some(survived) = self.on_survived.take()
            && self.work.outcome == Outcome::Answered
        {
            survived();
        }
    }
}

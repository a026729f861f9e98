//! The body of a plugin's answer on its way through the gateway: watched for pauses, never buffered.

use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use gossamer_node::link::Link;
use http_body::{Body as HttpBody, Frame, SizeHint};
use hyper::body::Incoming;
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::{Instant, Sleep};

use super::limits::Pass;

/// A response body that fails after too long a pause. It holds its slots at the instance and the plugin until it ends.
pub(super) struct ResponseBody {
    body: Incoming,
    idle: Duration,
    link: Link,
    deadline: Pin<Box<Sleep>>,
    _permits: Permits,
}

/// The permits that a request holds.
pub(super) type Permits = (OwnedSemaphorePermit, Option<Pass>);

/// Why a response body ended prematurely.
#[derive(Debug, thiserror::Error)]
pub(super) enum ResponseBodyError {
    #[error("the plugin paused for too long")]
    Idle,
    #[error(transparent)]
    BrokenOff(#[from] hyper::Error),
}

// === impl ResponseBody ===

impl ResponseBody {
    pub(super) fn new(body: Incoming, idle: Duration, link: Link, permits: Permits) -> Self {
        Self { body, idle, link, deadline: Box::pin(tokio::time::sleep(idle)), _permits: permits }
    }

    fn restart_deadline(&mut self) {
        let deadline = Instant::now() + self.idle;
        self.deadline.as_mut().reset(deadline);
    }
}

impl HttpBody for ResponseBody {
    type Data = Bytes;
    type Error = ResponseBodyError;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, ResponseBodyError>>> {
        if let Poll::Ready(frame) = Pin::new(&mut self.body).poll_frame(context) {
            self.restart_deadline();
            return Poll::Ready(frame.map(|frame| frame.map_err(ResponseBodyError::BrokenOff)));
        }
        loop {
            ready!(self.deadline.as_mut().poll(context));
            // On a slow link, the rest of this answer may be waiting behind other answers.
            if !self.link.was_delayed_within(self.idle) {
                return Poll::Ready(Some(Err(ResponseBodyError::Idle)));
            }
            self.restart_deadline();
        }
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

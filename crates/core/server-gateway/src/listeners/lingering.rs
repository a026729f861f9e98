//! Delays the reset of an HTTP/2 stream whose request was answered before its body was read.
//!
//! The protocol allows it at once, but curl 7 then reports a broken stream, and not the refusal that came before.

use std::pin::Pin;
use std::task::{Context, Poll, ready};

use axum::body::Body;
use bytes::Bytes;
use http_body::{Body as _, Frame, SizeHint};
use http_body_util::{BodyExt as _, Limited};
use tokio::runtime::Handle;
use tokio::time::timeout;

use super::screen::{LINGER, LINGER_BYTES_MAX};

struct LingeringBody {
    body: Body,
    /// At its end, or at an error.
    has_ended: bool,
}

/// Once `body` is dropped, what the client still sends is read and dropped too, within the bounds of a connection's.
pub(super) fn lingering(body: Body) -> Body {
    if body.is_end_stream() { body } else { Body::new(LingeringBody { body, has_ended: false }) }
}

impl http_body::Body for LingeringBody {
    type Data = Bytes;
    type Error = axum::BoxError;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Self::Error>>> {
        let frame = ready!(Pin::new(&mut self.body).poll_frame(context));
        self.has_ended = !matches!(frame, Some(Ok(_)));
        Poll::Ready(frame.map(|frame| frame.map_err(axum::Error::into_inner)))
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

impl Drop for LingeringBody {
    fn drop(&mut self) {
        if !self.has_ended
            && !self.body.is_end_stream()
            && let Ok(runtime) = Handle::try_current()
        {
            let bytes_max = usize::try_from(LINGER_BYTES_MAX).unwrap_or(usize::MAX);
            let mut rest = Limited::new(std::mem::take(&mut self.body), bytes_max);
            let discarding = async move { while let Some(Ok(_)) = rest.frame().await {} };
            // It ends with the connection, whose task is tracked.
            runtime.spawn(timeout(LINGER, discarding));
        }
    }
}

//! Discards the rest of a request's body that nobody has read.
//!
//! By itself, hyper closes such a connection of HTTP/1 without saying so, and the client's next request fails. In HTTP/2 it
//! resets the stream at once. The protocol allows that, but curl 7 then reports a broken stream, and not the refusal.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use axum::body::Body;
use bytes::Bytes;
use http::header::{CONNECTION, EXPECT};
use http::{HeaderMap, HeaderValue, Request, Version};
use http_body::{Body as _, Frame, SizeHint};
use http_body_util::{BodyExt as _, Limited};
use tokio::runtime::Handle;

use super::screen::{LINGER, LINGER_BYTES_MAX};

/// Up to this size, reading the rest of a body is cheaper than a new connection.
const REST_BYTES_MAX: u64 = 64 << 10;

/// A core that stops waits for the rest, too.
const REST_TIMEOUT: Duration = Duration::from_secs(5);

/// Whether the body of a request has been read to its end, or will be.
pub(super) struct Unread {
    is_reusable: Arc<AtomicBool>,
}

struct WatchedBody {
    body: Body,
    protocol: Protocol,
    /// At its end, or at an error.
    has_ended: bool,
}

enum Protocol {
    Http1 { is_reusable: Arc<AtomicBool> },
    Http2,
}

/// Delays the reset of an HTTP/2 stream, within the bounds for a connection that is closed.
pub(super) fn lingering(body: Body) -> Body {
    if body.is_end_stream() {
        return body;
    }
    Body::new(WatchedBody { body, protocol: Protocol::Http2, has_ended: false })
}

impl Unread {
    pub(super) fn watch(request: &mut Request<Body>) -> Option<Self> {
        if request.version() == Version::HTTP_2 || request.body().is_end_stream() {
            return None;
        }
        let body = std::mem::take(request.body_mut());
        // A client that waits for `100 Continue` may never send it.
        let is_reusable =
            Arc::new(AtomicBool::new(is_small(&body) && !request.headers().contains_key(EXPECT)));
        let protocol = Protocol::Http1 { is_reusable: Arc::clone(&is_reusable) };
        *request.body_mut() = Body::new(WatchedBody { body, protocol, has_ended: false });
        Some(Self { is_reusable })
    }

    pub(super) fn announce(&self, response: &mut HeaderMap) {
        if !self.is_reusable.load(Ordering::Acquire) {
            response.insert(CONNECTION, HeaderValue::from_static("close"));
        }
    }
}

fn is_small(body: &Body) -> bool {
    body.size_hint().upper().is_some_and(|bytes| bytes <= REST_BYTES_MAX)
}

impl http_body::Body for WatchedBody {
    type Data = Bytes;
    type Error = axum::BoxError;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Self::Error>>> {
        let frame = ready!(Pin::new(&mut self.body).poll_frame(context));
        self.has_ended = !matches!(frame, Some(Ok(_)));
        if let Protocol::Http1 { is_reusable } = &self.protocol {
            let can_finish = frame.as_ref().is_none_or(|frame| frame.is_ok() && is_small(&self.body));
            is_reusable.store(can_finish, Ordering::Release);
        }
        Poll::Ready(frame.map(|frame| frame.map_err(axum::Error::into_inner)))
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

impl Drop for WatchedBody {
    fn drop(&mut self) {
        if self.has_ended || self.body.is_end_stream() {
            return;
        }
        let (bytes_max, timeout) = match &self.protocol {
            Protocol::Http1 { is_reusable } if !is_reusable.load(Ordering::Acquire) => return,
            Protocol::Http1 { .. } => (REST_BYTES_MAX, REST_TIMEOUT),
            Protocol::Http2 => (LINGER_BYTES_MAX, LINGER),
        };
        let Ok(runtime) = Handle::try_current() else { return };
        let bytes_max = usize::try_from(bytes_max).unwrap_or(usize::MAX);
        let mut rest = Limited::new(std::mem::take(&mut self.body), bytes_max);
        let discarding = async move { while let Some(Ok(_)) = rest.frame().await {} };
        // It ends with the connection, whose task is tracked.
        runtime.spawn(async move { tokio::time::timeout(timeout, discarding).await });
    }
}

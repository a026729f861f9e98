//! Keeps an HTTP/1 connection usable after a request whose body nobody has read, or tells the client that it ends.
//!
//! By itself, hyper closes such a connection without saying so, and the client's next request fails.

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
use http_body_util::BodyExt as _;
use tokio::runtime::Handle;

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
    is_reusable: Arc<AtomicBool>,
    has_ended: bool,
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
        *request.body_mut() =
            Body::new(WatchedBody { body, is_reusable: Arc::clone(&is_reusable), has_ended: false });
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
        self.has_ended = frame.is_none();
        let is_reusable = frame.as_ref().is_none_or(|frame| frame.is_ok() && is_small(&self.body));
        self.is_reusable.store(is_reusable, Ordering::Release);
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
        let has_rest = !self.has_ended && !self.body.is_end_stream();
        if has_rest
            && self.is_reusable.load(Ordering::Acquire)
            && let Ok(runtime) = Handle::try_current()
        {
            let rest = std::mem::take(&mut self.body);
            // It ends with the connection, whose task is tracked.
            runtime.spawn(async { drop(tokio::time::timeout(REST_TIMEOUT, rest.collect()).await) });
        }
    }
}

//! Tracks the answers of one connection: which requests still wait for one, and which answers the client has stopped
//! reading.
//!
//! An HTTP/2 client can keep its flow-control window shut and still answer pings. hyper then no longer polls the response
//! body, so no deadline inside the body can fire, and whatever the body holds (a slot at a plugin, an open file) stays
//! taken. This module drops such bodies from outside. HTTP/1 does not need it: there the socket itself blocks, which
//! `idle` notices.

use std::collections::HashMap;
use std::pin::Pin;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use axum::body::Body;
use bytes::Bytes;
use gossamer_node::link::Link;
use http_body::{Body as HttpBody, Frame, SizeHint};
use tokio::time::{Instant, sleep};

/// The most data that is handed out at once. hyper asks for more only when the client has read it, and a slow client must
/// not seem to have stopped.
const PIECE: usize = 16 * 1024;

/// Checks per timeout: a stalled body is dropped at most a quarter of the timeout late.
const CHECKS_PER_TIMEOUT: u32 = 4;

/// The answers of one connection, shared by all clones.
#[derive(Clone)]
pub(super) struct Answers(Arc<Shared>);

struct Shared {
    /// How long a client may go without reading any of an answer.
    timeout: Duration,
    link: Option<Link>,
    /// Requests whose answer has not started.
    awaited: AtomicUsize,
    bodies: Mutex<Bodies>,
}

#[derive(Default)]
struct Bodies {
    next_id: u64,
    open: HashMap<u64, Arc<Mutex<Tracked>>>,
}

struct Tracked {
    /// `None` once it was dropped because the client stalled.
    body: Option<Body>,
    /// The rest of the last frame.
    rest: Bytes,
    /// When the client was last given data, while it is the client's turn to read. `None` while the body itself has
    /// nothing to send.
    unread_since: Option<Instant>,
}

/// Counts one request as awaiting its answer until this is dropped.
pub(super) struct Awaited(Answers);

/// A response body on its way to the client.
struct TrackedBody {
    answers: Answers,
    id: u64,
    tracked: Arc<Mutex<Tracked>>,
}

/// Whether the client reads its answers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Reading {
    All,
    Some,
    /// The client reads none of its open answers, and is not waiting for others.
    None,
}

/// Why an answer was cut short.
#[derive(Debug, thiserror::Error)]
#[error("the client stopped reading the answer")]
struct Stalled;

// === impl Answers ===

impl Answers {
    pub(super) fn new(timeout: Duration, link: Option<Link>) -> Self {
        Self(Arc::new(Shared { timeout, link, awaited: AtomicUsize::new(0), bodies: Mutex::default() }))
    }

    /// Counts a request until the returned value is dropped.
    pub(super) fn begin(&self) -> Awaited {
        self.0.awaited.fetch_add(1, Ordering::Relaxed);
        Awaited(self.clone())
    }

    /// Whether any request still waits for its answer.
    pub(super) fn is_any_awaited(&self) -> bool {
        self.0.awaited.load(Ordering::Relaxed) > 0
    }

    /// Wraps a response body so that it is dropped if the client stops reading it.
    pub(super) fn track(&self, body: Body) -> Body {
        if body.is_end_stream() {
            return body;
        }
        let tracked = Arc::new(Mutex::new(Tracked {
            body: Some(body),
            rest: Bytes::new(),
            unread_since: Some(Instant::now()),
        }));
        let mut bodies = lock(&self.0.bodies);
        let id = bodies.next_id;
        bodies.next_id += 1;
        bodies.open.insert(id, Arc::clone(&tracked));
        Body::new(TrackedBody { answers: self.clone(), id, tracked })
    }

    /// Completes once the client has stopped reading one of its answers.
    pub(super) async fn until_one_stalls(&self) {
        while self.check().await == Reading::All {}
    }

    /// Completes once the client reads none of its answers and waits for no others.
    pub(super) async fn until_all_stall(&self) {
        while self.check().await != Reading::None {}
    }

    async fn check(&self) -> Reading {
        sleep(self.0.timeout / CHECKS_PER_TIMEOUT).await;
        // On a slow link, an answer may be waiting behind others to the same node.
        if self.0.link.as_ref().is_some_and(|link| link.was_delayed_within(self.0.timeout)) {
            return Reading::All;
        }
        self.drop_stalled(Instant::now())
    }

    fn drop_stalled(&self, now: Instant) -> Reading {
        let open: Vec<_> = lock(&self.0.bodies).open.values().map(Arc::clone).collect();
        let stalled =
            open.iter().filter(|tracked| lock(tracked).drop_if_stalled(now, self.0.timeout)).count();
        match stalled {
            0 => Reading::All,
            all if all == open.len() && !self.is_any_awaited() => Reading::None,
            _ => Reading::Some,
        }
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

// === impl Tracked ===

impl Tracked {
    /// Returns the next piece of the body.
    fn poll(&mut self, context: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        let Some(body) = &mut self.body else {
            return Poll::Ready(Some(Err(axum::Error::new(Stalled))));
        };
        let mut frame = if self.rest.is_empty() {
            match ready!(Pin::new(body).poll_frame(context)) {
                Some(Ok(frame)) => frame,
                end @ (Some(Err(_)) | None) => return Poll::Ready(end),
            }
        } else {
            Frame::data(std::mem::take(&mut self.rest))
        };
        if let Some(data) = frame.data_mut()
            && data.len() > PIECE
        {
            self.rest = data.split_off(PIECE);
        }
        Poll::Ready(Some(Ok(frame)))
    }

    /// Returns whether the body has been dropped, now or by an earlier check.
    fn drop_if_stalled(&mut self, now: Instant, timeout: Duration) -> bool {
        if self.unread_since.is_some_and(|since| now.duration_since(since) >= timeout) {
            (self.body, self.rest) = (None, Bytes::new());
        }
        self.body.is_none()
    }
}

// === impl Awaited ===

impl Drop for Awaited {
    fn drop(&mut self) {
        self.0.0.awaited.fetch_sub(1, Ordering::Relaxed);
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
        let mut tracked = lock(&self.tracked);
        let polled = tracked.poll(context);
        tracked.unread_since = polled.is_ready().then(Instant::now);
        polled
    }

    fn is_end_stream(&self) -> bool {
        let tracked = lock(&self.tracked);
        tracked.rest.is_empty() && tracked.body.as_ref().is_some_and(HttpBody::is_end_stream)
    }

    fn size_hint(&self) -> SizeHint {
        let tracked = lock(&self.tracked);
        // Only the size of the whole body matters, for its `Content-Length`.
        let whole = tracked.body.as_ref().filter(|_| tracked.rest.is_empty());
        whole.map_or_else(SizeHint::default, HttpBody::size_hint)
    }
}

impl Drop for TrackedBody {
    fn drop(&mut self) {
        lock(&self.answers.0.bodies).open.remove(&self.id);
    }
}

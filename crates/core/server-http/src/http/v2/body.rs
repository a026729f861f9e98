//! The body of a request: lent to the operation that reads it, and drained afterwards if some of it is unread.
//!
//! If a connection or HTTP/2 stream is closed while the client is still sending, it is reset, and many clients then
//! never see the response. So the rest of a refused request's body is read and dropped, within bounds.

use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use axum::body::Body;
use bytes::{Bytes, BytesMut};
use futures::{Stream, StreamExt};
use gossamer_registry::{Cause, Error};
use http::HeaderMap;
use http::header::EXPECT;
use http_body::Body as _;
use http_body_util::BodyExt;
use tokio::sync::oneshot;
use tokio::time::timeout;

use super::Settings;
use super::error::Failure;

/// A lent body. As a stream, it yields data as it arrives, at the reader's pace. The listener limits how long the
/// sender may take.
pub(super) struct RequestBody {
    body: Body,
    owner: Option<oneshot::Sender<Body>>,
}

/// The lender's half of a loan.
pub(super) struct Loan(Option<oneshot::Receiver<Body>>);

/// Lends `body`. Draining it would prompt a client that waits for `100 Continue` to send it, so such a body is never
/// drained.
pub(super) fn lend(body: Body, headers: &HeaderMap) -> (RequestBody, Loan) {
    let drained = !body.is_end_stream() && !waits(headers);
    let (owner, loan) = drained.then(oneshot::channel).unzip();
    (RequestBody { body, owner }, Loan(loan))
}

fn waits(headers: &HeaderMap) -> bool {
    headers.get(EXPECT).is_some_and(|value| value.as_bytes().eq_ignore_ascii_case(b"100-continue"))
}

// === impl RequestBody ===

impl RequestBody {
    pub(super) fn empty() -> Self {
        Self { body: Body::empty(), owner: None }
    }

    /// Reads the whole body. Fails if it is longer than `max` bytes.
    pub(super) async fn collect(mut self, max: usize) -> Result<Bytes, Failure> {
        let mut content = BytesMut::new();
        while let Some(piece) = self.next().await {
            let piece = piece.map_err(Error::Body)?;
            if content.len() + piece.len() > max {
                return Err(Failure::ManifestTooLarge { limit: max });
            }
            content.extend_from_slice(&piece);
        }
        Ok(content.freeze())
    }
}

impl Stream for RequestBody {
    type Item = Result<Bytes, Cause>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        loop {
            let frame = ready!(Pin::new(&mut self.body).poll_frame(context));
            match frame.map(|frame| frame.map(http_body::Frame::into_data)) {
                Some(Ok(Ok(data))) => return Poll::Ready(Some(Ok(data))),
                Some(Ok(Err(_trailers))) => {}
                Some(Err(error)) => return Poll::Ready(Some(Err(error.into()))),
                None => return Poll::Ready(None),
            }
        }
    }
}

impl Drop for RequestBody {
    fn drop(&mut self) {
        if let Some(owner) = self.owner.take().filter(|_| !self.body.is_end_stream()) {
            let _gone = owner.send(std::mem::take(&mut self.body));
        }
    }
}

// === impl Loan ===

impl Loan {
    /// Reads and drops the rest of the body once its reader is done.
    pub(super) async fn settle(self, settings: &Settings) {
        let Some(mut body) = self.0.and_then(|mut loan| loan.try_recv().ok()) else { return };
        let drained = async {
            let mut bytes = 0;
            while let Some(Ok(frame)) = body.frame().await {
                bytes += frame.data_ref().map_or(0, Bytes::len);
                if bytes as u64 > settings.refused_bytes_max {
                    break;
                }
            }
        };
        let _late = timeout(Duration::from_millis(settings.refused_ms_max), drained).await;
    }
}

#[cfg(test)]
mod tests;

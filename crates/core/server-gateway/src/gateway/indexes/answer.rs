//! An index in memory, with its headers.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use axum::body::Body;
use bytes::Bytes;
use gossamer_oci::files::reusable::Reusable;
use http::{HeaderMap, HeaderValue, Response, StatusCode, header};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::Instant;

use crate::responses::problem::Problem;

/// A plugin cannot make the clocks overflow.
const LIFETIME_MAX: Duration = Duration::from_secs(365 * 24 * 60 * 60);
const HEADER_BYTES: usize = 128;
/// For answers that are being read or sent while all room for kept ones is taken.
const SPARE_BYTES: usize = 16 << 20;

pub(super) struct Answer {
    headers: HeaderMap,
    content: Bytes,
}

/// By both clocks: a minimum age ends by the date, and an upstream is asked again after a duration.
#[derive(Clone, Copy)]
pub(super) struct Moment(Instant, SystemTime);

/// For the content of all answers. One that was replaced counts until its last client has read it.
pub(super) struct Budget(Arc<Semaphore>);

/// Its part of the budget is free again when the last [`Bytes`] of it are dropped.
struct Content {
    bytes: Box<[u8]>,
    _room: OwnedSemaphorePermit,
}

impl Default for Budget {
    fn default() -> Self {
        Self(Arc::new(Semaphore::new(super::BYTES_MAX + SPARE_BYTES)))
    }
}

impl Budget {
    /// None if the answer cannot be kept, or not now.
    pub(super) fn room_for(&self, response: &Response<Body>) -> Option<OwnedSemaphorePermit> {
        let length: usize = response.headers().get(header::CONTENT_LENGTH)?.to_str().ok()?.parse().ok()?;
        if response.status() != StatusCode::OK || length > Reusable::CONTENT_BYTES_MAX {
            return None;
        }
        Arc::clone(&self.0).try_acquire_many_owned(length.try_into().ok()?).ok()
    }
}

impl AsRef<[u8]> for Content {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl Answer {
    /// Copies all of it, since each piece shares its memory with whatever else was read from the connection.
    pub(super) async fn read(response: Response<Body>, room: OwnedSemaphorePermit) -> Result<Self, Problem> {
        let (head, body) = response.into_parts();
        let broken = || Problem::new(StatusCode::BAD_GATEWAY, "the plugin closed the connection early");
        let content = axum::body::to_bytes(body, room.num_permits()).await.map_err(|_| broken())?;
        let mut headers = HeaderMap::new();
        for (name, value) in head.headers.iter().filter(|(name, _)| *name != header::DATE) {
            headers.append(name, HeaderValue::from_bytes(value.as_bytes()).map_err(|_| broken())?);
        }
        Ok(Self { headers, content: Bytes::from_owner(Content { bytes: Box::from(&*content), _room: room }) })
    }

    pub(super) fn response(&self) -> Response<Body> {
        let mut response = Response::new(self.content.clone().into());
        *response.headers_mut() = self.headers.clone();
        response
    }

    pub(super) fn bytes(&self) -> usize {
        self.content.len() + self.headers.values().map(|value| HEADER_BYTES + value.len()).sum::<usize>()
    }
}

/// 304 in place of an answer that the client has.
pub(super) fn unless_known(
    mut response: Response<Body>,
    if_none_match: Option<&HeaderValue>,
) -> Response<Body> {
    let etag = response.headers().get(header::ETAG).and_then(|etag| etag.to_str().ok());
    let known = if_none_match.and_then(|known| known.to_str().ok());
    let is_known = etag.zip(known).is_some_and(|(etag, known)| known.contains(etag.trim_start_matches("W/")));
    if is_known && response.status() == StatusCode::OK {
        *response.status_mut() = StatusCode::NOT_MODIFIED;
        *response.body_mut() = Body::empty();
        for name in [header::CONTENT_LENGTH, header::CONTENT_TYPE, header::CONTENT_ENCODING] {
            response.headers_mut().remove(name);
        }
    }
    response
}

impl Moment {
    pub(super) fn now() -> Self {
        Self(Instant::now(), SystemTime::now())
    }

    pub(super) fn after(self, lifetime: Duration) -> Self {
        let lifetime = lifetime.min(LIFETIME_MAX);
        Self(self.0 + lifetime, self.1 + lifetime)
    }

    pub(super) fn is_before(self, other: Self) -> bool {
        self.0 < other.0 && self.1 < other.1
    }
}

//! The body of a request: streamed to the plugin, unless the policy needs to read it first.

use std::collections::VecDeque;
use std::io;
use std::time::Duration;

use axum::body::Body;
use bytes::{Bytes, BytesMut};
use gossamer_policy::BODY_BYTES_MAX;
use gossamer_server_routing::proxy::ResumedBody;
use http_body::Body as _;
use http_body_util::BodyExt as _;
use tokio::time::timeout;

/// Long enough for a body of the maximum size on the slowest connection worth serving.
const READ_TIMEOUT: Duration = Duration::from_secs(15);

/// A request body, with whatever has been read of it.
pub(super) enum RequestBody {
    Streaming(Body),
    Whole(Bytes),
}

/// Why a body could not be read for the policy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ReadError {
    TooLarge,
    TooSlow,
    BrokenOff,
}

// === impl RequestBody ===

impl RequestBody {
    pub(super) fn new(body: Body) -> Self {
        Self::Streaming(body)
    }

    /// The body as the policy sees it at this point.
    pub(super) fn as_input(&self) -> gossamer_policy::Body {
        match self {
            Self::Streaming(body) if body.is_end_stream() => gossamer_policy::Body::Absent,
            Self::Streaming(_) => gossamer_policy::Body::Unread,
            Self::Whole(bytes) => gossamer_policy::Body::Whole(bytes.clone()),
        }
    }

    /// Reads the whole body, up to [`BODY_BYTES_MAX`]. The plugin still gets every byte, even if this fails: if a
    /// canary's policy cannot read the body, the active version may still forward the request.
    pub(super) async fn read(&mut self) -> Result<(), ReadError> {
        let Self::Streaming(body) = self else { return Ok(()) };
        if body.size_hint().lower() > BODY_BYTES_MAX as u64 {
            return Err(ReadError::TooLarge);
        }
        let mut chunks = VecDeque::new();
        let read = timeout(READ_TIMEOUT, gather(body, &mut chunks)).await;
        if let Err(error) = read.unwrap_or(Err(ReadError::TooSlow)) {
            let rest = std::mem::take(body);
            *self = Self::Streaming(Body::new(ResumedBody { chunks, rest }));
            return Err(error);
        }
        let mut whole = BytesMut::new();
        chunks.iter().for_each(|chunk| whole.extend_from_slice(chunk));
        *self = Self::Whole(whole.freeze());
        Ok(())
    }

    pub(super) fn into_inner(self) -> Body {
        match self {
            Self::Streaming(body) => body,
            Self::Whole(bytes) => Body::from(bytes),
        }
    }
}

/// Reads `body` into `chunks`, until it ends or exceeds the limit.
async fn gather(body: &mut Body, chunks: &mut VecDeque<Bytes>) -> Result<(), ReadError> {
    let mut bytes = 0;
    while let Some(frame) = body.frame().await {
        let Ok(frame) = frame else {
            *body = broken_off(); // if polled again, it would end cleanly and look complete
            return Err(ReadError::BrokenOff);
        };
        let Ok(chunk) = frame.into_data() else { continue };
        bytes += chunk.len();
        chunks.push_back(chunk);
        if bytes > BODY_BYTES_MAX {
            return Err(ReadError::TooLarge);
        }
    }
    Ok(())
}

fn broken_off() -> Body {
    Body::from_stream(futures::stream::iter([Err::<Bytes, _>(io::Error::from(io::ErrorKind::UnexpectedEof))]))
}

#[cfg(test)]
mod tests;

//! Why a request to a plugin instance got no answer.

use std::io;

use axum::body::Body;
use gossamer_node::connect;
use gossamer_wire::NodeId;
use http::Request;

/// Why an instance did not answer.
#[derive(Debug, thiserror::Error)]
pub enum SendError {
    /// Nothing was sent, so another instance can be tried.
    #[error("cannot connect to {node}")]
    Connect {
        node: NodeId,
        #[source]
        source: ConnectError,
    },
    /// Nothing was sent: the instance already has the maximum number of requests.
    #[error("{node} has reached its limit of concurrent requests")]
    Busy { node: NodeId },
    /// The request may have taken effect.
    #[error("{node} did not answer in time")]
    TimedOut { node: NodeId },
    /// The request may have taken effect.
    #[error("{node} closed the connection early")]
    BrokenOff {
        node: NodeId,
        #[source]
        source: hyper::Error,
    },
    /// The instance is not at fault. It was told that the request is incomplete.
    #[error("the client did not send all of its request to {node}")]
    CutShort { node: NodeId },
    /// The request took effect, but the answer is unusable.
    #[error("cannot read the answer of {node}")]
    Answer {
        node: NodeId,
        #[source]
        source: Box<dyn std::error::Error + Send + Sync>,
    },
}

/// Why there is no connection to an instance.
#[derive(Debug, thiserror::Error)]
pub enum ConnectError {
    #[error("connecting took too long")]
    TimedOut,
    #[error("the instance was unreachable a moment ago")]
    UnreachableLately,
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error("the certificate does not belong to the instance")]
    WrongPeer,
    #[error("the HTTP/2 handshake failed")]
    Http(#[source] hyper::Error),
}

/// An error, with the request if it can be sent to another instance.
#[derive(Debug)]
pub struct Failed {
    /// What went wrong.
    pub error: SendError,
    /// How far the request got.
    pub reached: Reached,
    /// The complete request, unless more of its body was sent than is kept.
    pub request: Option<Box<Request<Body>>>,
}

/// How far an unanswered request got.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reached {
    /// It was not sent, or the instance refused its stream without processing it (RFC 9113 section 8.7).
    Nobody,
    /// It may have taken effect.
    Perhaps,
}

impl From<connect::ConnectError> for ConnectError {
    fn from(error: connect::ConnectError) -> Self {
        match error {
            connect::ConnectError::Io(error) => Self::Io(error),
            connect::ConnectError::WrongPeer => Self::WrongPeer,
            connect::ConnectError::Http(error) => Self::Http(error),
        }
    }
}

// === impl Failed ===

impl Failed {
    /// A failure before anything was sent.
    pub(super) fn unsent(error: SendError, request: Request<Body>) -> Self {
        Self { error, reached: Reached::Nobody, request: Some(Box::new(request)) }
    }
}

// === impl Reached ===

impl Reached {
    /// Derives this from the error that ended the stream. A GOAWAY alone proves nothing: once the connection is closed,
    /// it is reported even for streams that were processed.
    pub(super) fn of(error: &hyper::Error) -> Self {
        let h2 = std::error::Error::source(error).and_then(|source| source.downcast_ref::<h2::Error>());
        let is_refused =
            h2.is_some_and(|h2| h2.is_remote() && h2.reason() == Some(h2::Reason::REFUSED_STREAM));
        if is_refused { Self::Nobody } else { Self::Perhaps }
    }
}

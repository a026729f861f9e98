//! How a request reaches a core: over the mesh, or through a router in this process.

use std::time::Duration;

use axum::Router;
use axum::body::Body;
use futures::future::BoxFuture;
use gossamer_wire::NodeId;
use http::{Request, Response, StatusCode};
use tower::ServiceExt as _;

/// Why a core did not answer.
#[derive(Debug, thiserror::Error)]
pub enum TransportError {
    #[error("cannot connect")]
    Connect(#[source] std::io::Error),
    #[error("connecting timed out")]
    Slow,
    /// The peer is not the node that gossip names.
    #[error("another node answers at this address")]
    Stranger,
    #[error("HTTP/2 failed")]
    Http(#[source] hyper::Error),
    #[error("the core is no longer in the view")]
    Gone,
    #[error("the core did not answer in time")]
    Silent,
    #[error("the core answered {0}")]
    Unavailable(StatusCode),
}

/// Access to the cores. Requests carry only a path; the transport adds the rest.
pub(super) trait Transport: Send + Sync + 'static {
    /// The cores to try, in order. Waits a little if there are none.
    fn cores(&self) -> BoxFuture<'_, Vec<NodeId>>;

    /// Sends the request to that core and to no other.
    fn send(
        &self,
        core: NodeId,
        request: Request<Body>,
    ) -> BoxFuture<'_, Result<Response<Body>, TransportError>>;

    /// Whether data has been queued on a slow link to that core within the last `span`.
    fn was_delayed_within(&self, _core: NodeId, _span: Duration) -> bool {
        false
    }
}

/// A router in the place of the only core.
pub(super) struct InProcess {
    node: NodeId,
    registry: Router,
}

// === impl InProcess ===

impl InProcess {
    pub(super) fn new(registry: Router) -> Self {
        Self { node: NodeId::random(), registry }
    }
}

impl Transport for InProcess {
    fn cores(&self) -> BoxFuture<'_, Vec<NodeId>> {
        Box::pin(std::future::ready(vec![self.node]))
    }

    fn send(
        &self,
        _core: NodeId,
        request: Request<Body>,
    ) -> BoxFuture<'_, Result<Response<Body>, TransportError>> {
        let answer = self.registry.clone().oneshot(request);
        Box::pin(async { answer.await.map_err(|never| match never {}) })
    }
}

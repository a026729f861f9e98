//! Serves plain HTTP on a socket of this machine: the agent's commands and metrics, and a sidecar's registry endpoint.

use axum::Router;
use axum::serve::Listener;
use hyper_util::rt::TokioExecutor;
use hyper_util::server::conn::auto::Builder;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tracing::trace;

/// Accepts connections until `stop` is cancelled, and returns once the requests that have begun are answered.
///
/// `axum::serve` does the same, but compiles hyper's server again for each type of socket.
pub(crate) async fn serve(mut listener: impl Listener, router: Router, stop: CancellationToken) {
    // This builds the routes once, instead of for every request.
    let router = router.with_state(());
    let mut server = Builder::new(TokioExecutor::new());
    server.http2().enable_connect_protocol();
    let connections = TaskTracker::new();
    while let Some((stream, _)) = stop.run_until_cancelled(listener.accept()).await {
        let connection =
            gossamer_node::serve::connection(server.clone(), Box::new(stream), router.clone(), stop.clone());
        connections.spawn(async move {
            if let Err(error) = connection.await {
                trace!(%error, "A connection failed");
            }
        });
    }
    drop(listener);
    connections.close();
    connections.wait().await;
}

//! The HTTP server of plugins, agents and health listeners. Their sockets differ, but hyper is compiled once for all.

use std::error::Error;
use std::pin::pin;

use axum::Router;
use futures::future::BoxFuture;
use hyper_util::rt::{TokioExecutor, TokioIo};
use hyper_util::server::conn::auto::Builder;
use hyper_util::service::TowerToHyperService;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_util::sync::CancellationToken;

/// An accepted connection of any kind.
pub trait Stream: AsyncRead + AsyncWrite + Unpin + Send {}

impl<S: AsyncRead + AsyncWrite + Unpin + Send> Stream for S {}

/// Serves requests until the client disconnects, or until `closing` is cancelled and those that have begun are answered.
pub fn connection(
    server: Builder<TokioExecutor>,
    stream: Box<dyn Stream>,
    router: Router,
    closing: CancellationToken,
) -> BoxFuture<'static, Result<(), Box<dyn Error + Send + Sync>>> {
    Box::pin(async move {
        let service = TowerToHyperService::new(router);
        let mut connection = pin!(server.serve_connection(TokioIo::new(stream), service));
        tokio::select! {
            ended = connection.as_mut() => ended,
            () = closing.cancelled() => {
                connection.as_mut().graceful_shutdown();
                connection.await
            }
        }
    })
}

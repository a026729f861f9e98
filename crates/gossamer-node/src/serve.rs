//! The HTTP server of plugins, agents and health listeners. Their sockets differ, but hyper is compiled once for all.

use std::error::Error;
use std::pin::pin;
use std::time::Duration;

use axum::Router;
use futures::future::BoxFuture;
use hyper_util::rt::{TokioExecutor, TokioIo};
use hyper_util::server::conn::auto::Builder;
use hyper_util::service::TowerToHyperService;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio_rustls::server::TlsStream;
use tokio_util::sync::CancellationToken;

use crate::link::{Link, NO_PING_TIMEOUT, Pings, Watched};

/// An accepted connection of any kind.
pub trait Stream: AsyncRead + AsyncWrite + Unpin + Send {}

impl<S: AsyncRead + AsyncWrite + Unpin + Send> Stream for S {}

/// A connection from another node, ready to be served.
pub struct Accepted {
    pub stream: Box<dyn Stream>,
    /// The `keep_alive_timeout` that the server must have. Its `keep_alive_interval` is [`Pings::after`].
    pub ping_timeout: Duration,
}

/// Makes a connection from another node last as long as that node makes progress, and report to `link`. Only a connection
/// that has negotiated HTTP/2 can be watched; any other is left to hyper's timeouts.
pub fn watch(stream: TlsStream<TcpStream>, pings: Pings, link: Link) -> Accepted {
    if stream.get_ref().1.alpn_protocol() != Some(b"h2".as_slice()) {
        return Accepted { stream: Box::new(stream), ping_timeout: pings.answer_max };
    }
    let stream = Watched::new(stream.into(), pings, link);
    Accepted { stream: Box::new(stream), ping_timeout: NO_PING_TIMEOUT }
}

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

//! HTTP/2 over mutual TLS from one node to another, whose certificate must be the expected one.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use axum::body::Body;
use futures::future::BoxFuture;
use gossamer_identity::{Identity, Peer, server_name};
use gossamer_wire::{NodeId, Role};
use hyper::client::conn::http2::{Builder, Connection, SendRequest};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use crate::SyncBoxFuture;

/// Measured: with less, the round-trip time throttles a body, and small frames cost four times as much per byte. While
/// requests wait, a plugin that is gone or hangs is noticed within five seconds.
const FROM_CORE: Limits = Limits {
    stream_bytes: 4 << 20,
    frame_bytes: 64 << 10,
    ping_after: Duration::from_secs(2),
    ping_max: Duration::from_secs(3),
};

/// Hundreds of plugins share a machine, and a busy core is no dead one.
const TO_CORE: Limits = Limits {
    stream_bytes: 1 << 20,
    frame_bytes: 16 << 10,
    ping_after: Duration::from_secs(10),
    ping_max: Duration::from_secs(10),
};

/// How many streams can fill their windows at once.
const FULL_STREAMS: u32 = 4;

struct Limits {
    stream_bytes: u32,
    frame_bytes: u32,
    ping_after: Duration,
    ping_max: Duration,
}

/// The future that drives a connection. Nothing is transferred unless it is polled.
pub type Driver = Connection<TokioIo<TlsStream<TcpStream>>, Body, TokioExecutor>;

type Connected = (SendRequest<Body>, Driver, Peer);

/// Why there is no connection.
#[derive(Debug, thiserror::Error)]
pub enum ConnectError {
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error("another node answers at this address")]
    WrongPeer,
    #[error("the HTTP/2 handshake failed")]
    Http(#[from] hyper::Error),
}

/// Connects to `address`, where `node` must answer, with `role` in its certificate.
pub async fn connect(
    identity: &Identity,
    address: SocketAddr,
    (node, role): (NodeId, &Role),
) -> Result<(SendRequest<Body>, Driver, Peer), ConnectError> {
    handshake(identity, address, node, role).await
}

/// Boxes `driver`, so that it is compiled here instead of in the crate that polls it.
#[doc(hidden)]
pub fn drive(driver: Driver) -> BoxFuture<'static, hyper::Result<()>> {
    Box::pin(driver)
}

fn handshake<'a>(
    identity: &'a Identity,
    address: SocketAddr,
    node: NodeId,
    role: &'a Role,
) -> SyncBoxFuture<'a, Result<Connected, ConnectError>> {
    SyncBoxFuture::new(async move {
        let stream = TcpStream::connect(address).await?;
        stream.set_nodelay(true)?;
        let stream =
            TlsConnector::from(identity.client_config(&[b"h2"])).connect(server_name(), stream).await?;
        let peer = Peer::from_chain(stream.get_ref().1.peer_certificates().unwrap_or_default()).ok();
        let peer = peer
            .filter(|peer| peer.id.node == node && peer.id.role == *role)
            .ok_or(ConnectError::WrongPeer)?;
        let Limits { stream_bytes, frame_bytes, ping_after, ping_max } =
            if *role == Role::Core { TO_CORE } else { FROM_CORE };
        let (sender, driver) = Builder::new(TokioExecutor::new())
            .timer(TokioTimer::new())
            .initial_stream_window_size(stream_bytes)
            .initial_connection_window_size(stream_bytes * FULL_STREAMS)
            .max_frame_size(frame_bytes)
            .keep_alive_interval(ping_after)
            .keep_alive_timeout(ping_max)
            .handshake(TokioIo::new(stream))
            .await?;
        Ok((sender, driver, peer))
    })
}

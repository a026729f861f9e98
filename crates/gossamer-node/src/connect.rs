//! HTTP/2 over mutual TLS from one node to another, whose certificate must be the expected one.

#[cfg(test)]
mod tests;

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
use crate::link::{Link, NO_PING_TIMEOUT, Pings, Watched};

/// Measured: with less, the round-trip time throttles a body, and small frames cost four times as much per byte. While
/// requests wait, a plugin that is gone or hangs is noticed within five seconds.
const FROM_CORE: Limits = Limits {
    stream_bytes: 4 << 20,
    frame_bytes: 64 << 10,
    pings: Pings { after: Duration::from_secs(1), answer_max: Duration::from_secs(4) },
};

/// Hundreds of plugins share a machine, and a busy core is no dead one.
const TO_CORE: Limits = Limits {
    stream_bytes: 1 << 20,
    frame_bytes: 16 << 10,
    pings: Pings { after: Duration::from_secs(10), answer_max: Duration::from_secs(10) },
};

/// How many streams can fill their windows at once.
const FULL_STREAMS: u32 = 4;

struct Limits {
    stream_bytes: u32,
    frame_bytes: u32,
    pings: Pings,
}

/// The future that drives a connection. Nothing is transferred unless it is polled.
pub type Driver = Connection<TokioIo<TlsStream<TcpStream>>, Body, TokioExecutor>;

type Connected = (SendRequest<Body>, Driver, Peer);

/// As `Connected`, with the driver of a watched connection.
type Opened = (SendRequest<Body>, BoxFuture<'static, hyper::Result<()>>, Peer);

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
///
/// The connection ends when a ping is not answered in time, even if the ping only waits behind data on a slow link.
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

/// Like [`connect`], on a TCP connection that is open. The result lasts as long as the peer makes progress, and reports
/// to `link`.
#[doc(hidden)]
pub fn open<'a>(
    identity: &'a Identity,
    stream: TcpStream,
    (node, role): (NodeId, &'a Role),
    link: Link,
) -> SyncBoxFuture<'a, Result<Opened, ConnectError>> {
    SyncBoxFuture::new(async move {
        let (stream, peer) = authenticate(identity, stream, node, role).await?;
        let limits = Limits::towards(role);
        let stream = Watched::new(stream.into(), limits.pings, link);
        let builder = limits.builder(NO_PING_TIMEOUT);
        let (sender, driver) = builder.handshake::<_, Body>(TokioIo::new(stream)).await?;
        let driver: BoxFuture<'static, hyper::Result<()>> = Box::pin(driver);
        Ok((sender, driver, peer))
    })
}

/// The released type [`Driver`] names its stream, so this connection cannot be watched.
fn handshake<'a>(
    identity: &'a Identity,
    address: SocketAddr,
    node: NodeId,
    role: &'a Role,
) -> SyncBoxFuture<'a, Result<Connected, ConnectError>> {
    SyncBoxFuture::new(async move {
        let stream = TcpStream::connect(address).await?;
        let (stream, peer) = authenticate(identity, stream, node, role).await?;
        let limits = Limits::towards(role);
        let builder = limits.builder(limits.pings.answer_max);
        let (sender, driver) = builder.handshake(TokioIo::new(stream)).await?;
        Ok((sender, driver, peer))
    })
}

async fn authenticate(
    identity: &Identity,
    stream: TcpStream,
    node: NodeId,
    role: &Role,
) -> Result<(TlsStream<TcpStream>, Peer), ConnectError> {
    stream.set_nodelay(true)?;
    let stream = TlsConnector::from(identity.client_config(&[b"h2"])).connect(server_name(), stream).await?;
    let peer = Peer::from_chain(stream.get_ref().1.peer_certificates().unwrap_or_default()).ok();
    let peer =
        peer.filter(|peer| peer.id.node == node && peer.id.role == *role).ok_or(ConnectError::WrongPeer)?;
    Ok((stream, peer))
}

// === impl Limits ===

impl Limits {
    fn towards(role: &Role) -> Self {
        if *role == Role::Core { TO_CORE } else { FROM_CORE }
    }

    fn builder(&self, ping_timeout: Duration) -> Builder<TokioExecutor> {
        let mut builder = Builder::new(TokioExecutor::new());
        builder
            .timer(TokioTimer::new())
            .initial_stream_window_size(self.stream_bytes)
            .initial_connection_window_size(self.stream_bytes * FULL_STREAMS)
            .max_frame_size(self.frame_bytes)
            .keep_alive_interval(self.pings.after)
            .keep_alive_timeout(ping_timeout);
        builder
    }
}

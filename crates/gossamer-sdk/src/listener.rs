//! The plugin's listener: HTTP/2 or HTTP/1.1 over mutual TLS, for cores only.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use gossamer_cluster::{until_stale, until_unwelcome};
use gossamer_identity::{ClientAuth, Identity, Peer};
use gossamer_node::link::{Link, Pings};
use gossamer_node::serve::{self, Accepted};
use gossamer_wire::Role;
use hyper_util::rt::{TokioExecutor, TokioTimer};
use hyper_util::server::conn::auto;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tracing::{Instrument as _, debug, info_span, warn};

use crate::forwarding::forwarded_by;

/// Concurrent connections. Only cores connect, and each needs one or two.
const CONNECTIONS_MAX: usize = 256;

/// The supported protocols, in order of preference.
const ALPNS: &[&[u8]] = &[b"h2", b"http/1.1"];

/// How long a peer may take to authenticate.
const HANDSHAKE_MAX: Duration = Duration::from_secs(5);

/// How long a peer may take to send the head of a request.
const HEADER_MAX: Duration = Duration::from_secs(10);

/// A core that is silent for this long is pinged, and has as long again to make progress.
const PINGS: Pings = Pings { after: Duration::from_secs(20), answer_max: Duration::from_secs(20) };

/// Bytes in flight per stream and per connection: an upload through a core should not be slowed down here.
const STREAM_WINDOW: u32 = 1024 * 1024;
const CONNECTION_WINDOW: u32 = 4 * 1024 * 1024;

/// Each frame is passed from task to task. The default is 16 KiB.
const FRAME_BYTES: u32 = 64 * 1024;

/// Concurrent requests per connection.
const STREAMS_MAX: u32 = 256;

/// Pause before accepting again after a failure for lack of descriptors or memory.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// A bound listener, before it serves.
#[derive(Debug)]
pub(crate) struct Listener {
    socket: TcpListener,
    address: SocketAddr,
}

/// Why a connection was closed before its first request.
#[derive(Debug, thiserror::Error)]
enum AuthenticationError {
    #[error("the handshake failed")]
    Handshake(#[source] io::Error),
    #[error("the handshake timed out")]
    TimedOut,
    #[error("the peer has no node certificate")]
    NoCertificate,
    #[error("the peer is {0}, not a core")]
    NotACore(Role),
}

// === impl Listener ===

impl Listener {
    pub(crate) async fn bind(address: SocketAddr) -> io::Result<Self> {
        let socket = TcpListener::bind(address).await?;
        let address = socket.local_addr()?;
        Ok(Self { socket, address })
    }

    pub(crate) fn address(&self) -> SocketAddr {
        self.address
    }

    /// Accepts connections until `shutdown`. Then each connection closes after the requests that it has begun.
    pub(crate) async fn serve(
        self,
        identity: Identity,
        router: Router,
        tasks: TaskTracker,
        shutdown: CancellationToken,
    ) {
        let acceptor = TlsAcceptor::from(identity.server_config(ALPNS, ClientAuth::Required));
        let permits = Arc::new(Semaphore::new(CONNECTIONS_MAX));
        loop {
            let accepted = tokio::select! {
                () = shutdown.cancelled() => return,
                accepted = self.accept(&permits) => accepted,
            };
            let (stream, permit) = match accepted {
                Ok(accepted) => accepted,
                Err(error) => {
                    warn!(%error, "Accepting a connection failed");
                    tokio::time::sleep(ACCEPT_PAUSE).await;
                    continue;
                }
            };
            let (acceptor, router, shutdown) = (acceptor.clone(), router.clone(), shutdown.child_token());
            let identity = identity.clone();
            let span = info_span!("connection", peer = stream.peer_addr().ok().map(tracing::field::display));
            let connection = async move {
                let _permit = permit;
                match authenticate(&acceptor, stream).await {
                    Ok((stream, peer)) => {
                        let router = forwarded_by(peer.id.node, router);
                        let serving = serve_connection(stream, router, shutdown.clone());
                        serve_while_trusted(&identity, &peer, shutdown, serving).await;
                    }
                    Err(error) => debug!(error = &error as &dyn std::error::Error, "Closed a connection"),
                }
            };
            tasks.spawn(connection.instrument(span));
        }
    }

    async fn accept(&self, permits: &Arc<Semaphore>) -> io::Result<(TcpStream, OwnedSemaphorePermit)> {
        let permit = Arc::clone(permits).acquire_owned().await.map_err(io::Error::other)?;
        let (stream, _) = self.socket.accept().await?;
        stream.set_nodelay(true)?;
        Ok((stream, permit))
    }
}

/// Admits cores only.
async fn authenticate(
    acceptor: &TlsAcceptor,
    stream: TcpStream,
) -> Result<(TlsStream<TcpStream>, Peer), AuthenticationError> {
    let handshake = tokio::time::timeout(HANDSHAKE_MAX, acceptor.accept(stream)).await;
    let stream =
        handshake.map_err(|_| AuthenticationError::TimedOut)?.map_err(AuthenticationError::Handshake)?;
    let chain = stream.get_ref().1.peer_certificates().unwrap_or_default();
    let peer = Peer::from_chain(chain).map_err(|_| AuthenticationError::NoCertificate)?;
    match peer.id.role {
        Role::Core => Ok((stream, peer)),
        ref role @ (Role::Plugin(_) | Role::Agent) => Err(AuthenticationError::NotACore(role.clone())),
    }
}

/// Serves until the core disconnects or is no longer trusted. Well before a certificate expires, the core is told to
/// reconnect.
async fn serve_while_trusted(
    identity: &Identity,
    peer: &Peer,
    shutdown: CancellationToken,
    serving: impl Future<Output = ()>,
) {
    let stale = async {
        until_stale(identity, peer).await;
        shutdown.cancel();
        std::future::pending::<()>().await;
    };
    tokio::select! {
        () = serving => {}
        reason = until_unwelcome(identity, peer) => debug!(?reason, "Closed a connection"),
        () = stale => {}
    }
}

async fn serve_connection(stream: TlsStream<TcpStream>, router: Router, shutdown: CancellationToken) {
    let Accepted { stream, ping_timeout } = serve::watch(stream, PINGS, Link::default());
    let mut server = auto::Builder::new(TokioExecutor::new());
    server.http1().timer(TokioTimer::new()).header_read_timeout(HEADER_MAX);
    server
        .http2()
        .timer(TokioTimer::new())
        .initial_stream_window_size(STREAM_WINDOW)
        .initial_connection_window_size(CONNECTION_WINDOW)
        .max_frame_size(FRAME_BYTES)
        .max_concurrent_streams(STREAMS_MAX)
        .keep_alive_interval(PINGS.after)
        .keep_alive_timeout(ping_timeout);
    if let Err(error) = serve::connection(server, stream, router, shutdown).await {
        debug!(%error, "A connection failed");
    }
}

#[cfg(test)]
mod tests;

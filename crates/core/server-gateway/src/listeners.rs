//! The two listeners of a core: HTTP for clients, and HTTP/2 over mutual TLS for the mesh.

mod answers;
mod connection;
pub mod descriptors;
mod heads;
mod idle;
mod measure;
mod mesh;
mod pace;
pub mod path_token;
pub mod proxies;
mod redirect;
mod screen;
#[cfg(test)]
mod tests;
pub mod tls;
mod unread;

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use gossamer_identity::Identity;
use gossamer_peer::Peer;
use gossamer_server_base::{debug, warn};
use rustix::net::sockopt::{set_socket_keepalive, set_tcp_keepidle, set_tcp_keepintvl};
use serde::Deserialize;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use connection::{Connection, Origin, PING_TIMEOUT};
use pace::Patience;
use proxies::Proxies;

/// The pause after a failed accept, which is nearly always caused by a lack of file descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// Connections that wait to be accepted; the kernel lowers it to `net.core.somaxconn`. Beyond tokio's 128, those of a
/// burst would be dropped, and clients try again only after a second.
const QUEUED_MAX: i32 = 65_535;

/// TCP keepalive: the delay before the first probe, and the time between further ones. The kernel gives up after nine.
const KEEPALIVE_AFTER: Duration = Duration::from_secs(60);
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(10);

/// The `[connections]` table of the configuration; it applies to each listener separately.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Config {
    /// How many connections may be open. Further connections wait in the kernel's queue.
    pub open_max: usize,
    /// How long a client may take for the TLS handshake, and from the first byte of a request to the end of its
    /// headers.
    pub header_timeout_ms: u64,
    /// A connection is closed after this long without traffic, unless the core still owes it an answer. It is also
    /// closed when the client has read none of its answers for this long.
    pub idle_timeout_ms: u64,
    /// How many requests may run at once on one HTTP/2 connection. Nodes of the mesh get at least 1024.
    pub streams_max: u32,
    /// The largest size of a request's headers, where each header counts 32 bytes extra. A larger request gets 431.
    pub header_bytes_max: u32,
    /// How long the core waits for the body of a request in total. Arriving data extends this time.
    pub body_grace_ms: u64,
    /// The slowest upload that the core accepts. Whenever this many bytes have arrived, `body_grace_ms` grows by one
    /// second.
    ///
    /// A slower body would hold a connection, a slot at the plugin and an upload to no purpose.
    pub body_bytes_per_second_min: u64,
    /// The longest pause within the body of a request.
    pub body_idle_ms: u64,
}

/// Marks a request that came over TLS, in its extensions.
#[derive(Clone, Copy, Debug)]
pub struct Secured;

/// When the client's certificate expires, in seconds since 1970. In the extensions of its requests.
#[derive(Clone, Copy, Debug)]
pub struct CertificateEnd(pub u64);

/// Marks the requests of another user of this machine, at a listener that is [for its own](Listener::for_own_user).
#[derive(Clone, Copy, Debug)]
pub struct Stranger;

/// A listener that is bound but does not accept connections yet.
#[derive(Debug)]
pub struct Listener {
    tcp: TcpListener,
    address: SocketAddr,
    config: Config,
    proxies: Arc<Proxies>,
    is_for_own_user: bool,
}

/// The protocol of a listener, and how it identifies clients.
#[derive(Clone)]
pub enum ListenerKind {
    /// HTTP/1.1 and HTTP/2 without TLS; clients are identified by their headers.
    Public,
    /// HTTP/1.1 and HTTP/2 over TLS; clients can also be identified by a certificate.
    Secured(Arc<tls::Tls>),
    /// HTTP/2 over mutual TLS; clients are identified by their certificates.
    Mesh(Identity),
}

// === impl Config ===

impl Default for Config {
    fn default() -> Self {
        Self {
            open_max: 8_192,
            header_timeout_ms: 15_000,
            idle_timeout_ms: 75_000,
            streams_max: 128, // the default of nginx; each can hold a plugin's slot, a file and its buffers
            header_bytes_max: 32 << 10, // room for long tokens
            body_grace_ms: 20_000,
            body_bytes_per_second_min: 500, // a sixth of the rate of the slowest modems
            body_idle_ms: 60_000,
        }
    }
}

impl Config {
    fn header_timeout(&self) -> Duration {
        Duration::from_millis(self.header_timeout_ms)
    }

    fn idle_timeout(&self) -> Duration {
        Duration::from_millis(self.idle_timeout_ms)
    }

    /// A client that is there answers the ping, and so is never idle.
    fn ping_after(&self) -> Duration {
        self.idle_timeout() / 2
    }

    fn patience(&self) -> Patience {
        Patience {
            grace: Duration::from_millis(self.body_grace_ms),
            bytes_per_second_min: self.body_bytes_per_second_min,
            silence_max: Duration::from_millis(self.body_idle_ms),
        }
    }
}

// === impl Listener ===

impl Listener {
    /// Binds the address. From now on, the kernel queues connections.
    pub async fn bind(address: SocketAddr, config: Config) -> io::Result<Self> {
        let tcp = TcpListener::bind(address).await?;
        rustix::net::listen(&tcp, QUEUED_MAX)?;
        keep_alive(&tcp)?;
        let address = tcp.local_addr()?;
        Ok(Self { tcp, address, config, proxies: Arc::default(), is_for_own_user: false })
    }

    #[must_use]
    pub fn behind(self, proxies: Proxies) -> Self {
        Self { proxies: Arc::new(proxies), ..self }
    }

    /// Marks every client but root and the user of this process as a [`Stranger`].
    #[must_use]
    pub fn for_own_user(self) -> Self {
        Self { is_for_own_user: true, ..self }
    }

    /// The bound address, with the port that the kernel chose.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Accepts connections until `closing` is cancelled. They run on `connections`; after the cancellation, each
    /// finishes its current requests.
    pub async fn serve(
        self,
        kind: ListenerKind,
        app: Router,
        connections: TaskTracker,
        closing: CancellationToken,
    ) {
        let Self { tcp, address, config, proxies, is_for_own_user } = self;
        let config = Arc::new(config);
        let permits = Arc::new(Semaphore::new(config.open_max));
        while let Some((stream, client)) = accept(&tcp, &closing).await {
            let acquired = closing.run_until_cancelled(Arc::clone(&permits).acquire_owned()).await;
            let Some(Ok(permit)) = acquired else { break };
            let connection = Connection {
                origin: Origin {
                    client,
                    is_stranger: is_for_own_user && !Peer::of(address, client).is_some_and(Peer::is_own_user),
                    is_secured: false,
                    principal: None,
                    certificate_end: None,
                    hop: proxies.hop(client.ip()),
                    tasks: connections.clone(),
                },
                app: app.clone(),
                config: Arc::clone(&config),
                closing: closing.clone(),
                link: None,
                ping_timeout: PING_TIMEOUT,
            };
            spawn(&connections, kind.clone(), stream, connection, permit);
        }
    }
}

/// Serves a connection in a task of its own. Never inlined, so that hyper's server is compiled once, in this crate.
#[inline(never)]
fn spawn(
    tasks: &TaskTracker,
    kind: ListenerKind,
    stream: TcpStream,
    connection: Connection,
    permit: OwnedSemaphorePermit,
) {
    let client = connection.origin.client;
    tasks.spawn(async move {
        let served = match kind {
            ListenerKind::Public => connection.serve(Box::new(stream)).await,
            ListenerKind::Secured(tls) => tls::serve(stream, connection, &tls).await,
            ListenerKind::Mesh(identity) => mesh::serve(stream, connection, &identity).await,
        };
        if let Err(error) = served {
            debug!(%client, %error, "Connection ended early");
        }
        drop(permit);
    });
}

/// Detects clients that disappear while they wait for an answer. Accepted connections inherit these options.
fn keep_alive(tcp: &TcpListener) -> io::Result<()> {
    set_socket_keepalive(tcp, true)?;
    set_tcp_keepidle(tcp, KEEPALIVE_AFTER)?;
    set_tcp_keepintvl(tcp, KEEPALIVE_INTERVAL)?;
    Ok(())
}

/// The next connection, or `None` once `closing` is cancelled.
async fn accept(tcp: &TcpListener, closing: &CancellationToken) -> Option<(TcpStream, SocketAddr)> {
    loop {
        match closing.run_until_cancelled(tcp.accept()).await? {
            Ok((stream, client)) => match stream.set_nodelay(true) {
                Ok(()) => return Some((stream, client)),
                Err(error) => debug!(%client, %error, "Connection was closed before it was accepted"),
            },
            Err(error) => {
                warn!(%error, "Cannot accept connections, will try again");
                tokio::time::sleep(ACCEPT_PAUSE).await;
            }
        }
    }
}

//! The connection to the program: plain HTTP/1.1, streaming in both directions.

use std::io;
use std::task::{Context, Poll};
use std::time::Duration;

use axum::body::Body;
use futures::future::BoxFuture;
use gossamer_drivers::PrivatePort;
use http::uri::{Authority, PathAndQuery, Scheme};
use http::{HeaderValue, Request, Response, Uri, Version, header};
use hyper::body::Incoming;
use hyper_util::client::legacy::connect::{Connected, Connection};
use hyper_util::client::legacy::{Client, Error};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::{TcpStream, UnixStream};
use tower::{BoxError, Service};

use super::address::Address;

/// How long an idle connection is kept. This is shorter than the idle timeout of every common server, the shortest of
/// which (gunicorn) is 2 s, so that no request meets a connection that is just being closed.
const IDLE_MAX: Duration = Duration::from_secs(1);

/// The program is on this machine: it accepts a connection immediately, or its queue is full.
const CONNECT_MAX: Duration = Duration::from_secs(2);

/// An HTTP client for one program. Cheap to clone; all clones share their connections.
#[derive(Clone, Debug)]
pub(super) struct ProgramClient {
    client: Client<Connector, Body>,
    authority: Authority,
}

/// The way to a program. One type for all kinds, so that hyper's client is compiled once.
#[derive(Clone, Debug)]
pub(super) struct Connector {
    pub(super) address: Address,
    /// Present if the address is one of a private network.
    pub(super) private_port: Option<PrivatePort>,
}

pub(super) trait Stream: AsyncRead + AsyncWrite + Connection + Unpin + Send {}

// === impl ProgramClient ===

impl ProgramClient {
    pub(super) fn to(connector: Connector) -> Self {
        let mut builder = Client::builder(TokioExecutor::new());
        builder.pool_timer(TokioTimer::new()).pool_idle_timeout(IDLE_MAX);
        let authority = match &connector.address {
            Address::Loopback(address) => address.to_string().parse().ok(),
            Address::Socket(_) => None,
        };
        let client = builder.build(connector);
        Self { client, authority: authority.unwrap_or_else(|| Authority::from_static("localhost")) }
    }

    /// Sends a request whose URL needs only a path. `Host` is left unchanged.
    pub(super) async fn send(&self, request: Request<Body>) -> Result<Response<Incoming>, Error> {
        self.client.request(self.address(request)).await
    }

    fn address(&self, mut request: Request<Body>) -> Request<Body> {
        let host = request.uri().authority().and_then(|host| HeaderValue::from_str(host.as_str()).ok());
        if let (Some(host), false) = (host, request.headers().contains_key(header::HOST)) {
            request.headers_mut().insert(header::HOST, host);
        }
        let path = request.uri().path_and_query().cloned();
        let path = path.unwrap_or_else(|| PathAndQuery::from_static("/"));
        let uri = Uri::builder().scheme(Scheme::HTTP).authority(self.authority.clone()).path_and_query(path);
        if let Ok(uri) = uri.build() {
            *request.uri_mut() = uri;
        }
        *request.version_mut() = Version::HTTP_11;
        request
    }
}

// === impl Connector ===

impl Connector {
    pub(super) async fn connect(&self) -> io::Result<Box<dyn Stream>> {
        let stream = match (&self.private_port, &self.address) {
            (Some(port), _) => port.connect().await?,
            (None, Address::Loopback(address)) => TcpStream::connect(address).await?,
            (None, Address::Socket(path)) => return Ok(Box::new(UnixStream::connect(path).await?)),
        };
        stream.set_nodelay(true)?;
        Ok(Box::new(stream))
    }

    /// Succeeds if something accepts connections at the address.
    pub(super) async fn listens(&self) -> io::Result<()> {
        self.connect().await.map(drop)
    }

    /// Completes once the program itself has taken a connection, and not only the kernel for it. It gets no request, which
    /// it might not expect: every server closes a connection that its client has ended.
    pub(super) async fn accepts(&self) -> io::Result<()> {
        let mut stream = self.connect().await?;
        // A reset shows as much as an orderly end.
        drop(stream.shutdown().await);
        drop(stream.read_u8().await);
        Ok(())
    }
}

impl Service<Uri> for Connector {
    type Response = TokioIo<Box<dyn Stream>>;
    type Error = BoxError;
    type Future = BoxFuture<'static, Result<Self::Response, BoxError>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), BoxError>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, _: Uri) -> Self::Future {
        let connector = self.clone();
        Box::pin(async move {
            let connected = tokio::time::timeout(CONNECT_MAX, connector.connect()).await;
            Ok(TokioIo::new(connected.map_err(|_| io::Error::from(io::ErrorKind::TimedOut))??))
        })
    }
}

// === impl Stream ===

impl<S: AsyncRead + AsyncWrite + Connection + Unpin + Send> Stream for S {}

impl Connection for Box<dyn Stream> {
    fn connected(&self) -> Connected {
        self.as_ref().connected()
    }
}

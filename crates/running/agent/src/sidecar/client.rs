//! The connection to the program: plain HTTP/1.1, streaming in both directions.

use std::io;
use std::path::PathBuf;
use std::task::{Context, Poll};
use std::time::Duration;

use axum::body::Body;
use futures::future::BoxFuture;
use http::uri::{Authority, PathAndQuery, Scheme};
use http::{HeaderValue, Request, Response, Uri, Version, header};
use hyper::body::Incoming;
use hyper_util::client::legacy::connect::{Connected, Connection, HttpConnector};
use hyper_util::client::legacy::{Client, Error};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::UnixStream;
use tower::{BoxError, Service, ServiceExt as _};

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

/// One type for both kinds of address, so that hyper's client is compiled once.
#[derive(Clone, Debug)]
enum Connector {
    Loopback(HttpConnector),
    Socket(PathBuf),
}

trait Stream: AsyncRead + AsyncWrite + Connection + Unpin + Send {}

// === impl ProgramClient ===

impl ProgramClient {
    pub(super) fn to(address: &Address) -> Self {
        let mut builder = Client::builder(TokioExecutor::new());
        builder.pool_timer(TokioTimer::new()).pool_idle_timeout(IDLE_MAX);
        let (connector, authority) = match address {
            Address::Loopback(address) => {
                let mut connector = HttpConnector::new();
                connector.set_nodelay(true);
                connector.set_connect_timeout(Some(CONNECT_MAX));
                (Connector::Loopback(connector), address.to_string().parse().ok())
            }
            Address::Socket(path) => (Connector::Socket(path.clone()), None),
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
    async fn connect(self, uri: Uri) -> Result<Box<dyn Stream>, BoxError> {
        match self {
            Self::Loopback(connector) => Ok(Box::new(connector.oneshot(uri).await?.into_inner())),
            Self::Socket(path) => {
                let connected = tokio::time::timeout(CONNECT_MAX, UnixStream::connect(path)).await;
                Ok(Box::new(connected.map_err(|_| io::Error::from(io::ErrorKind::TimedOut))??))
            }
        }
    }
}

impl Service<Uri> for Connector {
    type Response = TokioIo<Box<dyn Stream>>;
    type Error = BoxError;
    type Future = BoxFuture<'static, Result<Self::Response, BoxError>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), BoxError>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, uri: Uri) -> Self::Future {
        let connecting = self.clone().connect(uri);
        Box::pin(async move { connecting.await.map(TokioIo::new) })
    }
}

// === impl Stream ===

impl<S: AsyncRead + AsyncWrite + Connection + Unpin + Send> Stream for S {}

impl Connection for Box<dyn Stream> {
    fn connected(&self) -> Connected {
        self.as_ref().connected()
    }
}

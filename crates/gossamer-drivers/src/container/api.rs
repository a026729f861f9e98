//! The part of Docker's Engine API that tasks need: JSON over HTTP on a unix socket. Podman supports it, too.

use std::io;
use std::path::PathBuf;

use bytes::{Bytes, BytesMut};
use futures::FutureExt;
use futures::future::{BoxFuture, Fuse};
use http::{HeaderValue, Method, Request, StatusCode, header};
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::client::conn::http1::{self, SendRequest};
use hyper::upgrade::Upgraded;
use hyper_util::rt::TokioIo;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tokio::net::UnixStream;

use crate::frames::{Frame, Frames};

/// The most bytes to buffer of an incomplete answer. The description of a container is a hundredth of it.
const PENDING_MAX: usize = 4 << 20;

/// A daemon, reached by its socket. Each request has its own connection, so that dropping the request closes it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub(super) struct Api {
    socket: PathBuf,
}

/// Why a request failed.
#[derive(Debug, thiserror::Error)]
pub(super) enum ApiError {
    #[error("{message}")]
    Refused { status: StatusCode, message: String },
    #[error("cannot talk to the daemon at {socket}")]
    Unreachable { socket: String, source: io::Error },
    #[error(
        "only a daemon of this machine can run tasks, not one at {0}: name a unix:// socket in DOCKER_HOST or CONTAINER_HOST"
    )]
    Remote(String),
    #[error("the daemon's answer is incomplete")]
    Broken(#[from] hyper::Error),
    #[error("cannot parse the daemon's answer: {0}")]
    Unexpected(String),
}

/// A bidirectional connection to a process that the daemon runs.
pub(super) type RawStream = TokioIo<Upgraded>;

type Connection = http1::Connection<TokioIo<UnixStream>, Full<Bytes>>;

/// An answer that is still being received.
pub(super) struct Answer {
    body: Incoming,
    /// Must be polled to receive the body.
    connection: Fuse<BoxFuture<'static, ()>>,
    pending: BytesMut,
    frames: Frames,
}

// === impl Api ===

impl Api {
    pub(super) fn new(socket: PathBuf) -> Self {
        Self { socket }
    }

    pub(super) async fn get(&self, path: &str) -> Result<Value, ApiError> {
        self.ask(Method::GET, path, None).await?.whole().await
    }

    pub(super) async fn post(&self, path: &str, body: Option<Value>) -> Result<Value, ApiError> {
        self.ask(Method::POST, path, body).await?.whole().await
    }

    pub(super) async fn delete(&self, path: &str) -> Result<Value, ApiError> {
        self.ask(Method::DELETE, path, None).await?.whole().await
    }

    /// Sends a request and returns the answer as soon as it begins, if it is a success.
    pub(super) async fn ask(
        &self,
        method: Method,
        path: &str,
        body: Option<Value>,
    ) -> Result<Answer, ApiError> {
        self.send(request(method, path, body)?).await
    }

    /// Like [`ask`](Self::ask), with the value of `X-Registry-Auth`.
    pub(super) async fn pull(&self, path: &str, login: Option<HeaderValue>) -> Result<Answer, ApiError> {
        let mut request = request(Method::POST, path, None)?;
        request
            .headers_mut()
            .extend(login.map(|login| (header::HeaderName::from_static("x-registry-auth"), login)));
        self.send(request).await
    }

    async fn send(&self, request: Request<Full<Bytes>>) -> Result<Answer, ApiError> {
        let (mut sender, connection) = self.connect().await?;
        // Errors of the connection also show up as errors of the answer.
        let mut connection = connection.map(|_| ()).boxed().fuse();
        let mut response = std::pin::pin!(sender.send_request(request));
        let response = loop {
            tokio::select! {
                biased;
                response = &mut response => break response?,
                () = &mut connection => {}
            }
        };
        let (head, body) = response.into_parts();
        let answer = Answer::new(body, connection);
        if head.status.is_success() || head.status == StatusCode::NOT_MODIFIED {
            return Ok(answer);
        }
        Err(answer.refusal(head.status).await)
    }

    /// Requests a connection on which both sides send raw data, instead of an answer. (Engine API, "Hijacking")
    pub(super) async fn open(&self, path: &str, body: Value) -> Result<RawStream, ApiError> {
        let (mut sender, connection) = self.connect().await?;
        let mut request = request(Method::POST, path, Some(body))?;
        request.headers_mut().insert(header::CONNECTION, HeaderValue::from_static("Upgrade"));
        request.headers_mut().insert(header::UPGRADE, HeaderValue::from_static("tcp"));
        // The connection closes when its sender is dropped.
        let opened = async move {
            let response = sender.send_request(request).await?;
            if response.status() == StatusCode::SWITCHING_PROTOCOLS {
                return Ok(TokioIo::new(hyper::upgrade::on(response).await?));
            }
            let (head, body) = response.into_parts();
            Err(Answer::new(body, Fuse::terminated()).refusal(head.status).await)
        };
        let (opened, _) = tokio::join!(opened, connection.with_upgrades());
        opened
    }

    async fn connect(&self) -> Result<(SendRequest<Full<Bytes>>, Connection), ApiError> {
        if let Some(scheme) = self.socket.to_str().filter(|text| text.ends_with("://")) {
            return Err(ApiError::Remote(scheme.to_owned()));
        }
        let unreachable =
            |source| ApiError::Unreachable { socket: self.socket.display().to_string(), source };
        let stream = UnixStream::connect(&self.socket).await.map_err(unreachable)?;
        Ok(http1::handshake(TokioIo::new(stream)).await?)
    }
}

fn request(method: Method, path: &str, body: Option<Value>) -> Result<Request<Full<Bytes>>, ApiError> {
    Request::builder()
        .method(method)
        .uri(path)
        .header(header::HOST, "docker")
        .header(header::CONTENT_TYPE, "application/json")
        .body(Full::new(Bytes::from(body.map(|body| body.to_string()).unwrap_or_default())))
        .map_err(unexpected)
}

// === impl Answer ===

impl Answer {
    fn new(body: Incoming, connection: Fuse<BoxFuture<'static, ()>>) -> Self {
        Self { body, connection, pending: BytesMut::new(), frames: Frames::default() }
    }

    /// Returns the daemon's error message.
    async fn refusal(self, status: StatusCode) -> ApiError {
        let said = self.whole().await.unwrap_or_default();
        let message = said.get("message").and_then(Value::as_str).unwrap_or("no reason given").to_owned();
        ApiError::Refused { status, message }
    }

    /// Returns the next line, which is a JSON document of its own.
    pub(super) async fn line(&mut self) -> Result<Option<Value>, ApiError> {
        loop {
            if let Some(end) = self.pending.iter().position(|byte| *byte == b'\n') {
                return parsed(&self.pending.split_to(end + 1)).map(Some);
            }
            match self.chunk().await? {
                Some(chunk) => self.hold(&chunk)?,
                None if self.pending.is_empty() => return Ok(None),
                None => return parsed(&std::mem::take(&mut self.pending)).map(Some),
            }
        }
    }

    /// Returns the next chunk of a program's output.
    pub(super) async fn frame(&mut self) -> Result<Option<Frame>, ApiError> {
        loop {
            if let Some(frame) = self.frames.take() {
                return Ok(Some(frame));
            }
            let Some(chunk) = self.chunk().await? else { return Ok(None) };
            self.frames.push(&chunk).map_err(unexpected)?;
        }
    }

    async fn whole(mut self) -> Result<Value, ApiError> {
        while let Some(chunk) = self.chunk().await? {
            self.hold(&chunk)?;
        }
        if self.pending.iter().all(u8::is_ascii_whitespace) { Ok(Value::Null) } else { parsed(&self.pending) }
    }

    fn hold(&mut self, chunk: &[u8]) -> Result<(), ApiError> {
        self.pending.extend_from_slice(chunk);
        if self.pending.len() > PENDING_MAX {
            return Err(ApiError::Unexpected(format!("more than {PENDING_MAX} bytes in one piece")));
        }
        Ok(())
    }

    async fn chunk(&mut self) -> Result<Option<Bytes>, ApiError> {
        loop {
            let frame = tokio::select! {
                biased;
                frame = self.body.frame() => frame.transpose()?,
                () = &mut self.connection => continue,
            };
            match frame.map(hyper::body::Frame::into_data) {
                Some(Ok(data)) => return Ok(Some(data)),
                Some(Err(_trailers)) => {}
                None => return Ok(None),
            }
        }
    }
}

// === impl ApiError ===

impl ApiError {
    pub(super) fn status(&self) -> Option<StatusCode> {
        if let Self::Refused { status, .. } = self { Some(*status) } else { None }
    }
}

/// For `map_err`.
pub(super) fn unexpected(error: impl ToString) -> ApiError {
    ApiError::Unexpected(error.to_string())
}

/// Encodes one part of a path or query.
pub(super) fn part(text: &str) -> String {
    utf8_percent_encode(text, NON_ALPHANUMERIC).to_string()
}

fn parsed(bytes: &[u8]) -> Result<Value, ApiError> {
    serde_json::from_slice(bytes).map_err(unexpected)
}

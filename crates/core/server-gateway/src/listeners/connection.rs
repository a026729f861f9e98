//! Serves one HTTP connection, from its first byte to its last request.

use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::response::IntoResponse;
use gossamer_node::link::Link;
use gossamer_node::serve::Stream;
use gossamer_oci::refusal::Code;
use gossamer_server_access::access::{LastLogin, Principal};
use gossamer_server_base::extensions::ClientAddress;
use http::header::{CONNECTION, HeaderMap, HeaderValue};
use http::{Request, Response, StatusCode, Version};
use http_body::Body as _;
use hyper::body::Incoming;
use hyper::ext::ReasonPhrase;
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::conn::auto::Builder;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tower::Service as _;

use super::answers::Answers;
use super::idle::Idle;
use super::pace::{Paced, Patience};
use super::path_token::PathToken;
use super::proxies::Hop;
use super::screen::{Screen, Verdict, screen};
use super::unread::{Unread, lingering};
use super::{CertificateEnd, Config, Secured};
use crate::responses::problem::Problem;

/// The default of 64 KiB throttles uploads to one window per round trip.
const STREAM_WINDOW_BYTES: u32 = 1 << 20;
const CONNECTION_WINDOW_BYTES: u32 = 4 << 20;

/// Each frame is passed from task to task. The default is 16 KiB.
const FRAME_BYTES: u32 = 64 << 10;

/// The overhead counted for each header, in addition to its name and value (RFC 9113, section 6.5.2).
const HEADER_OVERHEAD_BYTES: usize = 32;

/// How long an HTTP/2 client may leave a ping unanswered.
pub(super) const PING_TIMEOUT: Duration = Duration::from_secs(10);

/// Why a connection ended prematurely.
pub(super) type Ended = Box<dyn std::error::Error + Send + Sync>;

/// What is known about the client before its first request.
#[derive(Clone, Debug)]
pub(super) struct Origin {
    pub(super) client: SocketAddr,
    pub(super) is_stranger: bool,
    pub(super) is_secured: bool,
    pub(super) principal: Option<Principal>,
    pub(super) certificate_end: Option<CertificateEnd>,
    pub(super) hop: Option<Hop>,
    /// For changes that outlive the connection. A core that stops waits for them.
    pub(super) tasks: TaskTracker,
}

/// An accepted connection, with all that is needed to serve it.
pub(super) struct Connection {
    pub(super) origin: Origin,
    pub(super) app: Router,
    pub(super) config: Arc<Config>,
    pub(super) closing: CancellationToken,
    /// Only for a node of the mesh. It is not taken for a slow client while its link is delayed.
    pub(super) link: Option<Link>,
    pub(super) ping_timeout: Duration,
}

// === impl Origin ===

impl Origin {
    fn describe(&self, request: &mut Request<Incoming>) {
        let client = self.hop.as_ref().map_or(self.client, |hop| hop.client(self.client, request.headers()));
        if !request.method().is_safe() {
            request.extensions_mut().insert(self.tasks.clone());
        }
        let extensions = request.extensions_mut();
        extensions.insert(ClientAddress(client));
        if let Some(principal) = self.principal.clone() {
            extensions.insert(principal);
        }
        if let Some(end) = self.certificate_end {
            extensions.insert(end);
        }
        if let Some(hop) = self.hop.clone() {
            extensions.insert(hop);
        }
        if self.is_stranger {
            extensions.insert(super::Stranger);
        }
        if self.is_secured {
            extensions.insert(Secured);
        }
    }
}

// === impl Connection ===

impl Connection {
    /// Serves requests until the client disconnects, idles or stops reading for too long, or until `closing` is cancelled
    /// and the last request is answered.
    pub(super) async fn serve(self, stream: Box<dyn Stream>) -> Result<(), Ended> {
        let Self { origin, app, config, closing, link, ping_timeout } = self;
        let (screen, verdict, comes_back) = screen(stream);
        let has_refused_upload = Arc::<AtomicBool>::default();
        let state = ConnectionState {
            has_refused_upload: Arc::clone(&has_refused_upload),
            origin,
            verdict,
            login: LastLogin::default(),
            requests: Arc::default(),
            header_bytes_max: config.header_bytes_max,
            patience: config.patience(),
            answers: Answers::new(config.idle_timeout(), link.clone()),
            link,
        };
        let stream = TokioIo::new(Idle::new(screen, config.idle_timeout(), state.answers.clone()));
        let ended = converse(&builder(&config, ping_timeout), stream, state, app, closing.clone()).await;
        if !closing.is_cancelled() {
            if has_refused_upload.load(Ordering::Relaxed) {
                closing.run_until_cancelled(comes_back.discard_upload()).await;
            } else {
                comes_back.linger().await;
            }
        }
        ended
    }
}

async fn converse(
    builder: &Builder<TokioExecutor>,
    stream: TokioIo<Idle<Screen<Box<dyn Stream>>>>,
    state: ConnectionState,
    app: Router,
    closing: CancellationToken,
) -> Result<(), Ended> {
    let answers = state.answers.clone();
    let service = service_fn(move |mut request: Request<Incoming>| {
        let refusal = state.refusal(&request);
        PathToken::conceal(&mut request);
        let measure = super::measure::Measure::begin(&mut request);
        state.origin.describe(&mut request);
        request.extensions_mut().insert(state.login.clone());
        let patience = state.patience;
        let link = state.link.clone();
        let answers = state.answers.clone();
        let awaited = state.answers.begin();
        let has_refused_upload =
            (!request.body().is_end_stream()).then(|| Arc::clone(&state.has_refused_upload));
        let mut app = app.clone();
        async move {
            let is_http2 = request.version() == Version::HTTP_2;
            let lingers = is_http2 && link.is_none();
            let mut request = request.map(|body| paced(body, patience, link));
            if lingers {
                request = request.map(lingering);
            }
            let unread = refusal.is_none().then(|| Unread::watch(&mut request)).flatten();
            let Ok(mut response) = match refusal {
                Some(refusal) => Ok(refusal),
                None => app.call(request).await,
            };
            drop(awaited);
            response = Code::ensure(response);
            measure.end(response.status());
            if let Some((unread, has_refused_upload)) = unread.zip(has_refused_upload) {
                unread.announce(response.headers_mut());
                let has_reason = response.extensions().get::<ReasonPhrase>().is_some();
                has_refused_upload.store(has_reason, Ordering::Relaxed);
            }
            Ok::<_, Infallible>(if is_http2 { response.map(|body| answers.track(body)) } else { response })
        }
    });
    let connection = builder.serve_connection(stream, service);
    tokio::pin!(connection);
    tokio::select! {
        ended = connection.as_mut() => return ended,
        () = closing.cancelled() => {}
        () = answers.until_one_stalls() => {}
    }
    connection.as_mut().graceful_shutdown();
    tokio::select! {
        ended = connection => ended,
        () = answers.until_all_stall() => Err("the client reads none of its answers".into()),
    }
}

fn paced(body: Incoming, patience: Patience, link: Option<Link>) -> Body {
    if body.is_end_stream() { Body::empty() } else { Body::new(Paced::new(body, patience, link)) }
}

/// What applies to every request of a connection.
struct ConnectionState {
    origin: Origin,
    verdict: Verdict,
    login: LastLogin,
    requests: Arc<AtomicU64>,
    /// Whether the last request with a body was refused with a reason for a package client.
    has_refused_upload: Arc<AtomicBool>,
    header_bytes_max: u32,
    patience: Patience,
    answers: Answers,
    link: Option<Link>,
}

// === impl ConnectionState ===

impl ConnectionState {
    /// The response that refuses the request, if it must be refused.
    fn refusal(&self, request: &Request<Incoming>) -> Option<Response<Body>> {
        let number = self.requests.fetch_add(1, Ordering::Relaxed);
        if self.verdict.is_on(number) {
            let detail = "Content-Length and Transfer-Encoding contradict each other";
            return Some(closing(Problem::new(StatusCode::BAD_REQUEST, detail)));
        }
        let bytes = header_bytes(request.headers());
        if bytes > self.header_bytes_max as usize {
            let detail = format!("the headers can have at most {} bytes", self.header_bytes_max);
            return Some(closing(Problem::new(StatusCode::REQUEST_HEADER_FIELDS_TOO_LARGE, detail)));
        }
        None
    }
}

fn header_bytes(headers: &HeaderMap) -> usize {
    headers.iter().map(|(name, value)| name.as_str().len() + value.len() + HEADER_OVERHEAD_BYTES).sum()
}

/// The last response on an HTTP/1.1 connection. HTTP/2 does not have this header, and hyper drops it there.
fn closing(problem: Problem) -> Response<Body> {
    let mut response = problem.into_response();
    response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
    response
}

fn builder(config: &Config, ping_timeout: Duration) -> Builder<TokioExecutor> {
    let mut builder = Builder::new(TokioExecutor::new());
    builder.http1().timer(TokioTimer::new()).header_read_timeout(config.header_timeout());
    builder
        .http2()
        .timer(TokioTimer::new())
        .keep_alive_interval(config.ping_after())
        .keep_alive_timeout(ping_timeout)
        .initial_stream_window_size(STREAM_WINDOW_BYTES)
        .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
        .max_frame_size(FRAME_BYTES)
        .max_concurrent_streams(config.streams_max)
        .max_header_list_size(config.header_bytes_max);
    builder
}

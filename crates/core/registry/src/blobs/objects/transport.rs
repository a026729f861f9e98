//! The HTTP client below `object_store`: limits how long a store may be idle instead of how long a request may take.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use futures::future::{Either, select};
use http::uri::PathAndQuery;
use http::{Method, Uri};
use http_body_util::{BodyExt, Limited, StreamBody};
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpRequestBody, HttpResponse,
    HttpResponseBody, HttpService, ReqwestConnector,
};
use object_store::{ClientConfigKey, ClientOptions};
use tokio::time::{sleep, timeout};

use super::failure::{ErrorResponse, TimedOut, generic};
use super::probe::LastWrite;

/// How long a store may be idle, unless the option `timeout` sets it: clients get their 503 before they give up.
pub(super) const IDLE: &str = "15s";

/// How long a store may take to copy an object or to join its parts: 5 GiB at 3 MiB/s.
const ASSEMBLY_MAX: Duration = Duration::from_secs(30 * 60);

/// The progress of a request's body cannot be observed here, so it gets the time that it needs at this rate.
const UPLOAD_BYTES_PER_SECOND_MIN: u64 = 16 << 10;

/// How much longer the second attempt waits, in case the first one was slow and not lost.
const SECOND_ATTEMPT_FACTOR: u32 = 3;

const ERROR_BYTES_MAX: usize = 64 << 10;

const PROXIES: [&str; 3] = ["http_proxy", "https_proxy", "all_proxy"];
const LOOPBACK: &str = "localhost,127.0.0.0/8,::1";

const COPY_HEADERS: [&str; 3] = ["x-amz-copy-source", "x-goog-copy-source", "x-ms-copy-source"];

#[derive(Debug)]
pub(super) struct Connector(pub(super) Arc<LastWrite>);

#[derive(Debug)]
struct Transport {
    client: HttpClient,
    /// For this machine, which a proxy cannot reach.
    direct: Option<HttpClient>,
    idle: Duration,
    last_write: Arc<LastWrite>,
}

// === impl Connector ===

impl HttpConnector for Connector {
    fn connect(&self, options: &ClientOptions) -> object_store::Result<HttpClient> {
        let keys = [ClientConfigKey::ReadTimeout, ClientConfigKey::Timeout];
        let text = keys.iter().find_map(|key| options.get_config_value(key)).unwrap_or_else(|| IDLE.into());
        let idle = humantime::parse_duration(&text).ok().filter(|idle| !idle.is_zero());
        let idle =
            idle.ok_or_else(|| generic(format!("timeout must be a time such as {IDLE}, not {text}")))?;
        let options = options.clone().with_timeout_disabled().with_read_timeout_disabled();
        let client = ReqwestConnector::default().connect(&options)?;
        // object_store ignores the environment's proxies only if it has one of its own. This one is never asked.
        let excepted = options.with_proxy_url("http://proxy.invalid").with_proxy_excludes(LOOPBACK);
        let has_proxy =
            std::env::vars_os().any(|(name, _)| PROXIES.iter().any(|proxy| name.eq_ignore_ascii_case(proxy)));
        let direct = has_proxy.then(|| ReqwestConnector::default().connect(&excepted)).transpose()?;
        Ok(HttpClient::new(Transport { client, direct, idle, last_write: Arc::clone(&self.0) }))
    }
}

// === impl Transport ===

#[async_trait]
impl HttpService for Transport {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let answered = match select(pin!(self.send(&request)), pin!(self.unresponsive(request.uri()))).await {
            Either::Left((answered, _)) => answered,
            Either::Right(_) => Err(timed_out(self.idle)),
        };
        let is_failed =
            |response: &HttpResponse| !request.method().is_safe() && !response.status().is_success();
        if answered.as_ref().map_or(true, is_failed) {
            self.last_write.forget();
        }
        answered
    }
}

impl Transport {
    fn client(&self, uri: &Uri) -> &HttpClient {
        let host = uri.host().unwrap_or_default().trim_matches(['[', ']']);
        let is_loopback =
            || host == "localhost" || host.parse().is_ok_and(|ip: std::net::IpAddr| ip.is_loopback());
        self.direct.as_ref().filter(|_| is_loopback()).unwrap_or(&self.client)
    }

    /// Sends the request, and once more if it gets no answer. That is safe, because no object is ever modified.
    async fn send(&self, request: &HttpRequest) -> Result<HttpResponse, HttpError> {
        let idle = if is_assembly(request) { ASSEMBLY_MAX.max(self.idle) } else { self.idle };
        let upload =
            Duration::from_secs(request.body().content_length() as u64 / UPLOAD_BYTES_PER_SECOND_MIN);
        let mut failure = timed_out(idle);
        for factor in [1, SECOND_ATTEMPT_FACTOR] {
            let limit = idle.saturating_mul(factor).saturating_add(upload);
            failure = match timeout(limit, self.client(request.uri()).execute(request.clone())).await {
                Ok(Ok(response)) => return checked(response.map(|body| with_idle_limit(body, idle))).await,
                Ok(Err(error)) if error.kind() == HttpErrorKind::Timeout => permanent(error),
                Ok(Err(error)) => return Err(error),
                Err(_) => timed_out(limit),
            };
        }
        Err(failure)
    }

    /// Returns once the server answers nothing at all, which tells a frozen store from a slow request. A refusal is an
    /// answer too, so no credentials are needed.
    async fn unresponsive(&self, uri: &Uri) {
        loop {
            sleep(self.idle / 4).await;
            let mut root = uri.clone().into_parts();
            root.path_and_query = Some(PathAndQuery::from_static("/"));
            let mut ping = HttpRequest::new(HttpRequestBody::empty());
            *ping.method_mut() = Method::HEAD;
            *ping.uri_mut() = Uri::from_parts(root).unwrap_or_else(|_| uri.clone());
            if timeout(self.idle - self.idle / 4, self.client(uri).execute(ping)).await.is_err() {
                return;
            }
        }
    }
}

/// Whether the store answers only after it has copied an object or joined its parts.
fn is_assembly(request: &HttpRequest) -> bool {
    let query = request.uri().query().unwrap_or_default();
    COPY_HEADERS.iter().any(|name| request.headers().contains_key(*name))
        || (request.method() == Method::POST && query.contains("uploadId="))
        || query.contains("comp=blocklist")
}

/// Turns the responses that `object_store` would misread into errors.
async fn checked(response: HttpResponse) -> Result<HttpResponse, HttpError> {
    let status = response.status();
    // Azure may finish a copy later, and reports the full size meanwhile.
    if response.headers().get("x-ms-copy-status").is_some_and(|copy| copy != "success") {
        return Err(permanent(ErrorResponse::parse(status, "the copy is not complete")));
    }
    if !status.is_client_error() && !status.is_server_error() {
        return Ok(response);
    }
    let (head, body) = response.into_parts();
    let body =
        Limited::new(body, ERROR_BYTES_MAX).collect().await.map(|body| body.to_bytes()).unwrap_or_default();
    let error = ErrorResponse::parse(status, &String::from_utf8_lossy(&body));
    if error.is_told_by_status() {
        Ok(HttpResponse::from_parts(head, error.to_string().into()))
    } else if error.is_transient() {
        Err(HttpError::new(HttpErrorKind::Request, error))
    } else {
        Err(permanent(error))
    }
}

/// Only time spent waiting for the store counts, not the time that a slow client takes for each piece.
fn with_idle_limit(body: HttpResponseBody, idle: Duration) -> HttpResponseBody {
    HttpResponseBody::new(StreamBody::new(futures::stream::try_unfold(body, move |mut body| async move {
        let frame = timeout(idle, body.frame()).await.map_err(|_| timed_out(idle))?;
        Ok(frame.transpose()?.map(|frame| (frame, body)))
    })))
}

fn timed_out(limit: Duration) -> HttpError {
    permanent(TimedOut(limit))
}

/// An error of the kind that `object_store` does not retry.
fn permanent(error: impl std::error::Error + Send + Sync + 'static) -> HttpError {
    HttpError::new(HttpErrorKind::Unknown, error)
}

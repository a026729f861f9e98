//! Delivers events over HTTP.

mod config;
mod stored;

use std::io::ErrorKind;
use std::net::IpAddr;
use std::time::Duration;

use gossamer_egress::{Forbidden, Guard, Routes, Settings, Trust};
use gossamer_events::{Event, LogId, Summary, TimelineId};
use http::StatusCode;
use reqwest::{Client, Response};
use time::OffsetDateTime;
use url::{Host, Url};

use crate::envelope::Envelope;
use crate::signature::{self, Secrets};
use crate::sink::{Attempt, DeliveryError, OpenError, Sink};
use gossamer_failure::chain;

pub use self::config::WebhookConfig;
pub(crate) use self::config::manifest_bytes_max;
pub use self::stored::StoredWebhook;

/// Long enough for a receiver on another continent, short enough that an unreachable one costs little.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// How much of an answer is read: enough for an error message. The rest is ignored.
const ANSWER_BYTES_MAX: usize = 4 * 1024;

/// How much of a receiver's error message is kept.
const REASON_CHARS_MAX: usize = 200;

/// A shorter part of a URL is no secret, and may be a word of an error message.
const SECRET_PART_BYTES_MIN: usize = 12;

/// Idle time after which a connection is closed.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);

/// A receiver of events over HTTP.
///
/// Redirects are not followed: the receiver is the one that the operator has named.
#[derive(Clone, Debug)]
pub struct Webhook {
    client: Client,
    config: WebhookConfig,
    routes: Routes,
    envelope: Envelope,
    /// Without any, requests are not signed.
    secrets: Option<Secrets>,
}

/// A URL as anybody may see it. Those of chat services have a secret in their path.
pub fn without_path(url: &str) -> String {
    Url::parse(url).map(|url| format!("{}/…", url.origin().ascii_serialization())).unwrap_or_default()
}

// === impl WebhookConfig ===

impl WebhookConfig {
    fn open_with(
        self,
        mesh: &str,
        secrets: Option<Secrets>,
        settings: Settings,
        trust: Option<Trust>,
    ) -> Result<Webhook, OpenError> {
        let failed = |source| OpenError::Tls { sink: self.name.clone(), source };
        let guard = Guard::allowing(self.allow.clone());
        let timeout = self.timeout();
        let routes = Routes::new(guard, settings.loopback_direct(), trust, move || {
            Client::builder()
                .user_agent(concat!("gossamer/", env!("CARGO_PKG_VERSION")))
                .connect_timeout(CONNECT_TIMEOUT)
                .timeout(timeout)
                .pool_idle_timeout(IDLE_TIMEOUT)
                .tcp_nodelay(true)
        });
        let client = routes.client(self.url.as_url()).map_err(|error| failed(error.into()))?;
        let envelope =
            Envelope { mesh: mesh.to_owned(), mode: self.mode, manifest_bytes_max: self.manifest_bytes_max };
        Ok(Webhook { client, routes, envelope, secrets, config: self })
    }

    /// The IP address in the URL, if any. A connection to it does not use the resolver.
    fn literal(&self) -> Option<IpAddr> {
        match self.url.as_url().host()? {
            Host::Ipv4(address) => Some(address.into()),
            Host::Ipv6(address) => Some(address.into()),
            Host::Domain(_) => None,
        }
    }
}

// === impl Webhook ===

impl Webhook {
    pub fn config(&self) -> &WebhookConfig {
        &self.config
    }
}

impl Sink for Webhook {
    async fn deliver(&self, log: LogId, event: &Event) -> Result<(), DeliveryError> {
        self.deliver_in(log, TimelineId::first_of(log), event).await
    }

    async fn deliver_in(&self, log: LogId, timeline: TimelineId, event: &Event) -> Result<(), DeliveryError> {
        self.deliver_summarised(log, timeline, event, &Summary::of(event)).await
    }

    async fn deliver_summarised(
        &self,
        log: LogId,
        timeline: TimelineId,
        event: &Event,
        summary: &Summary,
    ) -> Result<(), DeliveryError> {
        self.attempt(log, timeline, event, summary).await.result
    }

    async fn attempt(&self, log: LogId, timeline: TimelineId, event: &Event, summary: &Summary) -> Attempt {
        let answer = match self.post(log, timeline, event, summary).await {
            Ok(answer) => answer,
            Err(error) => return Attempt::without_answer(Err(error)),
        };
        let status = answer.status();
        let body = hide_url(&read_body(answer).await, self.config.url.as_url());
        let answer = Some((status.as_u16(), first_words(body.as_bytes())));
        Attempt { result: check_answer(status, body.as_bytes()), answer }
    }
}

impl Webhook {
    async fn post(
        &self,
        log: LogId,
        timeline: TimelineId,
        event: &Event,
        summary: &Summary,
    ) -> Result<Response, DeliveryError> {
        let checked = self.routes.check(self.config.url.as_url()).await;
        checked.map_err(|error| DeliveryError::Unreachable { reason: error.to_string() })?;
        let message = self.envelope.wrap_summarised(log, timeline, event, summary).map_err(|error| {
            DeliveryError::Refused { reason: format!("cannot write the event as JSON: {error}") }
        })?;
        let timestamp = OffsetDateTime::now_utc().unix_timestamp();
        let signature =
            self.secrets.as_ref().map(|secrets| secrets.sign(&message.id, timestamp, &message.body));
        let mut request = self.client.post(self.config.url.as_url().clone());
        for (name, value) in message.headers {
            request = request.header(name, value);
        }
        if let Some(signature) = signature {
            request = request.header(signature::SIGNATURE, signature);
        }
        let request = request
            .header(signature::ID, message.id)
            .header(signature::TIMESTAMP, timestamp)
            .body(message.body);
        request.send().await.map_err(failure)
    }
}

/// The beginning of the answer. Read errors are ignored, since the status has already been received.
async fn read_body(mut answer: Response) -> Vec<u8> {
    let mut body = Vec::new();
    while body.len() < ANSWER_BYTES_MAX
        && let Ok(Some(chunk)) = answer.chunk().await
    {
        let room = ANSWER_BYTES_MAX - body.len();
        body.extend(chunk.iter().take(room));
    }
    body
}

/// Pages of errors often quote the path, and reasons go to the log.
fn hide_url(body: &[u8], url: &Url) -> String {
    let parts = url.path().split('/').chain(url.query().unwrap_or_default().split(['&', '=']));
    let secrets = parts.filter(|part| part.len() >= SECRET_PART_BYTES_MIN);
    secrets.fold(String::from_utf8_lossy(body).into_owned(), |text, part| text.replace(part, "…"))
}

/// Interprets an answer. Only four statuses reject the event itself, as with plugins; any other may be a temporary
/// problem.
fn check_answer(status: StatusCode, body: &[u8]) -> Result<(), DeliveryError> {
    if status.is_success() {
        return Ok(());
    }
    let line = first_words(body);
    let reason = if line.is_empty() { status.to_string() } else { format!("{status}: {line}") };
    match status {
        StatusCode::BAD_REQUEST
        | StatusCode::PAYLOAD_TOO_LARGE
        | StatusCode::UNSUPPORTED_MEDIA_TYPE
        | StatusCode::UNPROCESSABLE_ENTITY => Err(DeliveryError::Refused { reason }),
        _ if status.is_redirection() => {
            Err(DeliveryError::Later { reason: format!("{status}: redirects are not followed") })
        }
        _ => Err(DeliveryError::Later { reason }),
    }
}

fn first_words(body: &[u8]) -> String {
    let text: String = String::from_utf8_lossy(body).chars().take(REASON_CHARS_MAX).collect();
    text.replace(|letter: char| letter.is_control(), " ").trim().to_owned()
}

/// An error without an answer. The URL is removed from it, as its query may contain a secret.
fn failure(error: reqwest::Error) -> DeliveryError {
    let error = error.without_url();
    if let Some(forbidden) = cause::<Forbidden>(&error) {
        return unreachable(forbidden);
    }
    let is_refused =
        cause::<std::io::Error>(&error).is_some_and(|error| error.kind() == ErrorKind::ConnectionRefused);
    let reason = chain(&error);
    if error.is_connect() || is_refused {
        DeliveryError::Unreachable { reason }
    } else if error.is_timeout() {
        DeliveryError::Later { reason: "timed out waiting for an answer".to_owned() }
    } else {
        DeliveryError::Later { reason }
    }
}

fn unreachable(forbidden: &Forbidden) -> DeliveryError {
    DeliveryError::Unreachable { reason: forbidden.to_string() }
}

fn cause<E: std::error::Error + 'static>(error: &dyn std::error::Error) -> Option<&E> {
    let mut next = error.source();
    while let Some(error) = next {
        if let Some(found) = error.downcast_ref::<E>() {
            return Some(found);
        }
        next = error.source();
    }
    None
}

#[cfg(test)]
mod tests;

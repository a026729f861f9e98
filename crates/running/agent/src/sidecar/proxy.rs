//! Connects the program to the mesh: forwards requests to it, and delivers events.

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::extract::State;
use axum::response::{IntoResponse as _, Response};
use futures::StreamExt as _;
use gossamer_events::envelope::Envelope;
use gossamer_events::{Event, LogId, Position};
use gossamer_sdk::{Chain, EVENTS_CONCURRENCY_MAX, Effect, Finding, Handlers, Inbox, Retry, summary_of};
use http::{Request, StatusCode, header};
use http_body_util::BodyExt as _;
use tracing::warn;

use super::endpoint::Endpoint;
use super::gate::{Failure, Gate};
use super::mesh_config::EventsAt;
use super::monitor::{EXITING_MAX, Unanswered};
use super::source::Source;

/// Maximum length of the program's reason for refusing an event, in bytes.
const REASON_BYTES_MAX: usize = 400;

/// The `Retry-After` for cores when the program did not respond, in seconds.
const RETRY_AFTER_SECONDS: &str = "1";

/// The program as a plugin.
pub(super) struct PluginProxy {
    pub(super) endpoint: Endpoint,
    pub(super) gate: Arc<Gate>,
    pub(super) inbox: Inbox,
    /// `None` if the program wants no events. Each then counts as accepted.
    pub(super) events: Option<(EventsAt, Envelope)>,
    pub(super) concurrency: Option<usize>,
}

impl Handlers for PluginProxy {
    fn router(self: Arc<Self>) -> Router {
        Router::new().fallback(forward).with_state(self)
    }

    fn events_concurrency(&self) -> usize {
        self.concurrency.unwrap_or(EVENTS_CONCURRENCY_MAX)
    }

    fn is_program_silent(&self) -> bool {
        self.gate.silence().is_some()
    }

    fn findings(&self) -> Vec<Finding> {
        self.gate.findings()
    }

    async fn on_event(&self, log: LogId, event: &Event) -> Result<Effect, Retry> {
        let Some((at, envelope)) = &self.events else { return Ok(Effect::none()) };
        let timeline = self.inbox.timeline(Position { log, sequence: event.sequence }).await;
        let timeline =
            timeline.map_err(Retry::later)?.ok_or_else(|| Retry::later("the log has lost the event"))?;
        let message = envelope.wrap_summarised(log, timeline, event, &summary_of(event));
        let message = message.map_err(Retry::never)?;
        let mut request = Request::post(at.path.as_str());
        for (name, value) in message.headers {
            request = request.header(name, value);
        }
        let mut request = request.body(Body::from(message.body)).map_err(Retry::never)?;
        let url = self.endpoint.scoped();
        url.tell(request.headers_mut());
        let Some((monitor, _turn)) = self.gate.admit_event().await else {
            return Err(Retry::later("the program does not run"));
        };
        let asking = async {
            let answer = monitor.send(None, request).await?.map(Body::new);
            Ok::<_, Unanswered>(judge(answer).await)
        };
        match tokio::time::timeout(at.answer_max, asking).await {
            Ok(Ok(judged)) => judged,
            Ok(Err(Unanswered { error, has_ended })) => {
                // The plugin ends meanwhile, and counts the crash against the handlers that still run.
                if has_ended && !error.is_connect() {
                    tokio::time::sleep(3 * EXITING_MAX).await;
                }
                Err(Retry::later(Chain(&error).to_string()))
            }
            Err(_) => Err(Retry::later(format_args!("no response within {} s", at.answer_max.as_secs()))),
        }
    }
}

/// 2xx acknowledges the event. As with webhooks, only four statuses mean that the event itself is wrong; any other may
/// be a temporary problem of the program.
async fn judge(answer: Response) -> Result<Effect, Retry> {
    let status = answer.status();
    if status.is_success() {
        return Ok(Effect::none());
    }
    let after = answer.headers().get(header::RETRY_AFTER).and_then(|value| value.to_str().ok()?.parse().ok());
    let reason = format!("the program answered {status}: {}", beginning(answer.into_body()).await);
    Err(match status {
        StatusCode::BAD_REQUEST
        | StatusCode::PAYLOAD_TOO_LARGE
        | StatusCode::UNSUPPORTED_MEDIA_TYPE
        | StatusCode::UNPROCESSABLE_ENTITY => Retry::never(reason),
        _ => match after {
            Some(seconds) => Retry::after(Duration::from_secs(seconds), reason),
            None => Retry::later(reason),
        },
    })
}

/// The beginning of a text, on one line.
async fn beginning(body: Body) -> String {
    let mut text = Vec::new();
    let mut pieces = body.into_data_stream();
    while text.len() < REASON_BYTES_MAX
        && let Some(Ok(piece)) = pieces.next().await
    {
        text.extend(piece.iter().take(REASON_BYTES_MAX - text.len()));
    }
    String::from_utf8_lossy(&text).replace(|letter: char| letter.is_control(), " ").trim().to_owned()
}

/// Forwards a request and streams the response back.
async fn forward(State(proxy): State<Arc<PluginProxy>>, request: Request<Body>) -> Response {
    let (mut head, body) = request.into_parts();
    let source = Arc::new(Source::request(&head));
    let url = proxy.endpoint.scoped();
    url.tell(&mut head.headers);
    match proxy.gate.send_call(Arc::clone(&source), Request::from_parts(head, body)).await {
        // Connection headers are not forwarded: HTTP/2, which cores use, does not have them.
        Ok(answer) => answer.map(|body| {
            Body::new(body.map_err(move |error| {
                let _lasts_as_long_as_the_body = &url;
                error
            }))
        }),
        Err(failure) => failed(&source, failure),
    }
}

/// The sidecar answers even if the program has crashed. Otherwise the core would take the request to the next instance.
fn failed(source: &Source, failure: Failure) -> Response {
    match failure {
        Failure::Refused(refusal) => {
            let mut answer = format!("{refusal}\n").into_response();
            refusal.mark(&mut answer);
            answer
        }
        Failure::Down => unavailable("does not listen"),
        Failure::Busy => unavailable("is busy after a crash"),
        Failure::Unanswered(Unanswered { error, has_ended }) => {
            if let Source::Request { method, uri, .. } = source {
                warn!(%method, path = uri.path(), error = %Chain(&error), "The program did not respond");
            }
            if error.is_connect() {
                unavailable("does not listen")
            } else if has_ended {
                let reason = "the plugin's program has crashed during this request; see the program's log\n";
                (StatusCode::BAD_GATEWAY, reason).into_response()
            } else {
                StatusCode::BAD_GATEWAY.into_response()
            }
        }
    }
}

fn unavailable(state: &str) -> Response {
    let retry_after = [(header::RETRY_AFTER, RETRY_AFTER_SECONDS)];
    let reason = format!("the plugin's program {state}; try again\n");
    (StatusCode::SERVICE_UNAVAILABLE, retry_after, reason).into_response()
}

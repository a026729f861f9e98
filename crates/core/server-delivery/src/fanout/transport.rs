//! How events reach an instance.

use std::future::Future;
use std::time::Duration;

use bytes::Bytes;
use gossamer_events::LogId;
use gossamer_events::backlog::Attempted;
use gossamer_events::delivery::Failure;
use gossamer_node::Chain;
use gossamer_server_routing::directory::Instance;
use gossamer_server_routing::proxy::{Pool, SendError};
use gossamer_wire::InvalidMessage;
use gossamer_wire::backlog::split_attempts;
use gossamer_wire::batch::{self, Delivery, HandedBack, OwnershipChange, Verdict};
use gossamer_wire::handshake::{self, Answer, Step};
use gossamer_wire::summary::with_summaries;
use http::header::CONTENT_TYPE;
use http::{HeaderValue, Method, Request, StatusCode, Uri};

const CONTENT: &str = "application/x-protobuf";

/// A plugin answers after one fsync. If it takes longer than this, it hangs, and the stream is better freed. The
/// time starts again if the events were waiting on a slow link.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(30);

/// How much is kept of a plugin's own explanation of why it does not accept an event.
const REASON_CHARS_MAX: usize = 200;

/// Sends encoded events, and changes of ownership, to plugin instances.
pub trait Transport: Clone + Send + Sync + 'static {
    /// Sends several events, and returns one verdict for each. The instance will not lose one that it has stored.
    fn post_batch(
        &self,
        to: &Instance,
        deliveries: Vec<Delivery>,
    ) -> impl Future<Output = Result<Vec<Verdict>, Failure>> + Send;

    /// Sends START and STOP. Returns once the instance has finished with what was stopped.
    fn change_ownership(
        &self,
        to: &Instance,
        change: OwnershipChange,
    ) -> impl Future<Output = Result<HandedBack, Failure>> + Send;

    /// As [`change_ownership`](Self::change_ownership), with the attempts at the events that are handed back.
    fn change_ownership_for_attempts(
        &self,
        to: &Instance,
        change: OwnershipChange,
    ) -> impl Future<Output = Result<(HandedBack, Vec<Attempted>), Failure>> + Send {
        async move { Ok((self.change_ownership(to, change).await?, Vec::new())) }
    }

    /// As [`post_batch`](Self::post_batch), with the instance's [receipt](gossamer_events::recovery), or 0.
    fn post_batch_for_receipt(
        &self,
        to: &Instance,
        deliveries: Vec<Delivery>,
    ) -> impl Future<Output = Result<(Vec<Verdict>, u64), Failure>> + Send {
        async move { Ok((self.post_batch(to, deliveries).await?, 0)) }
    }

    /// As [`post_batch_for_receipt`](Self::post_batch_for_receipt), with an encoded summary for each delivery.
    fn post_summarised(
        &self,
        to: &Instance,
        deliveries: Vec<Delivery>,
        _summaries: Vec<Bytes>,
    ) -> impl Future<Output = Result<(Vec<Verdict>, u64), Failure>> + Send {
        self.post_batch_for_receipt(to, deliveries)
    }

    /// Sends one step of the handshake. `None` if the instance does not know the step.
    fn handshake(
        &self,
        to: &Instance,
        log: LogId,
        step: Step,
    ) -> impl Future<Output = Result<Option<Answer>, Failure>> + Send;
}

impl Transport for Pool {
    async fn post_batch(&self, to: &Instance, deliveries: Vec<Delivery>) -> Result<Vec<Verdict>, Failure> {
        self.post_batch_for_receipt(to, deliveries).await.map(|(verdicts, _)| verdicts)
    }

    async fn post_batch_for_receipt(
        &self,
        to: &Instance,
        deliveries: Vec<Delivery>,
    ) -> Result<(Vec<Verdict>, u64), Failure> {
        self.post_summarised(to, deliveries, Vec::new()).await
    }

    async fn post_summarised(
        &self,
        to: &Instance,
        deliveries: Vec<Delivery>,
        summaries: Vec<Bytes>,
    ) -> Result<(Vec<Verdict>, u64), Failure> {
        let content = with_summaries(&batch::encode(&deliveries), summaries);
        let answer = ask(self, to, batch::BATCH_PATH, content).await?;
        let verdicts = batch::decode_verdicts(&answer).map_err(nonsense)?;
        if verdicts.len() == deliveries.len() {
            Ok((verdicts, handshake::receipt(&answer).map_err(nonsense)?))
        } else {
            Err(Failure::Retry { reason: "the plugin did not answer for every event".into() })
        }
    }

    async fn change_ownership(&self, to: &Instance, change: OwnershipChange) -> Result<HandedBack, Failure> {
        self.change_ownership_for_attempts(to, change).await.map(|(back, _)| back)
    }

    async fn change_ownership_for_attempts(
        &self,
        to: &Instance,
        change: OwnershipChange,
    ) -> Result<(HandedBack, Vec<Attempted>), Failure> {
        let answer = ask(self, to, batch::OWNERSHIP_PATH, change.encode()).await?;
        let (back, attempted) = split_attempts(&answer).map_err(nonsense)?;
        Ok((HandedBack::decode(back).map_err(nonsense)?, attempted))
    }

    async fn handshake(&self, to: &Instance, log: LogId, step: Step) -> Result<Option<Answer>, Failure> {
        Answer::decode(&ask(self, to, batch::OWNERSHIP_PATH, step.encode(log)).await?).map_err(nonsense)
    }
}

async fn ask(pool: &Pool, to: &Instance, path: &'static str, content: Bytes) -> Result<Bytes, Failure> {
    let mut request = Request::new(content);
    *request.method_mut() = Method::POST;
    *request.uri_mut() = Uri::from_static(path);
    request.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(CONTENT));
    match pool.send_within(to, request, ANSWER_TIMEOUT).await {
        Some(Ok(answer)) => judge(answer.status(), answer.body()).map(|()| answer.into_body()),
        Some(Err(error)) => Err(failure(&error)),
        None => Err(Failure::Retry { reason: "no answer in time".into() }),
    }
}

fn nonsense(error: InvalidMessage) -> Failure {
    Failure::Retry { reason: format!("cannot parse the plugin's answer: {error}") }
}

/// Interprets a plugin's response to an event. Only four statuses mean that the event itself is at fault; any other may
/// be a temporary problem of the plugin. 503 means that the plugin did not look at the event, because its inbox is
/// full.
pub(super) fn judge(status: StatusCode, body: &[u8]) -> Result<(), Failure> {
    if status.is_success() {
        return Ok(());
    }
    let text: String = String::from_utf8_lossy(body).chars().take(REASON_CHARS_MAX).collect();
    let line = text.replace(|letter: char| letter.is_control(), " ");
    let reason = format!("{status}: {line}");
    match status {
        StatusCode::BAD_REQUEST
        | StatusCode::PAYLOAD_TOO_LARGE
        | StatusCode::UNSUPPORTED_MEDIA_TYPE
        | StatusCode::UNPROCESSABLE_ENTITY => Err(Failure::Refused { reason }),
        StatusCode::SERVICE_UNAVAILABLE => Err(Failure::Unreachable),
        _ => Err(Failure::Retry { reason }),
    }
}

fn failure(error: &SendError) -> Failure {
    match error {
        SendError::Connect { .. } | SendError::Busy { .. } => Failure::Unreachable,
        SendError::TimedOut { .. }
        | SendError::BrokenOff { .. }
        | SendError::CutShort { .. }
        | SendError::Answer { .. } => Failure::Retry { reason: Chain(error).to_string() },
    }
}

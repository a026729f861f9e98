//! What a plugin process serves: its health, the inbox and, for all other paths, the plugin's own router.

use std::future::ready;
use std::sync::Arc;

use axum::Router;
use axum::body::Body;
use axum::extract::{Request, State};
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse as _, Response};
use axum::routing::{get, post};
use bytes::Bytes;
use futures::future::BoxFuture;
use gossamer_events::{LogId, Position};
use gossamer_oci::RepositoryName;
use gossamer_wire::backlog::with_attempts;
use gossamer_wire::batch::{
    self, BATCH_PATH, Delivery, HandedBack, OWNERSHIP_PATH, OwnershipChange, Verdict,
};
use gossamer_wire::handshake::{Answer, Step, with_receipt};
use gossamer_wire::summary;
use tower::service_fn;
use tracing::{info, warn};

use crate::inbox::{EnqueueError, Incoming};
use crate::{DatabaseError, Inbox, client, delegation};

/// Where cores post events.
pub(crate) const EVENTS_PATH: &str = "/gossamer/v1/events";

/// After how many seconds a core may retry an event for which the inbox was full.
const FULL_RETRY_SECONDS: u32 = 1;

/// Called when the plugin becomes an owner, and when it ceases to be one.
pub(crate) type OnChange = Arc<dyn Fn(String, bool) -> BoxFuture<'static, ()> + Send + Sync>;

/// Everything that the plugin's listener answers.
pub(crate) fn router(
    inbox: Inbox,
    on_change: OnChange,
    plugin: Router,
    is_silent: impl Fn() -> bool + Clone + Send + Sync + 'static,
) -> Router {
    let live = move || {
        ready(if is_silent() {
            (StatusCode::SERVICE_UNAVAILABLE, "the program does not answer\n")
        } else {
            (StatusCode::OK, "ok\n")
        })
    };
    let owned = Router::new().route(OWNERSHIP_PATH, post(change)).with_state((inbox.clone(), on_change));
    let events = Router::new().route(EVENTS_PATH, post(receive)).route(BATCH_PATH, post(receive_batch));
    let events = events.with_state(inbox).merge(owned);
    // A layer would be copied for each request, with all that is below it. A router's clone only counts a reference.
    let plugin = service_fn(move |request: Request| delegation::serve(plugin.clone(), request));
    Router::new().route("/livez", get(live)).merge(events).fallback_service(plugin)
}

/// 200 means that the event is on disk.
async fn receive(State(inbox): State<Inbox>, body: Body) -> Response {
    let Ok(encoded) = axum::body::to_bytes(body, gossamer_wire::event::BYTES_MAX).await else {
        return (StatusCode::PAYLOAD_TOO_LARGE, "the event is too large or was cut off\n").into_response();
    };
    let (log, event) = match gossamer_wire::event::decode(&encoded) {
        Ok(event) => event,
        Err(error) => return (StatusCode::BAD_REQUEST, format!("{error}\n")).into_response(),
    };
    match inbox.enqueue(log, &event, encoded).await {
        Ok(()) => StatusCode::OK.into_response(),
        Err(error) => enqueue_failed(&error),
    }
}

/// 503 means that the events were not looked at: cores do not count that as an attempt.
fn enqueue_failed(error: &EnqueueError) -> Response {
    match error {
        EnqueueError::Full | EnqueueError::Database(DatabaseError::Closed) => {
            let retry_after = [(header::RETRY_AFTER, FULL_RETRY_SECONDS.to_string())];
            (StatusCode::SERVICE_UNAVAILABLE, retry_after, format!("{error}\n")).into_response()
        }
        EnqueueError::Database(error) => {
            let error = crate::Chain(error);
            warn!(%error, "Storing events failed");
            (StatusCode::INTERNAL_SERVER_ERROR, format!("cannot write to the inbox: {error}")).into_response()
        }
    }
}

/// Each event that the answer reports as stored is on disk.
async fn receive_batch(State(inbox): State<Inbox>, body: Body) -> Response {
    let Ok(encoded) = axum::body::to_bytes(body, batch::ENCODED_BYTES_MAX).await else {
        return (StatusCode::PAYLOAD_TOO_LARGE, "the batch is too large or was cut off\n").into_response();
    };
    let (deliveries, mut summaries) = match (batch::decode(&encoded), summary::of_batch(&encoded)) {
        (Ok(deliveries), Ok(summaries)) => (deliveries, summaries.into_iter()),
        (Err(error), _) | (_, Err(error)) => {
            return (StatusCode::BAD_REQUEST, format!("{error}\n")).into_response();
        }
    };
    let mut verdicts = vec![None; deliveries.len()];
    let mut incoming = Vec::with_capacity(deliveries.len());
    for (place, Delivery { event: encoded, fence }) in verdicts.iter_mut().zip(deliveries) {
        let summary = summaries.next().unwrap_or_default();
        match gossamer_wire::event::decode(&encoded) {
            Ok((log, event)) => {
                let position = Position { log, sequence: event.sequence };
                incoming.push(Incoming { position, repository: event.repository, fence, encoded, summary });
            }
            Err(error) => *place = Some(Verdict::Refused { reason: error.to_string() }),
        }
    }
    let events: Vec<_> = incoming.iter().map(|one| (one.repository.clone(), one.position)).collect();
    let (stored, receipt) = match inbox.enqueue_batch(incoming).await {
        Ok(stored) => stored,
        Err(error) => return enqueue_failed(&error),
    };
    let Some(stored) = acknowledged(&inbox, events, stored).await else {
        return (StatusCode::SERVICE_UNAVAILABLE, "the events are not handled yet\n").into_response();
    };
    let mut stored = stored.into_iter();
    let verdicts: Vec<_> = verdicts.into_iter().filter_map(|known| known.or_else(|| stored.next())).collect();
    with_receipt(&batch::encode_verdicts(&verdicts), receipt).into_response()
}

/// Takes back the acknowledgement of events that would end with this process, so that the core delivers them again.
/// `None` if none is left. Cores count neither that nor `Disowned` as a failed attempt.
async fn acknowledged(
    inbox: &Inbox,
    events: Vec<(RepositoryName, Position)>,
    verdicts: Vec<Verdict>,
) -> Option<Vec<Verdict>> {
    let waiting = events.into_iter().zip(verdicts).map(async |((repository, event), verdict)| {
        (verdict != Verdict::Stored || inbox.is_safe(&repository, event).await).then_some(verdict)
    });
    let verdicts = futures::future::join_all(waiting).await;
    let has_any = verdicts.is_empty() || verdicts.iter().any(Option::is_some);
    has_any.then(|| verdicts.into_iter().map(|verdict| verdict.unwrap_or(Verdict::Disowned)).collect())
}

/// Handles START, STOP and the handshake. The answer to a STOP means that none of its events is still being handled.
async fn change(State((inbox, on_change)): State<(Inbox, OnChange)>, body: Bytes) -> Response {
    // This run has ended without finishing its handlers, so it cannot say what is left of them.
    if inbox.has_crashed() {
        return StatusCode::SERVICE_UNAVAILABLE.into_response();
    }
    let answer = match (Step::decode(&body), OwnershipChange::decode(&body)) {
        (Ok(Some((log, step))), _) => {
            let answer = handshake(&inbox, &on_change, log, step).await;
            answer.map(|answer| answer.map(Answer::encode).unwrap_or_default())
        }
        (Ok(None), Ok(change)) => apply(&inbox, &on_change, change).await,
        (Err(error), _) | (_, Err(error)) => {
            return (StatusCode::BAD_REQUEST, format!("{error}\n")).into_response();
        }
    };
    match answer {
        Ok(answer) => answer.into_response(),
        Err(error) => {
            warn!(error = &error as &dyn std::error::Error, "Cannot record what this instance owns");
            StatusCode::INTERNAL_SERVER_ERROR.into_response()
        }
    }
}

/// None for a step that this release does not know.
async fn handshake(
    inbox: &Inbox,
    on_change: &OnChange,
    log: LogId,
    step: Step,
) -> Result<Option<Answer>, DatabaseError> {
    Ok(Some(match step {
        Step::Status => Answer::Status(inbox.status(log).await?),
        Step::Confirm(finding) => inbox.confirm(log, finding).await.map(|()| Answer::Done)?,
        Step::Offer(events) => Answer::Missing(inbox.missing(log, events).await?),
        Step::Holdings { after, through, owned } => {
            let differences = inbox.compare_owned(log, (after, through), owned).await?;
            for key in differences.unstopped {
                info!(key, "This instance no longer owns a key");
                client::fenced(inbox.fences(&key).await?, on_change(key.clone(), false)).await;
                inbox.release(log, key).await?;
            }
            Answer::Unstarted(differences.unstarted)
        }
        Step::Finish => inbox.finish_recovery(log).await.map(|()| Answer::Done)?,
        Step::Resume { is_succeeded } => inbox.resume(log, is_succeeded).await.map(|()| Answer::Done)?,
        _ => return Ok(None),
    }))
}

async fn apply(
    inbox: &Inbox,
    on_change: &OnChange,
    OwnershipChange { log, start, stop, kept }: OwnershipChange,
) -> Result<Bytes, DatabaseError> {
    let (mut back, mut attempted) = (HandedBack::default(), Vec::new());
    for (key, fence) in stop {
        let fences = inbox.fences(&key).await?;
        let (was_owned, events) = inbox.disown(log, &key, kept).await?;
        if !events.is_empty() {
            attempted.extend(inbox.attempted(log, key.clone()).await?);
        }
        back.events.extend(events);
        if was_owned {
            info!(key, fence, handed_back = back.events.len(), "This instance no longer owns a key");
            client::fenced(fences, on_change(key, false)).await;
        }
    }
    for (key, fence) in start {
        if inbox.own(log, &key, fence).await? {
            info!(key, fence, "This instance now owns a key");
            client::fenced(inbox.fences(&key).await?, on_change(key, true)).await;
        }
    }
    Ok(with_attempts(&back.encode(), &attempted))
}

#[cfg(test)]
mod tests;

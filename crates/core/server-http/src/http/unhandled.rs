//! What plugins report of events that they have not handled: those that they gave up, and those that wait.

use axum::Router;
use axum::body::Bytes;
use axum::extract::{Extension, State};
use axum::response::{IntoResponse, Response};
use axum::routing::post;
use gossamer_events::{DeadLetter, EventLog as _, Lane, LetterCause, LetterState};
use gossamer_node::Chain;
use gossamer_registry::Registry;
use gossamer_server_access::access::Principal;
use gossamer_server_base::warn;
use gossamer_wire::InvalidMessage;
use gossamer_wire::backlog::{self, BACKLOG_PATH};
use gossamer_wire::batch::{GIVEN_UP_PATH, GivenUpEvent};
use http::StatusCode;
use metrics::counter;
use time::OffsetDateTime;

use super::handler::boxed;
use crate::http::problem::Problem;

pub(super) fn router(registry: Registry) -> Router {
    Router::new()
        .route(GIVEN_UP_PATH, post(boxed(&registry, keep)))
        .route(BACKLOG_PATH, post(boxed(&registry, keep_backlog)))
        .with_state(())
}

async fn keep_backlog(
    State(registry): State<Registry>,
    principal: Option<Extension<Principal>>,
    body: Bytes,
) -> Result<(), Problem> {
    let Some(Extension(Principal::Plugin(plugin))) = principal else {
        return Err(Problem::new(StatusCode::FORBIDDEN, "only plugins have backlogs"));
    };
    let invalid = |error: InvalidMessage| Problem::new(StatusCode::BAD_REQUEST, error.to_string());
    let report = backlog::decode(&body).map_err(invalid)?;
    let starts = backlog::lane_starts(&body).map_err(invalid)?;
    if report.log != registry.log() {
        return Err(Problem::new(StatusCode::MISDIRECTED_REQUEST, "the backlog belongs to another log"));
    }
    let kept = registry.report_lanes((&plugin).into(), report, starts).await;
    kept.map_err(|error| Problem::of_registry(&error, "cannot store the backlog"))
}

/// Answers 200 if the dead letter is stored, or 421 if the event belongs to another core's log.
async fn keep(
    State(registry): State<Registry>,
    principal: Option<Extension<Principal>>,
    body: Bytes,
) -> Response {
    let Some(Extension(Principal::Plugin(plugin))) = principal else {
        return (StatusCode::FORBIDDEN, "only plugins can give up events, and only their own\n")
            .into_response();
    };
    let event = match GivenUpEvent::decode(&body) {
        Ok(event) => event,
        Err(error) => return (StatusCode::BAD_REQUEST, format!("{error}\n")).into_response(),
    };
    let GivenUpEvent { log, repository, sequence, attempts, reason } = event;
    if log != registry.log() {
        return (StatusCode::MISDIRECTED_REQUEST, "the event belongs to another log\n").into_response();
    }
    let letter = DeadLetter {
        lane: Lane { subscriber: (&plugin).into(), repository },
        sequence,
        state: LetterState::Parked,
        cause: LetterCause::Handler,
        attempts,
        reason: reason.replace(|letter: char| letter.is_control(), " "),
        since: OffsetDateTime::now_utc(),
    };
    if let Err(error) = registry.park(&letter).await {
        warn!(%plugin, %sequence, error = %Chain(&error), "Cannot store a dead letter");
        return Problem::of_registry(&error, "cannot store the dead letter").into_response();
    }
    warn!(%plugin, repository = %letter.lane.repository, %sequence, attempts, reason = letter.reason,
        "A plugin's handler gave up an event, which is now a dead letter");
    counter!("gossamer_fanout_dead_letters_total", "plugin" => plugin.to_string(), "cause" => "handler")
        .increment(1);
    StatusCode::OK.into_response()
}

//! `POST /gossamer/v1/events/given-up`, for plugins: stores events that a handler gave up as dead letters.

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
use gossamer_wire::batch::{GIVEN_UP_PATH, GivenUpEvent};
use http::StatusCode;
use metrics::counter;
use time::OffsetDateTime;

use super::handler::boxed;
use crate::http::problem::Problem;

pub(super) fn router(registry: Registry) -> Router {
    Router::new().route(GIVEN_UP_PATH, post(boxed(&registry, keep))).with_state(())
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

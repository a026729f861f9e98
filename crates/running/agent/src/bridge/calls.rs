//! Makes the program's gRPC services available over HTTP: lists them, and calls them with JSON or with encoded
//! messages.

use std::sync::Arc;

use axum::body::Bytes;
use axum::extract::{DefaultBodyLimit, Path, State};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use axum::{Json, Router};
use gossamer_events::{Event, LogId};
use gossamer_goplugin::catalogue::{CatalogueError, Service};
use gossamer_goplugin::host::{CallError, Plugin, Status};
use gossamer_sdk::{Effect, Handlers, Retry};
use http::{HeaderMap, StatusCode, header};
use serde_json::{Value, json};
use tracing::warn;

/// Maximum size of a request. gRPC servers accept no larger message by default.
const BODY_BYTES_MAX: usize = 4 * 1024 * 1024;

/// Messages encoded by protobuf, for programs that do not describe theirs.
const ENCODED: &str = "application/protobuf";

/// The gRPC statuses, by number, and their HTTP equivalents as in google/rpc/code.proto, with one exception. A plain
/// error in Go arrives as UNKNOWN. It is an answer of the program, not a failure of this instance, but a core would
/// take a 500 for one.
const CODES: [(StatusCode, &str); 17] = [
    (StatusCode::OK, "OK"),
    (StatusCode::REQUEST_TIMEOUT, "CANCELLED"),
    (StatusCode::UNPROCESSABLE_ENTITY, "UNKNOWN"),
    (StatusCode::BAD_REQUEST, "INVALID_ARGUMENT"),
    (StatusCode::GATEWAY_TIMEOUT, "DEADLINE_EXCEEDED"),
    (StatusCode::NOT_FOUND, "NOT_FOUND"),
    (StatusCode::CONFLICT, "ALREADY_EXISTS"),
    (StatusCode::FORBIDDEN, "PERMISSION_DENIED"),
    (StatusCode::TOO_MANY_REQUESTS, "RESOURCE_EXHAUSTED"),
    (StatusCode::BAD_REQUEST, "FAILED_PRECONDITION"),
    (StatusCode::CONFLICT, "ABORTED"),
    (StatusCode::BAD_REQUEST, "OUT_OF_RANGE"),
    (StatusCode::NOT_IMPLEMENTED, "UNIMPLEMENTED"),
    (StatusCode::INTERNAL_SERVER_ERROR, "INTERNAL"),
    (StatusCode::SERVICE_UNAVAILABLE, "UNAVAILABLE"),
    (StatusCode::INTERNAL_SERVER_ERROR, "DATA_LOSS"),
    (StatusCode::UNAUTHORIZED, "UNAUTHENTICATED"),
];

/// One run of the program.
#[derive(Clone, Debug)]
pub(super) struct Callable(pub(super) Arc<Plugin>);

/// Why a call failed, for the client.
#[derive(Debug)]
struct Refusal {
    status: StatusCode,
    code: &'static str,
    detail: String,
}

// === impl Callable ===

impl Callable {
    /// Returns the services of the application. Those of go-plugin itself are only for the bridge.
    async fn services(&self) -> Result<Vec<Service>, Refusal> {
        let is_theirs =
            |service: &Service| !["grpc.", "plugin."].iter().any(|own| service.name.starts_with(own));
        let catalogue = self.0.catalogue().await.map_err(Refusal::undescribed)?;
        Ok(catalogue.services().into_iter().filter(is_theirs).collect())
    }
}

impl Handlers for Callable {
    fn router(self: Arc<Self>) -> Router {
        Router::new()
            .route("/artifacts/{plugin}/services", get(services))
            .route("/artifacts/{plugin}/call/{service}/{method}", post(call))
            .layer(DefaultBodyLimit::max(BODY_BYTES_MAX))
            .with_state((*self).clone())
    }

    async fn on_event(&self, _: LogId, _: &Event) -> Result<Effect, Retry> {
        Ok(Effect::none()) // go-plugin has no concept of events
    }
}

async fn services(State(program): State<Callable>) -> Result<Json<Value>, Refusal> {
    Ok(Json(json!({ "services": program.services().await? })))
}

async fn call(
    State(program): State<Callable>,
    Path((_, service, method)): Path<(String, String, String)>,
    headers: HeaderMap,
    body: Bytes,
) -> Result<Response, Refusal> {
    let path = format!("{service}/{method}");
    if headers.get(header::CONTENT_TYPE).is_some_and(|kind| kind == ENCODED) {
        let answers = program.0.call(&path, body).await?;
        let [answer] = answers.as_slice() else { return Err(Refusal::several(answers.len())) };
        return Ok(([(header::CONTENT_TYPE, ENCODED)], answer.clone()).into_response());
    }
    let catalogue = program.0.catalogue().await.map_err(Refusal::undescribed)?;
    let streams = catalogue.method(&path).map_err(CallError::from)?.is_server_streaming();
    let request: Value = match body.is_empty() {
        true => json!({}),
        false => serde_json::from_slice(&body).map_err(|error| Refusal::invalid(&error))?,
    };
    let mut answers = program.0.call_json(&path, &request).await?;
    match answers.pop() {
        Some(answer) if !streams && answers.is_empty() => Ok(Json(answer).into_response()),
        last => Ok(Json(answers.into_iter().chain(last).collect::<Vec<_>>()).into_response()),
    }
}

// === impl Refusal ===

impl Refusal {
    fn undescribed(error: CatalogueError) -> Self {
        let detail = format!("{error}; send an encoded message with Content-Type: {ENCODED}");
        Self { status: StatusCode::NOT_IMPLEMENTED, code: "UNIMPLEMENTED", detail }
    }

    fn invalid(error: &serde_json::Error) -> Self {
        let detail = format!("the body is not JSON: {error}");
        Self { status: StatusCode::BAD_REQUEST, code: "INVALID_ARGUMENT", detail }
    }

    fn several(answers: usize) -> Self {
        let detail =
            format!("the method answered with {answers} messages, which have no common encoding; use JSON");
        Self { status: StatusCode::UNPROCESSABLE_ENTITY, code: "OUT_OF_RANGE", detail }
    }
}

impl From<CallError> for Refusal {
    fn from(error: CallError) -> Self {
        let status = match &error {
            CallError::Status(status) => return status.as_ref().into(),
            CallError::Unknown(_) => StatusCode::NOT_FOUND,
            CallError::Path(..) | CallError::Request { .. } => StatusCode::BAD_REQUEST,
            CallError::Streaming(_) | CallError::Endless => StatusCode::UNPROCESSABLE_ENTITY,
            CallError::Answer { .. } | CallError::Json(_) => StatusCode::BAD_GATEWAY,
        };
        let code = if status == StatusCode::NOT_FOUND { "NOT_FOUND" } else { "INVALID_ARGUMENT" };
        Self { status, code, detail: gossamer_sdk::Chain(&error).to_string() }
    }
}

impl From<&Status> for Refusal {
    fn from(answer: &Status) -> Self {
        let code = usize::try_from(i32::from(answer.code())).ok().and_then(|number| CODES.get(number));
        let (status, code) = code.copied().unwrap_or((StatusCode::INTERNAL_SERVER_ERROR, "INTERNAL"));
        Self { status, code, detail: answer.message().to_owned() }
    }
}

impl IntoResponse for Refusal {
    /// RFC 9457, with the gRPC status as `code`. Details that concern only the operator go to the log.
    fn into_response(self) -> Response {
        let Self { status, code, detail } = self;
        let mut problem =
            json!({ "title": status.canonical_reason(), "status": status.as_u16(), "code": code });
        if status == StatusCode::INTERNAL_SERVER_ERROR || status == StatusCode::BAD_GATEWAY {
            warn!(code, detail, "A call failed");
        } else if let Some(problem) = problem.as_object_mut() {
            problem.insert("detail".to_owned(), detail.into());
        }
        (status, [(header::CONTENT_TYPE, "application/problem+json")], problem.to_string()).into_response()
    }
}

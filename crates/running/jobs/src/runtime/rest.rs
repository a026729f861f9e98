//! `POST /api/v1/project/{project}/job/{job}/instance`, with the JSON of protobuf.

use axum::Json;
use axum::body::Bytes;
use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use axum::routing::post;
use serde::Deserialize;
use serde_json::{Value, json};
use time::UtcDateTime;

use super::answer::answer;
use super::{RegisterError, Request, Runtime, parse_time};
use crate::plugin::Kind;
use gossamer_failure::chain;

/// The body of a request. The names may have either case.
#[derive(Deserialize)]
struct Body {
    #[serde(alias = "scheduledAt")]
    scheduled_at: String,
    #[serde(alias = "instanceName", default)]
    instance_name: String,
    #[serde(alias = "instanceType")]
    instance_type: Value,
}

pub(super) fn router(runtime: Runtime) -> axum::Router {
    let path = "/api/v1/project/{project}/job/{job}/instance";
    axum::Router::new().route(path, post(register)).with_state(runtime)
}

/// Reads the body whatever its content type is, as many clients send none.
async fn register(
    State(runtime): State<Runtime>,
    Path((project, job)): Path<(String, String)>,
    body: Bytes,
) -> Response {
    let request = match request(project, job, &body) {
        Ok(request) => request,
        Err(reason) => return refusal(StatusCode::BAD_REQUEST, &reason),
    };
    match runtime.register(&request, UtcDateTime::now()).await {
        Ok(registered) => Json(answer(&runtime, registered)).into_response(),
        Err(error) => refusal(status(&error), &chain(&error)),
    }
}

fn request(project: String, job: String, body: &[u8]) -> Result<Request, String> {
    let Body { scheduled_at, instance_name: name, instance_type } =
        serde_json::from_slice(body).map_err(|error| error.to_string())?;
    let scheduled_at = parse_time(&scheduled_at)?;
    // An enum is its name or its number.
    let named = instance_type.as_str().and_then(|name| name.parse().ok());
    let kind = named.or(match instance_type.as_u64() {
        Some(1) => Some(Kind::Task),
        Some(2) => Some(Kind::Hook),
        _ => None,
    });
    let kind = kind.ok_or_else(|| format!("instance type {instance_type} not found"))?;
    Ok(Request { project, job, kind, name, scheduled_at })
}

fn status(error: &RegisterError) -> StatusCode {
    match error {
        RegisterError::NoProject(_) | RegisterError::NoJob(_) => StatusCode::NOT_FOUND,
        RegisterError::Time => StatusCode::BAD_REQUEST,
        RegisterError::Name(_) | RegisterError::Context(_) | RegisterError::Plugin(_) => {
            StatusCode::INTERNAL_SERVER_ERROR
        }
    }
}

/// Errors look like those of gRPC gateways.
pub(super) fn refusal(status: StatusCode, reason: &str) -> Response {
    let code = match status {
        StatusCode::NOT_FOUND => tonic::Code::NotFound,
        StatusCode::FORBIDDEN => tonic::Code::PermissionDenied,
        StatusCode::BAD_REQUEST => tonic::Code::InvalidArgument,
        _ => tonic::Code::Internal,
    };
    (status, Json(json!({ "code": i32::from(code), "message": reason, "details": [] }))).into_response()
}

#[cfg(test)]
mod tests {
    use super::{Kind, request};

    #[test]
    fn requests_are_understood_in_both_cases() {
        let parse = |body: &str| request("p".to_owned(), "j".to_owned(), body.as_bytes());
        let snake = r#"{"scheduled_at": "2021-05-25T02:00:00+00:00", "instance_name": "neo", "instance_type": "TASK"}"#;
        let camel =
            r#"{"scheduledAt": "2021-05-25T04:00:00+02:00", "instanceName": "neo", "instanceType": 1}"#;
        let request = parse(snake).unwrap();
        assert_eq!((request.kind, request.name.as_str()), (Kind::Task, "neo"));
        assert_eq!(parse(camel), Ok(request));
        assert!(parse(&snake.replace("TASK", "SENSOR")).unwrap_err().contains("SENSOR"));
        assert!(parse(&snake.replace("2021-05", "2021-13")).unwrap_err().contains("is not a time"));
        assert!(parse("{}").is_err());
    }
}

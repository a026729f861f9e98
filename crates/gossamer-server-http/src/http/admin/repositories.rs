//! `DELETE /api/v1/repositories/{name}`: deletes a repository with everything in it, as a single event.

use std::sync::Arc;

use axum::Router;
use axum::extract::{Extension, Path, State};
use axum::response::{IntoResponse, Response};
use axum::routing::delete;
use gossamer_events::Origin;
use gossamer_node::Chain;
use gossamer_oci::RepositoryName;
use gossamer_registry::{Author, Error};
use gossamer_server_access::access::Principal;
use gossamer_server_api::{Fields, api};
use gossamer_server_base::error;
use http::header::ALLOW;
use http::{HeaderMap, StatusCode};

use super::Admin;
use crate::http::handler::boxed;
use crate::http::problem::Problem;

pub(super) fn router(admin: &Arc<Admin>) -> Router {
    Router::new().route("/api/v1/repositories/{*name}", delete(boxed(admin, remove)))
}

/// Answers 202 with the sequence of the event, 404 if there is no such repository, or 405 if deletes are turned off.
/// Blobs remain until they are garbage-collected.
async fn remove(
    State(admin): State<Arc<Admin>>,
    Extension(principal): Extension<Principal>,
    Path(name): Path<String>,
    headers: HeaderMap,
) -> Response {
    if !admin.deletes {
        let problem =
            Problem::new(StatusCode::METHOD_NOT_ALLOWED, "deletes are turned off (registry.deletes)");
        return ([(ALLOW, "")], problem).into_response();
    }
    let Ok(repository) = name.parse::<RepositoryName>() else {
        return Problem::new(StatusCode::BAD_REQUEST, "this is not a valid repository name").into_response();
    };
    let origin = Origin::External { principal: principal.name().into_owned() };
    let traceparent = headers.get("traceparent").and_then(|value| value.to_str().ok()).map(str::to_owned);
    let author = Author { origin, traceparent, fence: None };
    match admin.gateway.registry.delete_repository(&repository, author).await {
        Ok(sequence) => {
            let sequence = sequence.map(gossamer_events::Sequence::get);
            (
                StatusCode::ACCEPTED,
                axum::Json(Fields::<api::DeletedRepository> { repository: name, sequence }.build()),
            )
                .into_response()
        }
        Err(Error::NameUnknown(_)) => {
            Problem::new(StatusCode::NOT_FOUND, "there is no such repository").into_response()
        }
        Err(error) => {
            error!(%repository, error = %Chain(&error), "Cannot delete a repository");
            Problem::of_registry(&error, "cannot delete the repository").into_response()
        }
    }
}

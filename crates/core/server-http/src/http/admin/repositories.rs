//! `DELETE /api/v1/repositories/{name}`: deletes a repository with everything in it, as a single event.

use std::sync::Arc;

use axum::Router;
use axum::extract::{Extension, Path, State};
use axum::response::{IntoResponse, Response};
use gossamer_node::Chain;
use gossamer_oci::RepositoryName;
use gossamer_oci::refusal::Code;
use gossamer_registry::Error;
use gossamer_server_access::access::Principal;
use gossamer_server_api::{Fields, api};
use gossamer_server_base::error;
use http::StatusCode;
use http::header::ALLOW;
use http::request::Parts;

use super::Admin;
use crate::http::handler::Serve as _;
use crate::http::problem::Problem;
use crate::http::v2::{Failure, repositories};

pub(super) fn router(admin: &Arc<Admin>) -> Router {
    Router::new().serve(api::calls::DELETE_REPOSITORY, admin, remove)
}

/// Answers 202 with the sequence of the event, 404 if there is no such repository, or 405 if deletes are turned off.
/// Blobs remain until they are garbage-collected.
async fn remove(
    State(admin): State<Arc<Admin>>,
    Extension(principal): Extension<Principal>,
    Path(name): Path<String>,
    parts: Parts,
) -> Response {
    if !admin.deletes {
        let problem =
            Problem::new(StatusCode::METHOD_NOT_ALLOWED, "deletes are turned off (registry.deletes)");
        return ([(ALLOW, "")], problem).into_response();
    }
    let Ok(repository) = name.parse::<RepositoryName>() else {
        return Problem::new(StatusCode::BAD_REQUEST, "this is not a valid repository name").into_response();
    };
    match repositories::delete(admin.v2(), &parts, &repository).await {
        Ok(sequence) => {
            let sequence = sequence.map(gossamer_events::Sequence::get);
            (
                StatusCode::ACCEPTED,
                axum::Json(Fields::<api::DeletedRepository> { repository: name, sequence }.build()),
            )
                .into_response()
        }
        Err(Failure::Registry(error)) if matches!(*error, Error::NameUnknown(_)) => {
            Problem::new(StatusCode::NOT_FOUND, "there is no such repository")
                .with_code(Code::UnknownRepository)
                .into_response()
        }
        Err(Failure::Registry(error)) => {
            error!(%repository, error = %Chain(&error), "Cannot delete a repository");
            Problem::of_registry(&error, "cannot delete the repository").into_response()
        }
        Err(refusal) => refusal.into_problem(&principal).into_response(),
    }
}

//! `GET /gossamer/v1/defaults`, from which a plugin gets the names of the registry's safe defaults.

use std::sync::Arc;

use axum::extract::State;
use axum::response::{IntoResponse as _, Response};
use axum::routing::get;
use axum::{Json, Router};
use gossamer_oci::files::CALLS_HEADER;
use gossamer_server_access::access::Access;

use super::handler::boxed;

/// Only for the listener of the mesh.
pub(super) fn router(access: &Arc<Access>) -> Router {
    Router::new().route("/gossamer/v1/defaults", get(boxed(access, list))).with_state(())
}

async fn list(State(access): State<Arc<Access>>) -> Response {
    let names: Vec<_> = access.managed().defaults.iter().map(|default| default.name()).collect();
    // An answer without this header is taken for that of an older core.
    ([(CALLS_HEADER, "1")], Json(names)).into_response()
}

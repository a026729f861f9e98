//! `GET /gossamer/v1/grant`, from which a format learns whether a group may still make demands on a member.

use std::sync::Arc;

use axum::extract::{Query, State};
use axum::response::{IntoResponse as _, Response};
use axum::routing::get;
use axum::{Json, Router};
use gossamer_oci::RepositoryName;
use gossamer_oci::files::CALLS_HEADER;
use gossamer_server_gateway::gateway::Gateway;
use serde::Deserialize;

use super::handler::boxed;

#[derive(Deserialize)]
struct Question {
    group: RepositoryName,
    member: RepositoryName,
}

/// Only for the listener of the mesh.
pub(super) fn router(gateway: &Arc<Gateway>) -> Router {
    Router::new().route("/gossamer/v1/grant", get(boxed(gateway, answer))).with_state(())
}

/// False only for the group of another team, in which nobody may read the member.
async fn answer(
    State(gateway): State<Arc<Gateway>>,
    Query(Question { group, member }): Query<Question>,
) -> Response {
    let shares = gateway.registry.team_shares();
    let [of_group, of_member] =
        [&group, &member].map(|name| shares.owner(name.as_str()).map(|share| &share.team));
    let holds = match of_group.filter(|team| Some(*team) != of_member) {
        Some(team) => gateway.access.is_read_by_team(team.as_str(), &member).await,
        None => true,
    };
    // An answer without this header is taken for that of a registry without this call.
    ([(CALLS_HEADER, "1")], Json(holds)).into_response()
}

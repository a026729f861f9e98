//! `/api/v1/lookup-user`: what a login with a name would find.

use std::sync::Arc;

use axum::extract::State;
use axum::{Extension, Json};
use gossamer_server_access::access::{Access, Action, Lookup, Missing, Principal};
use gossamer_server_api::{Fields, api};
use http::StatusCode;

use super::input::{QueryOf, query};
use crate::http::problem::Problem;

/// Only for administrators, because it reads the directory with the service account.
pub(super) async fn user(
    State(access): State<Arc<Access>>,
    Extension(by): Extension<Principal>,
    asked: QueryOf<api::UserLookupQuery>,
) -> Result<Json<api::UserLookup>, Problem> {
    if !access.may_everywhere(&by, Action::Administer).await {
        return Err(Problem::missing(&Missing::new(&by, Action::Administer, None)));
    }
    let found = access.look_up(&query(asked)?.name).await;
    let Lookup { directory, server, entry, principal, groups_left_out, failure } =
        found.map_err(|error| Problem::new(StatusCode::SERVICE_UNAVAILABLE, error.to_string()))?;
    let roles = principal.iter().flat_map(|principal| access.roles(principal));
    let may_administer = match &principal {
        Some(principal) => access.may_everywhere(principal, Action::Administer).await,
        None => false,
    };
    let (failed_step, reason) = failure.unzip();
    let answer = Fields::<api::UserLookup> {
        directory,
        server,
        entry,
        principal: principal.as_ref().map(|principal| principal.name().into_owned()),
        groups: principal.as_ref().map(Principal::group_names).unwrap_or_default(),
        groups_left_out,
        roles: roles.map(|(team, role)| (team, role.word().to_owned())).collect(),
        may_administer,
        failed_step: failed_step.map(str::to_owned),
        reason,
    };
    Ok(Json(answer.build()))
}

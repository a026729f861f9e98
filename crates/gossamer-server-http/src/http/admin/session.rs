//! `/api/v1/session`: who a client is, and a token that the console keeps in place of the password.

use std::sync::Arc;

use axum::extract::State;
use axum::{Extension, Json};
use gossamer_server_access::access::{Action, Principal};
use gossamer_server_api::{Fields, api};
use http::StatusCode;

use super::Admin;
use crate::http::authenticate::Until;
use crate::http::problem::Problem;

pub(super) async fn show(
    State(admin): State<Arc<Admin>>,
    Extension(principal): Extension<Principal>,
) -> Json<api::Session> {
    let may = |action| admin.gateway.access.may_everywhere(&principal, action);
    Json(
        Fields::<api::Session> {
            principal: principal.name().into_owned(),
            may_administer: may(Action::Administer).await,
            may_list: may(Action::List).await,
            token: None,
            seconds: None,
        }
        .build(),
    )
}

pub(super) async fn begin(
    admin: State<Arc<Admin>>,
    principal: Extension<Principal>,
    until: Option<Extension<Until>>,
) -> Result<Json<api::Session>, Problem> {
    let issued = admin.gateway.access.begin_session(&principal, until.map(|until| until.0.0));
    let issued =
        issued.map_err(|error| Problem::new(StatusCode::INTERNAL_SERVER_ERROR, error.to_string()))?;
    let issued = issued
        .ok_or_else(|| Problem::new(StatusCode::UNAUTHORIZED, "a session needs the credentials of a user"))?;
    let mut session = show(admin, principal).await;
    session.token = Some(issued.token);
    session.seconds = Some(issued.seconds);
    Ok(session)
}

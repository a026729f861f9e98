//! `/api/v1/session`: who a client is, and a token that it keeps in place of its credential.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use gossamer_access::jws::TOKEN_BYTES_MAX;
use gossamer_server_access::access::access_tokens::TokenError;
use gossamer_server_access::access::teams::{self, Role};
use gossamer_server_access::access::{Access, Action, Login, Principal};
use gossamer_server_api::{Fields, api};
use http::{Extensions, StatusCode};

use super::input::bad;
use super::{Admin, access_tokens};
use crate::http::authenticate::login;
use crate::http::problem::Problem;

pub(super) async fn show(State(admin): State<Arc<Admin>>, extensions: Extensions) -> Json<api::Session> {
    let access = &admin.gateway.access;
    Json(describe(access, &login(access, &extensions)).await)
}

pub(super) async fn begin(
    State(admin): State<Arc<Admin>>,
    extensions: Extensions,
) -> Result<Json<api::Session>, Problem> {
    let access = &admin.gateway.access;
    issue(access, &login(access, &extensions)).await.map(Json)
}

/// For a client that would otherwise have to store a password.
pub(super) async fn begin_lasting(
    State(admin): State<Arc<Admin>>,
    extensions: Extensions,
) -> Result<Json<api::Session>, Problem> {
    let access = &admin.gateway.access;
    let login = login(access, &extensions);
    let (token, seconds) = match access.create_token_for_password(&login).await {
        Ok(Some(created)) => created,
        // An operator must be able to log in while the catalog takes nothing.
        Ok(None) | Err(TokenError::Unavailable(_)) => return issue(access, &login).await.map(Json),
        Err(error) => return Err(access_tokens::problem(&login.principal, &error)),
    };
    let mut session = describe(access, &login).await;
    session.token = Some(token);
    session.seconds = Some(seconds);
    Ok(Json(session))
}

pub(super) async fn end(
    State(admin): State<Arc<Admin>>,
    extensions: Extensions,
) -> Result<Json<api::Session>, Problem> {
    let access = &admin.gateway.access;
    match access.end_session(&login(access, &extensions)).await {
        Ok(true) => Ok(Json(describe(access, &access.login_of(Principal::Anonymous, None)).await)),
        Ok(false) => Err(bad("send the token of the session that is to end")),
        Err(error) => {
            Err(Problem::new(StatusCode::SERVICE_UNAVAILABLE, format!("the session has not ended: {error}")))
        }
    }
}

pub(super) async fn issue(access: &Access, login: &Login) -> Result<api::Session, Problem> {
    let issued = access
        .begin_session(login)
        .map_err(|error| Problem::new(StatusCode::INTERNAL_SERVER_ERROR, error.to_string()))?
        .ok_or_else(|| Problem::new(StatusCode::UNAUTHORIZED, "a session needs the credentials of a user"))?;
    if issued.token.len() > TOKEN_BYTES_MAX {
        return Err(bad(
            "this user has too many groups for a session: use the token itself, or single sign-on",
        ));
    }
    let mut session = describe(access, login).await;
    session.token = Some(issued.token);
    session.seconds = Some(issued.seconds);
    Ok(session)
}

async fn describe(access: &Access, login: &Login) -> api::Session {
    let principal = &login.principal;
    let may_administer = access.may_everywhere(principal, Action::Administer).await;
    let roles = access.roles(principal);
    // Without a team, a rule may give the right.
    let may_configure = match roles.values().max() {
        Some(highest) => *highest >= Role::Maintainer,
        None => !principal.is_anonymous() && access.might_create_below(principal, ""),
    };
    let mut team_patterns = Vec::new();
    if may_administer {
        team_patterns = teams::default_patterns("{team}", true);
    }
    Fields::<api::Session> {
        principal: principal.name().into_owned(),
        groups: principal.group_names(),
        namespace: principal.own_namespace(),
        may_administer,
        may_configure: may_administer || may_configure,
        roles: roles.into_iter().map(|(team, role)| (team, role.word().to_owned())).collect(),
        team_patterns,
        may_observe: access.may_observe(principal).await,
        may_list: access.may_everywhere(principal, Action::List).await,
        may_browse: gossamer_server_browse::content::is_browsable(access, principal).await,
        expires: login.until,
        access_token: access.access_token_of(principal).await.map(access_tokens::describe),
        sso: access.sso_issuers(),
        token: None,
        seconds: None,
    }
    .build()
}

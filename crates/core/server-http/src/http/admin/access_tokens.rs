//! `/api/v1/access-tokens`: creates, lists and revokes the tokens of people and robots.

use std::sync::Arc;

use axum::extract::{Path, State};
use axum::response::{IntoResponse as _, Response};
use axum::{Extension, Json};
use gossamer_oci::refusal::Code;
use gossamer_server_access::access::Principal;
use gossamer_server_access::access::access_tokens::{AccessToken, Listed, NewToken, Owners, TokenError};
use gossamer_server_api::{Fields, api};
use gossamer_server_resources::resources::Resources;
use http::{Extensions, StatusCode};

use super::Admin;
use super::input::{BodyOf, QueryOf, bad, body, query};
use crate::http::authenticate::login;
use crate::http::logs::Change;
use crate::http::problem::Problem;

pub(super) async fn create(
    State(admin): State<Arc<Admin>>,
    extensions: Extensions,
    wanted: BodyOf<api::NewAccessToken>,
) -> Result<Response, Problem> {
    let access = &admin.gateway.access;
    let login = login(access, &extensions);
    let Fields::<api::NewAccessToken> { name, robot, team, repositories, rights, ttl_seconds } =
        body(wanted)?.into();
    let mut new = NewToken { name, robot, repositories, rights, ttl_seconds };
    if let Some(team) = team {
        let own_name = new.robot.take().ok_or_else(|| bad("a team's token needs the name of a robot"))?;
        new.robot = Some(format!("{team}/{own_name}"));
        // The robot is confined to the team's repositories, as they are at each request.
        if new.repositories.is_empty() {
            new.repositories.push("**".to_owned());
        }
        // A token that is refused must leave no robot behind.
        access.check_new_token(&new).map_err(|error| problem(&login.principal, &error))?;
        // A token cannot create another, which is said below.
        if let Some(resources) =
            extensions.get::<Arc<Resources>>().filter(|_| login.principal.restrictions().is_none())
        {
            let added = resources.add_robot(&login.principal, &team, &own_name, &new.rights).await;
            added.map_err(|error| super::resources::problem(&login.principal, error))?;
        }
    }
    let created = access.create_access_token(&login, new).await;
    let (listed, text) = created.map_err(|error| problem(&login.principal, &error))?;
    let mut answer = describe(listed);
    if let Some(resources) = extensions.get::<Arc<Resources>>() {
        resources.record_token(&login.principal, "create", &answer).await;
    }
    let change = Change::of(&answer);
    answer.token = Some(text);
    Ok((StatusCode::CREATED, Extension(change), Json(answer)).into_response())
}

pub(super) async fn list(
    State(admin): State<Arc<Admin>>,
    Extension(principal): Extension<Principal>,
    wanted: QueryOf<api::AccessTokensQuery>,
) -> Result<Json<api::AccessTokens>, Problem> {
    let Fields::<api::AccessTokensQuery> { owner, after } = query(wanted)?.into();
    let owners = match owner.as_deref() {
        None => Owners::One(principal.clone()),
        Some("*") => Owners::All,
        Some(owner) => Owners::One(owner.parse().map_err(|error| bad(format!("owner: {error}")))?),
    };
    let listed = admin.gateway.access.access_tokens(&principal, owners, after.as_deref()).await;
    let (tokens, next) = listed.map_err(|error| problem(&principal, &error))?;
    Ok(Json(Fields::<api::AccessTokens> { tokens: tokens.into_iter().map(describe).collect(), next }.build()))
}

pub(super) async fn revoke(
    State(admin): State<Arc<Admin>>,
    Extension(principal): Extension<Principal>,
    resources: Option<Extension<Arc<Resources>>>,
    Path(id): Path<String>,
) -> Result<Response, Problem> {
    let revoked = admin.gateway.access.revoke_access_token(&principal, &id).await;
    let token = revoked.map_err(|error| problem(&principal, &error))?;
    let answer = describe(Listed { id, token, ended: Some("revoked".to_owned()), warning: None });
    if let Some(resources) = resources {
        resources.record_token(&principal, "delete", &answer).await;
    }
    Ok((Extension(Change::of(&answer)), Json(answer)).into_response())
}

pub(super) async fn resume(
    State(admin): State<Arc<Admin>>,
    Extension(principal): Extension<Principal>,
    resources: Option<Extension<Arc<Resources>>>,
    Path(id): Path<String>,
) -> Result<Response, Problem> {
    let resumed = admin.gateway.access.resume_access_token_as(&principal, &id).await;
    let answer = describe(resumed.map_err(|error| problem(&principal, &error))?);
    if let Some(resources) = resources {
        resources.record_token(&principal, "change", &answer).await;
    }
    Ok((Extension(Change::of(&answer)), Json(answer)).into_response())
}

pub(in crate::http) fn describe(Listed { id, token, ended, warning }: Listed) -> api::AccessToken {
    let AccessToken { name, owner, created_by, repositories, rights, created, expires, last_used, .. } =
        token;
    Fields::<api::AccessToken> {
        id,
        name,
        owner,
        created_by,
        repositories,
        rights,
        created,
        expires,
        last_used,
        ended,
        warning,
        token: None,
    }
    .build()
}

pub(super) fn problem(principal: &Principal, error: &TokenError) -> Problem {
    let status = match error {
        TokenError::Forbidden(reason) => return Problem::lacking(principal, reason),
        TokenError::Missing(missing) => return Problem::missing(missing),
        TokenError::NoBinding(reason) => {
            return Problem::lacking(principal, reason).with_code(Code::NoBinding);
        }
        TokenError::Invalid(_) => StatusCode::BAD_REQUEST,
        TokenError::Conflict(_) => StatusCode::CONFLICT,
        TokenError::Unknown => StatusCode::NOT_FOUND,
        TokenError::Unavailable(_) => StatusCode::SERVICE_UNAVAILABLE,
    };
    Problem::new(status, error.to_string())
}

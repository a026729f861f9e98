//! The routes `login` and `logout`, as npm calls them. The core answers them, since plugins never see credentials.

use std::net::SocketAddr;
use std::sync::Arc;

use axum::body::{Body, to_bytes};
use axum::extract::Request;
use axum::response::{IntoResponse as _, Response};
use axum::{Extension, Json};
use gossamer_oci::RepositoryName;
use gossamer_policy::BODY_BYTES_MAX;
use gossamer_policy::routes::TokenCall;
use gossamer_server_access::access::Login;
use gossamer_server_access::access::access_tokens::TokenError;
use gossamer_server_gateway::gateway::Gateway;
use gossamer_server_gateway::listeners::path_token::PathToken;
use http::StatusCode;
use http::header::{AUTHORIZATION, CACHE_CONTROL, WWW_AUTHENTICATE};
use serde::Deserialize;
use serde_json::json;
use tokio_util::task::TaskTracker;

use super::admin::access_tokens::describe;
use super::authenticate::{NPM_NOTICE, authenticated, refusal};
use super::logs::{self, Actor, Change};
use super::problem::Problem;

#[derive(Deserialize)]
struct Credentials {
    name: String,
    password: String,
}

pub(super) async fn answer(gateway: Arc<Gateway>, call: TokenCall, mut request: Request) -> Response {
    // Clients send the token that they have, also if its expiry is why they log in or out.
    request.headers_mut().remove(AUTHORIZATION);
    let tasks = request.extensions().get::<TaskTracker>().cloned().unwrap_or_default();
    let answer = async move {
        let refusals = gateway.refusals(&request);
        let token = (call == TokenCall::Logout).then(|| PathToken::take(&mut request).0);
        let client = logs::client(request.extensions());
        let gateway = &gateway;
        authenticated(gateway, request, |request| async move {
            let answered = match call {
                TokenCall::Login(repository) => login(gateway, &repository, request).await,
                TokenCall::Logout => logout(gateway, &token.unwrap_or_default(), client).await,
                // After a 401, pnpm would not go on to ask for the password.
                TokenCall::WebLogin => {
                    Err(Problem::new(StatusCode::NOT_FOUND, "log in with a password or an access token"))
                }
            };
            answered.unwrap_or_else(|problem| problem.into_response_as(refusals.as_ref()))
        })
        .await
    };
    // It must outlive its connection, to be made whole and audited.
    tasks.spawn(answer).await.unwrap_or_else(|_| StatusCode::INTERNAL_SERVER_ERROR.into_response())
}

async fn login(
    gateway: &Gateway,
    repository: &RepositoryName,
    request: Request,
) -> Result<Response, Problem> {
    let (head, body) = request.into_parts();
    let Credentials { name, password } = credentials(body).await?;
    let client = logs::client(&head.extensions);
    match gateway.access.by_package_login(&name, &password, client.map(|client| client.ip())).await {
        Ok(login) => {
            let (change, token) = token_for(gateway, &login, repository, &password).await?;
            let audited = (Extension(Actor(Some(login.principal))), change.map(Extension));
            let body = Json(json!({ "ok": true, "token": token }));
            Ok((StatusCode::CREATED, audited, [(CACHE_CONTROL, "no-store")], body).into_response())
        }
        Err(refused) => {
            refused.log(client);
            let mut response = refusal(gateway, &Request::from_parts(head, Body::empty()), &refused);
            // No `Authorization` would help, and without a challenge npm shows the reason.
            response.headers_mut().remove(WWW_AUTHENTICATE);
            response.headers_mut().remove(NPM_NOTICE);
            response.extensions_mut().insert(Actor(None));
            Ok(response)
        }
    }
}

/// The parser's error is left out, because it can quote the password.
async fn credentials(body: Body) -> Result<Credentials, Problem> {
    let body = to_bytes(body, BODY_BYTES_MAX).await.ok();
    let sent = body.and_then(|body| serde_json::from_slice::<Credentials>(&body).ok());
    sent.filter(|sent| !sent.password.is_empty()).ok_or_else(|| {
        let detail =
            format!("a login is JSON of at most {BODY_BYTES_MAX} bytes with the strings name and password");
        Problem::new(StatusCode::BAD_REQUEST, detail)
    })
}

/// An access token creates no other, which could outlive it.
async fn token_for(
    gateway: &Gateway,
    login: &Login,
    repository: &RepositoryName,
    password: &str,
) -> Result<(Option<Change>, String), Problem> {
    if login.principal.restrictions().is_some() {
        return Ok((None, password.trim().to_owned()));
    }
    match gateway.access.create_login_token(login, repository).await {
        Ok((listed, text)) => Ok((Some(Change::of(&describe(listed))), text)),
        Err(TokenError::Unavailable(reason)) => Err(Problem::new(StatusCode::SERVICE_UNAVAILABLE, reason)),
        // npm hides the reason of a 400 or a 409.
        Err(error) => Err(Problem::new(StatusCode::FORBIDDEN, error.to_string())),
    }
}

/// Succeeds for any token, because npm keeps the token in its configuration otherwise.
async fn logout(gateway: &Gateway, token: &str, client: Option<SocketAddr>) -> Result<Response, Problem> {
    let login = gateway.access.identify(&format!("Bearer {token}"), None).await;
    let login = login.inspect_err(|refused| refused.log(client)).ok();
    let revoked = gateway.access.revoke_login_token(token).await.map_err(|error| {
        Problem::new(StatusCode::SERVICE_UNAVAILABLE, format!("the token is not revoked: {error}"))
    })?;
    let notice = "This token stays valid, as no login has made it. See `gossamer access-token revoke`.";
    let notice = (login.is_some() && revoked.is_none()).then_some([(NPM_NOTICE, notice)]);
    let body = Json(json!({ "ok": true, "revoked": revoked.is_some() }));
    let change = revoked.map(|listed| Extension(Change::of(&describe(listed))));
    Ok((Extension(Actor(login.map(|login| login.principal))), change, notice, body).into_response())
}

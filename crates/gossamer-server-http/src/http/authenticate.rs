//! Middleware that turns credentials on the public listener into a [`Principal`] and challenges clients for
//! credentials.

use std::sync::Arc;

use axum::extract::{Request, State};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use gossamer_oci::{ErrorBody, ErrorCode};
use gossamer_server_access::access::{
    Access, Action, Authenticated, AuthenticationError, LastLogin, Principal,
};
use gossamer_server_gateway::gateway::Gateway;
use gossamer_server_routing::decisions::{self, Decisions, Refusal};
use http::header::{self, HeaderValue};
use http::{Extensions, HeaderMap, StatusCode};

use super::challenge::{Challenge, Needed};
use super::denied::Denials;
use super::forgery;
use super::logs::Entry;
use super::problem::{CHALLENGE, DECISION, Problem};

/// The console has a form for logging in, and a challenge would make the browser show its own.
const CONSOLE: &str = "gossamer-console";

/// When the client's credentials expire, in seconds since 1970. Present in a request's extensions only if they do.
#[derive(Clone, Copy, Debug)]
pub struct Until(pub u64);

/// Puts the principal of the `Authorization` header into the request's extensions. Without that header it is the
/// principal of the client certificate, or [`Principal::Anonymous`]. Wrong credentials are refused here, whatever the
/// request is.
pub async fn authenticate(State(gateway): State<Arc<Gateway>>, request: Request, next: Next) -> Response {
    authenticated(&gateway, request, |request| next.run(request)).await
}

/// [`authenticate`], in front of a function.
pub(super) async fn authenticated<F: Future<Output = Response>>(
    gateway: &Arc<Gateway>,
    request: Request,
    next: impl FnOnce(Request) -> F,
) -> Response {
    let mut entry = Entry::begin(&request);
    let is_console = request.headers().contains_key(CONSOLE);
    let is_open = forgery::is_from_browser(request.headers())
        && gateway.access.may_everywhere(&Principal::Anonymous, Action::Administer).await;
    let mut response = match forgery::refusal(request.method(), request.uri(), request.headers(), is_open) {
        Some(reason) => Problem::new(StatusCode::FORBIDDEN, reason).into_response(),
        None => {
            let noting = |request: Request| {
                entry.iter_mut().for_each(|entry| entry.principal = request.extensions().get().cloned());
                next(request)
            };
            identified(gateway, request, noting).await
        }
    };
    if is_console {
        response.headers_mut().remove(header::WWW_AUTHENTICATE);
    }
    entry.iter().for_each(|entry| entry.end(&response));
    response
}

async fn identified<F: Future<Output = Response>>(
    gateway: &Arc<Gateway>,
    mut request: Request,
    next: impl FnOnce(Request) -> F,
) -> Response {
    let needed = Needed::of(request.method(), request.uri());
    let challenge = needed.as_ref().and_then(|needed| needed.challenge(&gateway.access, &request));
    let was_scoped = match who(&gateway.access, request.headers(), request.extensions()).await {
        Ok(Authenticated { principal, until }) => {
            let was_scoped = matches!(principal, Principal::Scoped(_));
            request.extensions_mut().insert(principal);
            if let Some(until) = until {
                request.extensions_mut().insert(Until(until));
            }
            was_scoped
        }
        Err(error) => {
            let mut response = refusal(&gateway.decisions, &request, error);
            demand(challenge, false, &mut response);
            return response;
        }
    };
    let asked = needed.as_ref().map(|_| (Denials::default(), decisions::asked(&request)));
    if let Some((denials, _)) = &asked {
        request.extensions_mut().insert(denials.clone());
    }
    let mut response = next(request).await;
    if let Some((denials, asked)) = asked {
        Box::pin(denials.settle(gateway, asked, &mut response)).await;
    }
    demand(challenge, was_scoped, &mut response);
    response
}

async fn who(
    access: &Access,
    headers: &HeaderMap,
    extensions: &Extensions,
) -> Result<Authenticated, AuthenticationError> {
    if let Some(authorization) = only_authorization(headers)? {
        let login = extensions.get::<LastLogin>().cloned().unwrap_or_default();
        return login.authenticate(access, authorization).await;
    }
    let certified = extensions.get::<Principal>().cloned();
    Ok(Authenticated { principal: certified.unwrap_or(Principal::Anonymous), until: None })
}

/// Several `Authorization` headers are refused, because they could name different principals.
fn only_authorization(headers: &HeaderMap) -> Result<Option<&str>, AuthenticationError> {
    let mut values = headers.get_all(header::AUTHORIZATION).iter();
    match (values.next(), values.next()) {
        (None, _) => Ok(None),
        (Some(value), None) => value.to_str().map(Some).map_err(|_| AuthenticationError::Wrong),
        (Some(_), Some(_)) => Err(AuthenticationError::Wrong),
    }
}

/// Adds the URL of the token server to refusals of the registry's API.
fn demand(challenge: Option<Challenge<'_>>, was_scoped: bool, response: &mut Response) {
    if let Some(challenge) = challenge.filter(|_| response.status() == StatusCode::UNAUTHORIZED) {
        challenge.demand(was_scoped, response.headers_mut());
    }
}

/// Formats the refusal for the requested API: OCI clients expect OCI errors.
fn refusal(decisions: &Decisions, request: &Request, error: AuthenticationError) -> Response {
    let (status, code, detail) = match error {
        AuthenticationError::Wrong => {
            (StatusCode::UNAUTHORIZED, ErrorCode::Unauthorized, "these credentials are not valid")
        }
        AuthenticationError::TooBusy => {
            let detail = "too many passwords are waiting to be checked";
            (StatusCode::TOO_MANY_REQUESTS, ErrorCode::TooManyRequests, detail)
        }
    };
    let path = request.uri().path();
    let id = decisions.refuse(request, Refusal { principal: "unknown".into(), status, detail });
    let mut response = if path.starts_with("/v2/") || path == "/v2" || path == "/token" {
        let body = serde_json::to_vec(&ErrorBody::new(code, detail)).unwrap_or_default();
        let json = HeaderValue::from_static("application/json");
        let id = HeaderValue::from_str(id.as_str()).unwrap_or(HeaderValue::from_static(""));
        (status, [(header::CONTENT_TYPE, json), (DECISION, id)], body).into_response()
    } else {
        Problem::new(status, detail).decided(id.as_str()).into_response()
    };
    let headers = response.headers_mut();
    match error {
        AuthenticationError::Wrong => drop(headers.insert(header::WWW_AUTHENTICATE, CHALLENGE)),
        AuthenticationError::TooBusy => {
            drop(headers.insert(header::RETRY_AFTER, HeaderValue::from_static("2")))
        }
    }
    response
}

//! `/token`: the core as the token server of Docker's protocol.
//!
//! `GET` with basic credentials follows distribution's `docs/spec/auth/token.md`; `POST` with a form follows its
//! `oauth.md` (RFC 6749). For `GET`, [`authenticate`] has already determined the principal; a form
//! contains its own password or refresh token.

mod names;

use std::sync::Arc;

use axum::Router;
use axum::body::{Body, to_bytes};
use axum::extract::{Request, State};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use gossamer_access::scope;
use gossamer_access::token::Use;
use gossamer_server_access::access::{Access, Action, Issued, Login, RefusalKind};
use gossamer_server_base::error;
use http::header::{self, HeaderValue};
use http::{HeaderMap, StatusCode};
use metrics::counter;
use serde_json::{Value, json};
use time::format_description::well_known::Rfc3339;
use url::form_urlencoded;

use self::names::Names;
use super::handler::boxed;
use super::problem::CHALLENGE;
use super::{authenticate, logs};

/// A form with a refresh token has about 5 KiB.
const FORM_BYTES_MAX: usize = 32 << 10;

/// Serves `/token`. Answers 404 if the configuration has no realm and nothing is public.
pub fn router(access: Arc<Access>) -> Router {
    Router::new().route("/token", get(boxed(&access, by_query)).post(boxed(&access, by_form))).with_state(())
}

/// The parameters of the request, from the query or the form.
#[derive(Default)]
struct Asked {
    scopes: Vec<String>,
    service: Option<String>,
    offline: bool,
    grant: Option<String>,
    username: String,
    password: String,
    refresh_token: String,
}

/// Why no token was issued.
enum Refusal {
    /// This core is not a token server.
    Absent,
    /// The request is invalid; contains the OAuth2 error code.
    Malformed(&'static str),
    /// The client is not authenticated, or is anonymous and gets no scopes.
    Unknown,
    /// Too many passwords are waiting to be checked.
    Busy,
    /// The catalog does not answer.
    Unavailable,
    /// An internal error, which was logged.
    Failed,
}

async fn by_query(State(access): State<Arc<Access>>, request: Request) -> Response {
    let asked = Asked::parse(request.uri().query().unwrap_or_default().as_bytes());
    let login = authenticate::login(&access, request.extensions());
    let offline = asked.offline;
    match give(&access, &login, asked, offline, Names::of(&request)).await {
        Ok(answer) => json_response(StatusCode::OK, &answer),
        Err(refusal) => refusal.into_response(),
    }
}

async fn by_form(State(access): State<Arc<Access>>, request: Request) -> Response {
    match form(&access, request).await {
        Ok(answer) => json_response(StatusCode::OK, &answer),
        Err(refusal) => refusal.into_response(),
    }
}

async fn form(access: &Access, request: Request) -> Result<Value, Refusal> {
    if access.token_server().is_none() {
        return Err(Refusal::Absent);
    }
    if !is_form(request.headers()) {
        return Err(Refusal::Malformed("invalid_request"));
    }
    let client = logs::client(request.extensions());
    let names = Names::of(&request);
    let body: Body = request.into_body();
    let body = to_bytes(body, FORM_BYTES_MAX).await.map_err(|_| Refusal::Malformed("invalid_request"))?;
    let mut asked = Asked::parse(&body);
    let (login, offline) = match asked.grant.as_deref() {
        Some("password") => (
            access.by_password(&asked.username, &asked.password, client.map(|client| client.ip())).await,
            asked.offline,
        ),
        // The refresh token stays valid: clients that get no new one keep using it.
        Some("refresh_token") => (access.by_refresh_token(&asked.refresh_token).await, false),
        Some(_) => return Err(Refusal::Malformed("unsupported_grant_type")),
        None => return Err(Refusal::Malformed("invalid_request")),
    };
    asked.password.clear();
    let login = login.inspect_err(|refused| refused.log(client)).map_err(|refused| refused.kind)?;
    give(access, &login, asked, offline, names).await
}

/// Issues a token for those of the requested scopes that are allowed.
async fn give(
    access: &Access,
    login: &Login,
    asked: Asked,
    offline: bool,
    names: Names,
) -> Result<Value, Refusal> {
    let tokens = access.token_server().ok_or(Refusal::Absent)?;
    if asked.service.as_deref().is_some_and(|service| service != tokens.service()) {
        return Err(Refusal::Malformed("invalid_request"));
    }
    let scopes = scope::parse(asked.scopes.iter().map(String::as_str));
    let scopes = names.needed_for(scopes.map_err(|_| Refusal::Malformed("invalid_scope"))?);
    let principal = &login.principal;
    let granted = access.grant(principal, scopes).await;
    let may_enter = access.is_partly_public() || access.may_everywhere(principal, Action::Pull).await;
    if principal.is_anonymous() && granted.is_empty() && (!asked.scopes.is_empty() || !may_enter) {
        return Err(Refusal::Unknown);
    }
    let scope: Vec<String> = granted.iter().map(ToString::to_string).collect();
    let issue = |usage, granted| {
        access.issue_to(login, usage, granted).map_err(|failure| {
            error!(%failure, "Cannot issue a token");
            Refusal::Failed
        })
    };
    let Issued { token, seconds, issued_at } = issue(Use::Access, granted)?.ok_or(Refusal::Unknown)?;
    let mut answer = json!({
        "token": token, "access_token": token, "expires_in": seconds, "scope": scope.join(" "),
        "issued_at": issued_at.format(&Rfc3339).unwrap_or_default(),
    });
    if offline
        && let Some(refresh) = issue(Use::Refresh, Vec::new())?
        && let Some(answer) = answer.as_object_mut()
    {
        answer.insert("refresh_token".to_owned(), Value::String(refresh.token));
    }
    counter!("gossamer_access_tokens_issued_total").increment(1);
    Ok(answer)
}

// === impl Asked ===

impl Asked {
    fn parse(text: &[u8]) -> Self {
        let mut asked = Self::default();
        for (name, value) in form_urlencoded::parse(text) {
            let value = value.into_owned();
            match &*name {
                "scope" => asked.scopes.push(value),
                "service" => asked.service = Some(value),
                "offline_token" => asked.offline |= value == "true",
                "access_type" => asked.offline |= value == "offline",
                "grant_type" => asked.grant = Some(value),
                "username" => asked.username = value,
                "password" => asked.password = value,
                "refresh_token" => asked.refresh_token = value,
                _ => {}
            }
        }
        asked
    }
}

// === impl Refusal ===

impl From<RefusalKind> for Refusal {
    fn from(kind: RefusalKind) -> Self {
        match kind {
            RefusalKind::Wrong | RefusalKind::Ended => Self::Unknown,
            RefusalKind::Busy => Self::Busy,
            RefusalKind::Unavailable => Self::Unavailable,
        }
    }
}

impl IntoResponse for Refusal {
    fn into_response(self) -> Response {
        let (status, word, code) = match self {
            Self::Absent => (StatusCode::NOT_FOUND, "unsupported", "UNSUPPORTED"),
            Self::Malformed(word) => (StatusCode::BAD_REQUEST, word, "UNSUPPORTED"),
            Self::Unknown => (StatusCode::UNAUTHORIZED, "invalid_grant", "UNAUTHORIZED"),
            Self::Busy => (StatusCode::TOO_MANY_REQUESTS, "temporarily_unavailable", "TOOMANYREQUESTS"),
            Self::Unavailable => (StatusCode::SERVICE_UNAVAILABLE, "temporarily_unavailable", "UNAVAILABLE"),
            Self::Failed => (StatusCode::INTERNAL_SERVER_ERROR, "server_error", "UNKNOWN"),
        };
        // OAuth2 clients read the first form of the error, registry clients the second.
        let errors = json!([{ "code": code, "message": status.canonical_reason() }]);
        let mut response = json_response(status, &json!({ "error": word, "errors": errors }));
        match self {
            Self::Unknown => drop(response.headers_mut().insert(header::WWW_AUTHENTICATE, CHALLENGE)),
            Self::Busy | Self::Unavailable => {
                drop(response.headers_mut().insert(header::RETRY_AFTER, HeaderValue::from_static("2")));
            }
            Self::Absent | Self::Malformed(_) | Self::Failed => {}
        }
        response
    }
}

/// Tokens must not be cached (RFC 6749 section 5.1).
fn json_response(status: StatusCode, answer: &Value) -> Response {
    let headers = [
        (header::CONTENT_TYPE, HeaderValue::from_static("application/json")),
        (header::CACHE_CONTROL, HeaderValue::from_static("no-store")),
    ];
    (status, headers, answer.to_string()).into_response()
}

fn is_form(headers: &HeaderMap) -> bool {
    let content_type = headers.get(header::CONTENT_TYPE).and_then(|value| value.to_str().ok());
    let essence = content_type.and_then(|text| text.split(';').next()).map(str::trim);
    essence.is_some_and(|text| text.eq_ignore_ascii_case("application/x-www-form-urlencoded"))
}

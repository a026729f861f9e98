//! Middleware that turns credentials on the public listener into a [`Principal`] and challenges clients for
//! credentials.

use std::sync::Arc;

use axum::extract::{Request, State};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use gossamer_oci::refusal::Code;
use gossamer_policy::routes::Refusals;
use gossamer_registry::audit::Requester;
use gossamer_server_access::access::{
    Access, Action, Credentials, LastLogin, Login, Principal, Refusal as Refused, RefusalKind,
};
use gossamer_server_base::headers::escape;
use gossamer_server_gateway::gateway::Gateway;
use gossamer_server_gateway::gateway::input::used_url;
use gossamer_server_gateway::listeners::{CertificateEnd, Stranger};
use gossamer_server_routing::decisions::{self, Refusal};
use http::header::{self, HeaderValue};
use http::{Extensions, HeaderMap, Method, StatusCode};
use time::OffsetDateTime;
use tokio_util::task::TaskTracker;

use super::challenge::{Challenge, Needed};
use super::denied::Denials;
use super::forgery::{self, CONSOLE};
use super::logs::{self, Entry};
use super::problem::{CHALLENGE, DECISION, Problem};

const NOT_OWN_USER: &str =
    "only the user who started `gossamer dev` needs no login; others need its admin.token";

/// npm prints this header.
pub(super) const NPM_NOTICE: &str = "npm-notice";

/// When the client's credentials expire, in seconds since 1970. Present in a request's extensions only if they do.
#[derive(Clone, Copy, Debug)]
pub struct Until(pub u64);

/// Puts the principal of the `Authorization` header into the request's extensions. Without that header it is the
/// principal of the client certificate, or [`Principal::Anonymous`]. Wrong credentials are refused here, whatever the
/// request is.
pub async fn authenticate(State(gateway): State<Arc<Gateway>>, request: Request, next: Next) -> Response {
    authenticate_before(gateway, request, move |request| next.run(request)).await
}

/// [`authenticate`], in front of a function that can outlive the request's connection.
pub(super) async fn authenticate_before<F: Future<Output = Response> + Send + 'static>(
    gateway: Arc<Gateway>,
    request: Request,
    next: impl FnOnce(Request) -> F + Send + 'static,
) -> Response {
    let is_detached = is_admin_change(&request) && !gateway.is_on_mounted_host(&request);
    let tasks = is_detached.then(|| request.extensions().get::<TaskTracker>().cloned().unwrap_or_default());
    let answer = async move { authenticated(&gateway, request, next).await };
    let Some(tasks) = tasks else { return answer.await };
    // It must outlive its connection, to be made whole and audited.
    tasks.spawn(answer).await.unwrap_or_else(|_| StatusCode::INTERNAL_SERVER_ERROR.into_response())
}

/// A collection takes long and can be interrupted; the registry audits what it removes.
fn is_admin_change(request: &Request) -> bool {
    let path = request.uri().path();
    !request.method().is_safe() && path.starts_with("/api/") && path != "/api/v1/gc"
}

/// [`authenticate`], in front of a function.
pub(super) async fn authenticated<F: Future<Output = Response>>(
    gateway: &Arc<Gateway>,
    request: Request,
    next: impl FnOnce(Request) -> F,
) -> Response {
    let mut entry = Entry::begin(&request);
    let is_console = request.headers().contains_key(CONSOLE);
    let is_for_plugin = request.uri().path().starts_with("/artifacts/");
    let revalidation = (is_console && request.method() == Method::GET)
        .then(|| request.headers().get(header::IF_NONE_MATCH).cloned());
    let mut forged = None;
    if forgery::is_from_browser(request.headers()) {
        let is_open = gateway.access.may_everywhere(&Principal::Anonymous, Action::Administer).await;
        let used = used_url(request.uri(), request.headers(), request.extensions()).map(|url| url.host);
        forged =
            forgery::refusal(request.method(), request.uri(), request.headers(), used.as_deref(), is_open);
    }
    let mut response = match forged {
        Some(reason) => Problem::new(StatusCode::FORBIDDEN, reason).into_response(),
        None => {
            let noting = |request: Request| {
                entry.iter_mut().for_each(|entry| entry.principal = request.extensions().get().cloned());
                Requester::scope(logs::requester(&request, None), next(request))
            };
            identified(gateway, request, noting).await
        }
    };
    if let Some(if_none_match) = revalidation {
        response = Box::pin(super::revalidate::json(response, if_none_match)).await;
    }
    // The console has a form for logging in, and a challenge would make the browser show its own.
    if is_console {
        response.headers_mut().remove(header::WWW_AUTHENTICATE);
    }
    // A browser cannot be kept from repeating an upload, with the session, at the path to which a plugin sends it.
    if is_console && is_for_plugin && response.status().is_redirection() {
        response.headers_mut().remove(header::LOCATION);
    }
    entry.iter_mut().for_each(|entry| entry.end(&response));
    response
}

async fn identified<F: Future<Output = Response>>(
    gateway: &Arc<Gateway>,
    mut request: Request,
    next: impl FnOnce(Request) -> F,
) -> Response {
    let needed = Needed::of(request.method(), request.uri()).map(|needed| needed.with_alias(&request));
    let challenge = needed.as_ref().and_then(|needed| needed.challenge(&gateway.access, &request));
    let login = match who(&gateway.access, request.headers(), request.extensions()).await {
        Ok(login) => login,
        Err(refused) => {
            let mut response = refusal(gateway, &request, &refused);
            demand(challenge, false, &mut response);
            return response;
        }
    };
    let was_scoped = login.principal.is_of_token_server();
    request.extensions_mut().insert(login.principal.clone());
    if let Some(until) = login.until {
        request.extensions_mut().insert(Until(until));
    }
    // Only these issue tokens or deploy jobs, and a download is spared the allocation.
    if request.uri().path().starts_with("/api/")
        || request.uri().path() == "/token"
        || request.method() == Method::PUT
    {
        request.extensions_mut().insert(login);
    }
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

/// Checks the credentials of a request, and logs a refusal.
pub(super) async fn who(
    access: &Access,
    headers: &HeaderMap,
    extensions: &Extensions,
) -> Result<Login, Refused> {
    let client = logs::client(extensions);
    let mut values = headers.get_all(header::AUTHORIZATION).iter().map(HeaderValue::to_str);
    let login = match (values.next(), values.next()) {
        (None, _) => certified(access, extensions),
        (Some(Ok(authorization)), None) => {
            let last = extensions.get::<LastLogin>().cloned().unwrap_or_default();
            last.authenticate(access, authorization, client.map(|client| client.ip())).await
        }
        // Several could name different principals.
        (Some(_), _) => Err(Refused::wrong("scheme", "Authorization is repeated, or is not ASCII")),
    };
    let login = login.and_then(|login| {
        let is_unknown = login.principal.is_anonymous() && extensions.get::<Stranger>().is_some();
        if is_unknown { Err(Refused::new(RefusalKind::Ended, "stranger", NOT_OWN_USER)) } else { Ok(login) }
    });
    // A certificate and a connection's last password have not been through that check.
    login.and_then(|login| access.admit(login)).inspect_err(|refused| refused.log(client))
}

/// A connection can outlast its certificate.
fn certified(access: &Access, extensions: &Extensions) -> Result<Login, Refused> {
    let end = extensions.get::<CertificateEnd>().map(|end| end.0);
    if end.is_some_and(|end| OffsetDateTime::now_utc().unix_timestamp() > end.cast_signed()) {
        return Err(Refused::wrong("certificate", "the client certificate has expired"));
    }
    Ok(access.login_of(extensions.get().cloned().unwrap_or(Principal::Anonymous), end))
}

/// The login of a request. In a router that an embedding program has put together, it may have only a principal.
pub(super) fn login(access: &Access, extensions: &Extensions) -> Login {
    let principal = extensions.get().cloned().unwrap_or(Principal::Anonymous);
    let login = extensions.get::<Login>().filter(|login| login.principal == principal).cloned();
    login.unwrap_or_else(|| access.login_of(principal, extensions.get::<Until>().map(|until| until.0)))
}

pub(super) fn problem(refused: &Refused) -> Problem {
    let status = status(refused);
    Problem::new(status, refused.detail()).with_code(refused.code.unwrap_or(Code::of_status(status)))
}

fn status(refused: &Refused) -> StatusCode {
    match refused.kind {
        RefusalKind::Wrong | RefusalKind::Ended => StatusCode::UNAUTHORIZED,
        RefusalKind::Busy => StatusCode::TOO_MANY_REQUESTS,
        RefusalKind::Unavailable => StatusCode::SERVICE_UNAVAILABLE,
    }
}

/// Adds the URL of the token server to refusals of the registry's API.
fn demand(challenge: Option<Challenge<'_>>, was_scoped: bool, response: &mut Response) {
    if let Some(challenge) = challenge.filter(|_| response.status() == StatusCode::UNAUTHORIZED) {
        challenge.demand(was_scoped, response.headers_mut());
    }
}

/// Formats the refusal for the requested API: OCI clients expect OCI errors.
pub(super) fn refusal(gateway: &Gateway, request: &Request, refused: &Refused) -> Response {
    let refusals = gateway.refusals(request);
    let text = |name: header::HeaderName| request.headers().get(name).and_then(|value| value.to_str().ok());
    let is_token = text(header::AUTHORIZATION)
        .is_some_and(|sent| !matches!(Credentials::parse(sent), Some(Credentials::Basic { .. })));
    // To cargo, a challenge means that no token was sent.
    let is_final = is_token && refusals.as_ref().and_then(Refusals::challenge).is_some();
    let status = match status(refused) {
        StatusCode::UNAUTHORIZED if is_final => StatusCode::FORBIDDEN,
        other => other,
    };
    let detail = &*refused.detail();
    let code = problem(refused).code();
    let oci_code = match refused.kind {
        RefusalKind::Wrong | RefusalKind::Ended => "UNAUTHORIZED",
        RefusalKind::Busy => "TOOMANYREQUESTS",
        RefusalKind::Unavailable => "UNAVAILABLE",
    };
    let path = request.uri().path();
    let id = gateway.decisions.refuse(request, Refusal { principal: "unknown".into(), status, detail });
    let mut response = if path.starts_with("/v2/") || path == "/v2" || path == "/token" {
        let body = serde_json::json!({ "errors": [{ "code": oci_code, "message": detail }] }).to_string();
        let json = HeaderValue::from_static("application/json");
        let id = HeaderValue::from_str(id.as_str()).unwrap_or(HeaderValue::from_static(""));
        code.mark((status, [(header::CONTENT_TYPE, json), (DECISION, id)], body).into_response())
    } else {
        Problem::new(status, detail).with_code(code).decided(id.as_str()).into_response_as(refusals.as_ref())
    };
    let headers = response.headers_mut();
    if status == StatusCode::UNAUTHORIZED {
        headers.entry(header::WWW_AUTHENTICATE).or_insert(CHALLENGE);
        // Beside a challenge, npm shows neither the body nor the status line.
        if refusals.is_some() && text(header::USER_AGENT).is_some_and(|agent| agent.starts_with("npm/")) {
            headers.insert(NPM_NOTICE, escape(&detail));
        }
    } else if status != StatusCode::FORBIDDEN {
        headers.insert(header::RETRY_AFTER, HeaderValue::from_static("2"));
    }
    response
}

//! `/api/v1/sso`: single sign-on for the console and the command line. The client keeps all state of a sign-in, so each
//! step can reach another core.

use std::sync::Arc;

use axum::extract::State;
use axum::response::{IntoResponse as _, Response};
use axum::{Extension, Json};
use gossamer_server_access::access::Refusal;
use gossamer_server_access::access::sso::{Callback, Flow};
use gossamer_server_api::{Fields, api};
use gossamer_server_base::random;
use gossamer_server_gateway::gateway::input::used_url;
use gossamer_server_gateway::listeners::proxies::Hop;
use http::header::{CACHE_CONTROL, LOCATION};
use http::request::Parts;
use http::{StatusCode, Uri};
use url::form_urlencoded;

use super::input::{BodyOf, bad, body};
use super::{Admin, session};
use crate::http::authenticate;
use crate::http::logs::{self, Change};
use crate::http::problem::Problem;

/// In the state, and in the verifier (RFC 7636, section 7.1).
const RANDOM_BYTES: usize = 32;

pub(super) async fn begin(
    State(admin): State<Arc<Admin>>,
    head: Parts,
    wanted: BodyOf<api::BeginSignIn>,
) -> Result<Json<api::BegunSignIn>, Problem> {
    let Fields::<api::BeginSignIn> { issuer, port } = body(wanted)?.into();
    let (state, verifier) = random::hex(RANDOM_BYTES).zip(random::hex(RANDOM_BYTES)).ok_or_else(|| {
        Problem::new(StatusCode::INTERNAL_SERVER_ERROR, "the system returned no random bytes")
    })?;
    let state = port.map(|port| format!("{port}.{state}")).unwrap_or(state);
    let flow = Flow { redirect_uri: &redirect_uri(&head)?, verifier: &verifier };
    let url = admin
        .gateway
        .access
        .sign_in_url(&issuer, flow, &state)
        .await
        .map_err(|refusal| problem(&head, &refusal))?;
    Ok(Json(Fields::<api::BegunSignIn> { url: url.into(), state, verifier }.build()))
}

/// The provider knows only this address, so it needs no client for the command line. The code stays on the user's
/// machine, and is of no use without the verifier.
pub(super) async fn callback(uri: Uri) -> Response {
    let pairs = || form_urlencoded::parse(uri.query().unwrap_or_default().as_bytes());
    let query = form_urlencoded::Serializer::new(String::new()).extend_pairs(pairs()).finish();
    let state = pairs().find(|(name, _)| name == "state");
    let location = match state.and_then(|(_, state)| state.split_once('.')?.0.parse::<u16>().ok()) {
        Some(port) => format!("http://127.0.0.1:{port}/?{query}"),
        None => format!("../../../console/#/sso?{query}"),
    };
    (StatusCode::SEE_OTHER, [(LOCATION, &*location), (CACHE_CONTROL, "no-store")]).into_response()
}

pub(super) async fn finish(
    State(admin): State<Arc<Admin>>,
    head: Parts,
    wanted: BodyOf<api::FinishSignIn>,
) -> Result<Response, Problem> {
    let Fields::<api::FinishSignIn> { issuer, verifier, code, iss } = body(wanted)?.into();
    let access = &admin.gateway.access;
    let flow = Flow { redirect_uri: &redirect_uri(&head)?, verifier: &verifier };
    let login = access.sign_in(&issuer, flow, Callback { code: &code, iss: iss.as_deref() }).await;
    let session = session::issue(access, &login.map_err(|refusal| problem(&head, &refusal))?).await?;
    Ok((Extension(Change(format!("{} has signed in", session.principal))), Json(session)).into_response())
}

/// A client that lies about the host gains nothing, because the provider accepts only what is registered.
fn redirect_uri(head: &Parts) -> Result<String, Problem> {
    let public = head.extensions.get::<Hop>().and_then(Hop::public_url).cloned();
    let url = public.or_else(|| used_url(&head.uri, &head.headers, &head.extensions));
    url.map(|url| format!("{url}/api/v1/sso/callback")).ok_or_else(|| bad("the request names no host"))
}

fn problem(head: &Parts, refusal: &Refusal) -> Problem {
    refusal.log(logs::client(&head.extensions));
    authenticate::problem(refusal)
}

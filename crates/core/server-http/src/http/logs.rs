//! The access log and the audit log: events of the process's log with the targets `access` and `audit`.
//!
//! These are the lines about requests. The registry logs what is committed.

use std::net::SocketAddr;

use axum::extract::Request;
use axum::response::{IntoResponse as _, Response};
use gossamer_node::traces::without_secrets;
use gossamer_registry::audit::Requester;
use gossamer_registry::clean_up::calls::{IF_EXISTS_HEADER, IF_UNUSED_HEADER, NO_CONTENT_HEADER};
use gossamer_registry::premises::{NO_RIVAL_HEADER, Premises, Stated};
use gossamer_server_access::access::{Delegation, Principal, Restrictions};
use gossamer_server_base::extensions::ClientAddress;
use gossamer_server_base::headers::GOSSAMER_SEQUENCE;
use gossamer_server_base::tracing::{Level, debug, enabled, info};
use gossamer_server_gateway::gateway::changes_by_get;
use http::header::{CONTENT_LENGTH, USER_AGENT};
use http::{Extensions, HeaderValue, Method, StatusCode, Uri};
use tokio::time::Instant;

use super::problem::DECISION;

/// The status of a request whose client left before the answer, as nginx logs it.
const CLIENT_GONE: u16 = 499;

/// In the extensions of a response: what has changed, where the path does not say it.
#[derive(Clone, Debug)]
pub(super) struct Change(pub(super) String);

/// In the extensions of a response: whose credentials the body or the path had. None if they were wrong.
#[derive(Clone, Debug)]
pub(super) struct Actor(pub(super) Option<Principal>);

/// A request that one of the logs wants.
pub(super) struct Entry {
    method: Method,
    uri: Uri,
    client: Option<SocketAddr>,
    agent: Option<HeaderValue>,
    is_change: bool,
    began: Instant,
    is_logged: bool,
    /// None if the credentials were wrong.
    pub(super) principal: Option<Principal>,
}

pub(super) fn client(extensions: &Extensions) -> Option<SocketAddr> {
    extensions.get::<ClientAddress>().map(|client| client.0)
}

/// What the audit log says of a request with each change that it commits.
pub(super) fn requester(request: &Request, delegation: Option<&Delegation>) -> Option<Requester> {
    let principal = request.extensions().get::<Principal>().filter(|_| !request.method().is_safe())?;
    let user = delegation.map_or(principal, Delegation::user);
    let headers = request.headers();
    Some(Requester {
        principal: principal.name().into_owned(),
        user: user.name().into_owned(),
        token: user.restrictions().map(|restrictions| restrictions.id().to_owned()),
        client: delegation.map_or(client(request.extensions()), Delegation::client),
        method: request.method().to_string(),
        path: request.uri().path().to_owned(),
        adds_no_content: matches!(principal, Principal::Plugin(_)) && headers.contains_key(NO_CONTENT_HEADER),
        premises: Premises::new(Stated {
            if_exists: headers.contains_key(IF_EXISTS_HEADER),
            if_unused: headers.contains_key(IF_UNUSED_HEADER),
            no_rival: headers.get(NO_RIVAL_HEADER).and_then(|text| text.to_str().ok()?.parse().ok()),
        }),
    })
}

impl Change {
    pub(super) fn of(request: &impl serde::Serialize) -> Self {
        Self(serde_json::to_string(request).unwrap_or_default())
    }
}

impl Entry {
    pub(super) fn begin(request: &Request) -> Option<Box<Self>> {
        let method = request.method();
        let path = request.uri().path();
        // An upload changes nothing until a manifest names it, and a token changes nothing at all.
        let is_preparation = || {
            ["/token", "/api/v1/sso/begin", "/api/v1/content/links"].contains(&path)
                || (path.starts_with("/v2/") && path.rsplit('/').nth(1) == Some("uploads"))
        };
        let is_change = if method.is_safe() { changes_by_get(path) } else { !is_preparation() };
        (is_change || enabled!(target: "access", Level::DEBUG)).then(|| {
            Box::new(Self {
                method: method.clone(),
                uri: request.uri().clone(),
                client: client(request.extensions()),
                agent: request.headers().get(USER_AGENT).cloned(),
                is_change,
                began: Instant::now(),
                principal: None,
                is_logged: false,
            })
        })
    }

    /// Queries are left out, as they may carry secrets.
    pub(super) fn end(&mut self, response: &Response) {
        self.is_logged = true;
        if let Some(Actor(principal)) = response.extensions().get::<Actor>() {
            self.principal.clone_from(principal);
        }
        let header =
            |name| response.headers().get::<http::HeaderName>(name).and_then(|value| value.to_str().ok());
        let method = self.method.as_str();
        let path = without_secrets(self.uri.path());
        let status = response.status().as_u16();
        let principal = self.principal.as_ref().map_or("unknown".into(), Principal::name);
        let token = self.principal.as_ref().and_then(Principal::restrictions).map(Restrictions::id);
        let client = self.client.map(gossamer_server_base::tracing::field::display);
        let principal = principal.as_ref();
        let decision = header(DECISION);
        let bytes = header(CONTENT_LENGTH).and_then(|bytes| bytes.parse::<u64>().ok());
        let agent = self.agent.as_ref().and_then(|agent| agent.to_str().ok());
        debug!(target: "access", principal, token, client, method, path, status, bytes, seconds = self.began.elapsed().as_secs_f64(), agent, decision, "Request");
        if self.is_change {
            let change = response.extensions().get::<Change>().map(|change| change.0.as_str());
            let digest = header(http::HeaderName::from_static("docker-content-digest"));
            info!(target: "audit", principal, token, client, method, path, status, change, digest, event = header(GOSSAMER_SEQUENCE), decision, "Change");
        }
    }
}

impl Drop for Entry {
    fn drop(&mut self) {
        if let (false, Ok(status)) = (self.is_logged, StatusCode::from_u16(CLIENT_GONE)) {
            self.end(&status.into_response());
        }
    }
}

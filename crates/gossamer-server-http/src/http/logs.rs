//! The access log and the audit log: events of the process's log with the targets `access` and `audit`.

use std::net::SocketAddr;

use axum::extract::Request;
use axum::response::Response;
use gossamer_node::traces::without_secrets;
use gossamer_server_access::access::Principal;
use gossamer_server_base::extensions::ClientAddress;
use gossamer_server_base::headers::GOSSAMER_SEQUENCE;
use gossamer_server_base::tracing::{Level, debug, enabled, info};
use gossamer_server_gateway::gateway::changes_by_get;
use http::header::{CONTENT_LENGTH, USER_AGENT};
use http::{HeaderValue, Method, Uri};
use tokio::time::Instant;

use super::problem::DECISION;

/// In the extensions of a response: what has changed, where the path does not say it.
#[derive(Clone, Debug)]
pub(super) struct Change(pub(super) String);

/// A request that one of the logs wants.
pub(super) struct Entry {
    method: Method,
    uri: Uri,
    client: Option<SocketAddr>,
    agent: Option<HeaderValue>,
    is_change: bool,
    began: Instant,
    /// None if the credentials were wrong.
    pub(super) principal: Option<Principal>,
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
        let is_preparation =
            || path == "/token" || (path.starts_with("/v2/") && path.rsplit('/').nth(1) == Some("uploads"));
        let is_change = if method.is_safe() { changes_by_get(path) } else { !is_preparation() };
        (is_change || enabled!(target: "access", Level::DEBUG)).then(|| {
            Box::new(Self {
                method: method.clone(),
                uri: request.uri().clone(),
                client: request.extensions().get::<ClientAddress>().map(|client| client.0),
                agent: request.headers().get(USER_AGENT).cloned(),
                is_change,
                began: Instant::now(),
                principal: None,
            })
        })
    }

    /// Queries are left out, as they may carry secrets.
    pub(super) fn end(&self, response: &Response) {
        let header =
            |name| response.headers().get::<http::HeaderName>(name).and_then(|value| value.to_str().ok());
        let method = self.method.as_str();
        let path = without_secrets(self.uri.path());
        let status = response.status().as_u16();
        let principal = self.principal.as_ref().map_or("unknown".into(), Principal::name);
        let client = self.client.map(gossamer_server_base::tracing::field::display);
        let principal = principal.as_ref();
        let decision = header(DECISION);
        let bytes = header(CONTENT_LENGTH).and_then(|bytes| bytes.parse::<u64>().ok());
        let agent = self.agent.as_ref().and_then(|agent| agent.to_str().ok());
        debug!(target: "access", principal, client, method, path, status, bytes, seconds = self.began.elapsed().as_secs_f64(), agent, decision, "Request");
        if self.is_change {
            let change = response.extensions().get::<Change>().map(|change| change.0.as_str());
            let digest = header(http::HeaderName::from_static("docker-content-digest"));
            info!(target: "audit", principal, client, method, path, status, change, digest, event = header(GOSSAMER_SEQUENCE), decision, "Change");
        }
    }
}

//! Records refusals by the access policy in the registry's API, so that they can be explained later.

use std::sync::{Arc, OnceLock};

use axum::response::Response;
use gossamer_policy::Trail;
use gossamer_server_access::access::Missing;
use gossamer_server_gateway::gateway::Gateway;
use gossamer_server_routing::decisions::{Refusal, Request};
use http::{HeaderValue, StatusCode};

use super::problem::DECISION;

/// In the extensions of a request: the refusal, if there was one.
#[derive(Clone, Debug, Default)]
pub(super) struct Denials(Arc<OnceLock<Missing>>);

// === impl Denials ===

impl Denials {
    /// If a request is refused several times, only the first refusal is kept.
    pub(super) fn note(&self, missing: &Missing) {
        self.0.get_or_init(|| missing.clone());
    }

    /// The decision of the access policy, if a refusal was noted.
    pub(super) async fn trail(&self, gateway: &Gateway) -> Option<Arc<Trail>> {
        gateway.access.trail_of(self.0.get()?).await
    }

    /// If the response is a refusal that was noted, records the decision and adds its id to the response.
    pub(super) async fn settle(&self, gateway: &Gateway, request: Request, response: &mut Response) {
        let status = response.status();
        let is_refusal = matches!(status, StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN);
        let Some(missing) = self.0.get().filter(|_| is_refusal) else { return };
        let Missing { principal, action, repository, .. } = missing;
        let is_in_scope = principal.is_in_scope(*action, repository.as_ref());
        let trail = gateway.access.trail_of(missing).await.filter(|_| is_in_scope);
        let detail = if is_in_scope || !principal.is_of_token_server() {
            missing.to_string()
        } else {
            format!("the token of {missing}")
        };
        let refusal = Refusal { principal: principal.name(), status, detail: &detail };
        gateway.decisions.remember(&gateway.access.current_policy());
        let id = gateway.decisions.refuse_by(request, &refusal, trail);
        if let Ok(id) = HeaderValue::from_str(id.as_str()) {
            response.headers_mut().insert(DECISION, id);
        }
    }
}

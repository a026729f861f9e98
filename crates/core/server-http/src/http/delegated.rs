//! Requests that a plugin makes for a user: reads the delegation, and marks the refusals that the user should see.

use std::sync::Arc;

use axum::extract::{Request, State};
use axum::middleware::Next;
use axum::response::{IntoResponse as _, Response};
use gossamer_oci::{RepositoryName, Tag};
use gossamer_registry::audit::Requester;
use gossamer_registry::clean_up;
use gossamer_registry::clean_up::calls::CLEAN_UP_HEADER;
use gossamer_server_access::access::{Access, Action, Delegation, Missing, Principal, Purpose};
use gossamer_server_base::headers::DELEGATION;
use gossamer_server_gateway::admission::Unguarded;
use gossamer_server_gateway::admission::guards::Through;
use http::StatusCode;

use super::problem::Problem;

/// In the extensions of a request that a plugin makes for a user.
#[derive(Clone, Debug)]
pub(super) struct Delegated {
    access: Arc<Access>,
    delegation: Arc<Delegation>,
}

/// Puts [`Delegated`] into the extensions. A header that cannot be read must not leave the plugin its own rights.
pub(super) async fn read(State(access): State<Arc<Access>>, mut request: Request, next: Next) -> Response {
    if let Some(text) = request.headers().get(DELEGATION) {
        let Some(delegation) = Delegation::decode(&access, text.as_bytes()) else {
            let detail = "this core does not know the user for whom the plugin acts";
            return Problem::new(StatusCode::SERVICE_UNAVAILABLE, detail).into_response();
        };
        request.extensions_mut().insert(Through(delegation.repository().clone()));
        if delegation.purpose() == Purpose::Snapshot {
            request.extensions_mut().insert(Unguarded);
        }
        request.extensions_mut().insert(Delegated::new(access, delegation));
    }
    let delegation = request.extensions().get::<Delegated>().map(|delegated| &*delegated.delegation);
    let requester = super::logs::requester(&request, delegation);
    let started = request.headers().get(CLEAN_UP_HEADER).and_then(|value| value.to_str().ok()?.parse().ok());
    Requester::scope(requester, clean_up::scope(started, next.run(request))).await
}

// === impl Delegated ===

impl Delegated {
    pub(super) fn new(access: Arc<Access>, delegation: Delegation) -> Self {
        Self { access, delegation: Arc::new(delegation) }
    }

    pub(super) fn user(&self) -> &Principal {
        self.delegation.user()
    }

    pub(super) fn counts_downloads(&self) -> bool {
        self.delegation.counts_downloads()
    }

    pub(super) fn repository(&self) -> &RepositoryName {
        self.delegation.repository()
    }

    pub(super) fn purpose(&self) -> Purpose {
        self.delegation.purpose()
    }

    pub(super) async fn may_pull(&self, repository: &RepositoryName) -> bool {
        self.delegation.may_pull(&self.access, repository).await
    }

    pub(super) async fn check(
        &self,
        action: Action,
        repository: &RepositoryName,
        tag: Option<&Tag>,
    ) -> Result<(), Box<Missing>> {
        self.delegation.check(&self.access, action, (repository, tag)).await
    }
}

//! The released routers and middleware, from which programs put together servers of their own.
//!
//! Such a program reads and sets the released principal in a request. Each function here converts it and the released
//! state, and calls its namesake, which knows only the core's own types.

#[cfg(test)]
mod tests;

use std::sync::Arc;

use axum::Router;
use axum::extract::{Request, State};
use axum::middleware::{Next, map_request};
use axum::response::Response;
use gossamer_cluster::{Cluster, ExaminerSlot};
use gossamer_server_access::access::Access;
use gossamer_server_access::access::compat::{export_principal, import_principal};
use gossamer_server_gateway::gateway::compat::Gateway;
use gossamer_server_issuer::issuer::Issuer;
use gossamer_server_routing::agents::Agents;

use super::admin::events::Events;
use super::authenticate::authenticate_before;
use super::v2::V2;
use super::{admin, artifacts, token, v2};
use crate::health::Health;
use crate::search::Search;

/// What both listeners share.
#[derive(Clone)]
pub struct AppState {
    pub v2: V2,
    pub gateway: Arc<Gateway>,
    pub admin: Arc<Admin>,
    pub health: Health,
}

/// What the admin API reads and changes.
pub struct Admin {
    pub cluster: Cluster,
    pub agents: Agents,
    pub gateway: Arc<Gateway>,
    pub issuer: Issuer,
    /// What this core has observed of the other cores.
    pub examiner_slot: ExaminerSlot,
    pub events: Events,
    /// `registry.deletes` of the configuration.
    pub deletes: bool,
}

impl AppState {
    fn inner(self) -> super::AppState {
        let Self { v2, gateway, admin, health } = self;
        super::AppState { v2, gateway: gateway.inner(), admin: admin.inner(), health }
    }
}

impl Admin {
    fn inner(&self) -> Arc<admin::Admin> {
        Arc::new(admin::Admin {
            cluster: self.cluster.clone(),
            agents: self.agents.clone(),
            gateway: self.gateway.inner(),
            issuer: self.issuer.clone(),
            examiner_slot: self.examiner_slot.clone(),
            events: self.events.clone(),
            deletes: self.deletes,
        })
    }
}

/// The router for clients: everything. It has its own index for searches, so build it once and clone it.
pub fn public(state: AppState) -> Router {
    let state = state.inner();
    let search = Search::new(Arc::clone(&state.admin.gateway));
    importing(super::for_users(state.clone(), &search, None).merge(super::monitoring(&state)))
}

/// The router for nodes of the mesh, which are identified by their certificates: the registry and the gateway.
pub fn mesh(state: AppState) -> Router {
    importing(super::for_nodes(state.inner()))
}

/// Serves `/api/v1`. It has its own index for searches, so build it once and clone it.
pub fn admin_router(admin: Arc<Admin>) -> Router {
    let admin = admin.inner();
    let search = Search::new(Arc::clone(&admin.gateway));
    importing(admin::router(admin, &search))
}

/// Passes every request to the gateway.
pub fn artifacts_router(gateway: Arc<Gateway>) -> Router {
    importing(artifacts::router(gateway.inner()))
}

/// Serves `/token`.
pub fn token_router(access: Arc<Access>) -> Router {
    importing(token::router(access))
}

/// Serves `/v2/`.
pub fn v2_router(state: V2) -> Router {
    importing(v2::router(state))
}

/// Puts the principal of the `Authorization` header into the request's extensions. Without that header it is the
/// principal of the client certificate, or `Principal::Anonymous`. Wrong credentials are refused here, whatever the
/// request is.
pub async fn authenticate(State(gateway): State<Arc<Gateway>>, request: Request, next: Next) -> Response {
    let exporting = move |mut request: Request| {
        export_principal(request.extensions_mut());
        next.run(request)
    };
    authenticate_before(gateway.inner(), imported(request), exporting).await
}

/// On a host that is mounted to a plugin, every path is the plugin's: a repository may have a directory called `v2`.
pub async fn mounted_hosts(gateway: State<Arc<Gateway>>, request: Request, next: Next) -> Response {
    artifacts::mounted_hosts(State(gateway.inner()), imported(request), next).await
}

/// Lets a plugin answer a read of the registry if its policy decides to.
pub async fn offers(gateway: State<Arc<Gateway>>, request: Request, next: Next) -> Response {
    artifacts::offers(State(gateway.inner()), imported(request), next).await
}

fn importing(router: Router) -> Router {
    router.layer(map_request(|request: Request| std::future::ready(imported(request))))
}

fn imported(mut request: Request) -> Request {
    import_principal(request.extensions_mut());
    request
}

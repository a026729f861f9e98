//! The released routers and middleware, from which programs put together servers of their own.
//!
//! Such a program reads and sets the released principal in a request. Each function here converts it, and calls its
//! namesake, which knows only the core's own principal.

#[cfg(test)]
mod tests;

use std::sync::Arc;

use axum::Router;
use axum::extract::{Request, State};
use axum::middleware::{Next, map_request};
use axum::response::Response;
use gossamer_server_access::access::Access;
use gossamer_server_access::access::compat::{export_principal, import_principal};
use gossamer_server_gateway::gateway::Gateway;

use super::admin::Admin;
use super::authenticate::authenticate_before;
use super::v2::V2;
use super::{AppState, admin, artifacts, token, v2};
use crate::search::Search;

/// The router for clients: everything. It has its own index for searches, so build it once and clone it.
pub fn public(state: AppState) -> Router {
    let search = Search::new(Arc::clone(&state.admin.gateway));
    importing(super::for_users(state.clone(), &search, None).merge(super::monitoring(&state)))
}

/// The router for nodes of the mesh, which are identified by their certificates: the registry and the gateway.
pub fn mesh(state: AppState) -> Router {
    importing(super::for_nodes(state))
}

/// Serves `/api/v1`. It has its own index for searches, so build it once and clone it.
pub fn admin_router(admin: Arc<Admin>) -> Router {
    let search = Search::new(Arc::clone(&admin.gateway));
    importing(admin::router(admin, &search))
}

/// Passes every request to the gateway.
pub fn artifacts_router(gateway: Arc<Gateway>) -> Router {
    importing(artifacts::router(gateway))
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
    authenticate_before(gateway, imported(request), exporting).await
}

/// On a host that is mounted to a plugin, every path is the plugin's: a repository may have a directory called `v2`.
pub async fn mounted_hosts(gateway: State<Arc<Gateway>>, request: Request, next: Next) -> Response {
    artifacts::mounted_hosts(gateway, imported(request), next).await
}

/// Lets a plugin answer a read of the registry if its policy decides to.
pub async fn offers(gateway: State<Arc<Gateway>>, request: Request, next: Next) -> Response {
    artifacts::offers(gateway, imported(request), next).await
}

fn importing(router: Router) -> Router {
    router.layer(map_request(|request: Request| std::future::ready(imported(request))))
}

fn imported(mut request: Request) -> Request {
    import_principal(request.extensions_mut());
    request
}

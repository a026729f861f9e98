//! The HTTP interface: one module per part of the URL space, what they share, and the routers of both listeners.

pub mod admin;
pub mod artifacts;
pub mod authenticate;
mod author;
pub mod caches;
mod challenge;
mod console;
mod contents;
mod delegated;
mod denied;
mod feed;
mod forgery;
mod grants;
mod handler;
pub mod health;
mod image_names;
mod logs;
mod manual;
pub mod metrics;
mod package_login;
mod records;
mod revalidate;
mod seen;
pub mod token;
mod unhandled;
mod upstream_urls;
pub mod v2;

use std::sync::Arc;

use axum::middleware::from_fn_with_state;
use axum::routing::get;
use axum::{Extension, Router};

pub use self::image_names::FurtherPort;
use crate::activity::Activity;
use crate::health::Health;
use gossamer_server_browse::search::Search;
use gossamer_server_gateway::admission::Admission;
use gossamer_server_gateway::gateway::Gateway;
use gossamer_server_gateway::responses::sandbox;
pub use gossamer_server_gateway::responses::{content, problem, ranges};
use gossamer_server_resources::resources::Resources;

/// In the extensions of a request that `explain` made up: it must change nothing, and is not recorded.
#[derive(Clone, Copy, Debug)]
struct DryRun;

/// What both listeners share.
#[derive(Clone)]
pub struct AppState {
    pub v2: v2::V2,
    pub gateway: Arc<Gateway>,
    pub admin: Arc<admin::Admin>,
    pub health: Health,
}

/// What the admin API uses besides the [`AppState`], and a router that an embedding program puts together lacks.
pub struct Subsystems {
    pub admission: Admission,
    pub search: Arc<Search>,
    pub resources: Arc<Resources>,
    pub activity: Arc<Activity>,
    pub caches: caches::LiveCaches,
}

/// The routers for clients, for nodes, and for what other cores pass on; all under admission.
pub fn routers(state: AppState, subsystems: &Subsystems, are_metrics_public: bool) -> [Router; 3] {
    let caching = |router: Router| subsystems.caches.provide(router);
    let admitting = |router: Router| router.layer(Extension(subsystems.admission.clone()));
    let open = if are_metrics_public {
        monitoring_all(&state, subsystems)
    } else {
        health::router(state.health.clone())
    };
    let routers = [
        for_users(state.clone(), &subsystems.search, Some(subsystems)).merge(open),
        for_nodes(state.clone())
            .merge(records::router(&subsystems.resources, &state.v2.registry))
            .merge(grants::router(&state.gateway))
            .merge(admin::guards::for_nodes(subsystems.admission.guards())),
        for_cores(state, &subsystems.search),
    ];
    let [for_clients, for_nodes, for_cores] = routers.map(admitting).map(caching);
    let naming = |router, is_for_clients| image_names::provide(router, &subsystems.resources, is_for_clients);
    [naming(for_clients, true), naming(for_nodes, false), naming(for_cores, false)]
}

/// Metrics and health, which need no credentials.
pub fn monitoring(state: &AppState) -> Router {
    let measures = Router::new().route("/metrics", get(handler::boxed(state, metrics::show_current)));
    measures.with_state(()).merge(health::router(state.health.clone()))
}

/// The same, with the findings about these too.
pub fn monitoring_all(state: &AppState, subsystems: &Subsystems) -> Router {
    let router = monitoring(state).layer(Extension(subsystems.admission.clone()));
    subsystems.caches.provide(router.layer(Extension(Arc::clone(&subsystems.resources))))
}

/// The router for the calls that other cores pass on.
fn for_cores(state: AppState, search: &Arc<Search>) -> Router {
    let compared = admin::doctor::cores::router(state.admin.cluster.clone(), state.health.configuration);
    let outages = admin::events::webhooks::for_cores(&state.admin);
    admin::router(state.admin, search).merge(compared).merge(outages)
}

/// A router that an embedding program has put together has no `subsystems`, and so no calls about resources.
fn for_users(state: AppState, search: &Arc<Search>, subsystems: Option<&Subsystems>) -> Router {
    let AppState { v2, gateway, admin, health } = state;
    let entrance = entrance(&v2, &gateway);
    let images = v2::repositories::images::router(v2.clone(), &gateway);
    let mut api = admin::router(Arc::clone(&admin), search).route_layer(Extension(Arc::new(health)));
    if let Some(Subsystems { resources, caches, activity, admission, .. }) = subsystems {
        let reports = admin::usage::Reports {
            gateway: Arc::clone(&gateway),
            resources: Arc::clone(resources),
            activity: Arc::clone(activity),
        };
        let formats = admin::formats::Formats {
            gateway: Arc::clone(&gateway),
            guards: Arc::clone(admission.guards()),
            caches: caches.clone(),
        };
        api = api
            .route_layer(Extension(Arc::clone(resources)))
            .route_layer(Extension(formats.clone()))
            .merge(admin::resources::router(resources, &formats, activity))
            .merge(admin::guards::for_users(&gateway, admission.guards()))
            .merge(admin::events::webhooks::for_users(&admin, resources))
            .merge(admin::agents::router(&admin, resources))
            .merge(admin::try_upstream::router(&gateway, resources, caches))
            .merge(admin::usage::router(&reports));
    }
    v2::router(v2)
        .layer(from_fn_with_state(Arc::clone(&gateway), artifacts::offers))
        .merge(images)
        .merge(api.route_layer(from_fn_with_state(Arc::clone(&gateway), upstream_urls::shorten)))
        .layer(from_fn_with_state(Arc::clone(&entrance), artifacts::mounted))
        .merge(token::router(Arc::clone(&gateway.access)))
        .layer(from_fn_with_state(Arc::clone(&gateway), authenticate::authenticate))
        .merge(artifacts::public_router(entrance))
}

/// The router for nodes of the mesh, which are identified by their certificates: the registry and the gateway.
fn for_nodes(state: AppState) -> Router {
    let AppState { v2, gateway, admin: _, health } = state;
    let given_up = unhandled::router(v2.registry.clone());
    let contents = contents::router(&v2);
    let feed = feed::router(&v2);
    let seen = from_fn_with_state(v2.registry.clone(), seen::name);
    let delegated = from_fn_with_state(Arc::clone(&v2.access), delegated::read);
    let entrance = entrance(&v2, &gateway);
    v2::router(v2.clone())
        .merge(v2::files::router(v2))
        .merge(contents)
        .layer(delegated)
        .layer(seen)
        .merge(artifacts::mesh_router(entrance))
        .merge(given_up)
        .merge(feed)
        .merge(health::router(health))
}

fn entrance(v2: &v2::V2, gateway: &Arc<Gateway>) -> Arc<artifacts::Entrance> {
    Arc::new(artifacts::Entrance { gateway: Arc::clone(gateway), uploader: v2::files::uploader(v2.clone()) })
}

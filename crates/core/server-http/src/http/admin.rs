//! `/api/v1`: the state of this core, for operators and the command line.

pub(super) mod access_tokens;
pub(super) mod agents;
mod artifact;
mod browse;
mod ca;
mod certificate;
mod clean_up;
mod content;
mod deletions;
mod detours;
pub(super) mod doctor;
mod download;
mod dry_run;
pub mod events;
mod explain;
pub(super) mod formats;
pub mod gc;
pub(super) mod guards;
mod inboxes;
mod input;
mod last_sync;
mod lookup;
mod members;
pub mod other_cores;
mod plugins;
mod policies;
mod processes;
mod record;
mod repositories;
pub(super) mod resources;
mod routes;
mod scrub;
mod search;
mod session;
mod sources;
mod sso;
mod subscription;
mod tokens;
mod traffic;
pub(super) mod try_upstream;
pub(super) mod usage;
mod why_not;

use std::sync::Arc;

use axum::extract::{Request, State};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse, Response};
use axum::routing::{any, delete, get, post};
use axum::{Json, Router};
use gossamer_cluster::{Cluster, ExaminerSlot};
use gossamer_oci::refusal::Code;
use gossamer_server_access::access::{Access, Action, Missing, Principal};
use gossamer_server_api::{Fields, api};
use gossamer_server_gateway::gateway::Gateway;
use gossamer_server_issuer::issuer::Issuer;
use gossamer_server_routing::agents::Agents;
use gossamer_server_routing::decisions::Refusal;
use http::{Method, StatusCode};
use percent_encoding::percent_decode_str;

pub(super) use self::doctor::causes;
use super::handler::boxed;
use super::problem::Problem;
use super::v2::{Settings, V2};
use crate::search::Search;

/// What the admin API reads and changes.
pub struct Admin {
    pub cluster: Cluster,
    pub agents: Agents,
    pub gateway: Arc<Gateway>,
    pub issuer: Issuer,
    /// What this core has observed of the other cores.
    pub examiner_slot: ExaminerSlot,
    pub events: events::Events,
    /// `registry.deletes` of the configuration.
    pub deletes: bool,
}

/// Serves `/api/v1`. Everything before the layer requires `administer`, or `observe` to read.
pub fn router(admin: Arc<Admin>, search: &Arc<Search>) -> Router {
    Router::new()
        .route("/api/v1/members", get(boxed(&admin, members::list)))
        .route("/api/v1/traffic", get(boxed(&admin, traffic::show)))
        .route("/api/v1/plugins", get(boxed(&admin, plugins::list)))
        .route("/api/v1/processes", get(boxed(&admin, processes::list)))
        .route("/api/v1/routes", get(boxed(&admin, routes::list)))
        .route("/api/v1/doctor", get(boxed(&admin, doctor::examine)))
        .route("/api/v1/explain", get(boxed(&admin, explain::explain)))
        .route("/api/v1/decisions", get(boxed(&admin, explain::recent)))
        .route("/api/v1/decisions/{id}", get(boxed(&admin, explain::decision)))
        .route("/api/v1/members/{node}/evict", post(boxed(&admin, ca::evict)))
        .route("/api/v1/ca", get(boxed(&admin, ca::show)))
        .route("/api/v1/ca/rotate", post(boxed(&admin, ca::rotate)))
        .route("/api/v1/tokens", post(boxed(&admin, tokens::create)).get(boxed(&admin, tokens::list)))
        .route("/api/v1/tokens/{id}", delete(boxed(&admin, tokens::revoke)))
        .merge(policies::router(&admin))
        .merge(events::router(&admin))
        .merge(repositories::router(&admin))
        .merge(gc::router(&admin))
        .merge(scrub::router(&admin))
        .layer(from_fn_with_state(Arc::clone(&admin), administer))
        .route("/api/v1/version", get(boxed(&admin, version)))
        .route("/api/v1/openapi.json", get(boxed(&admin, openapi)))
        .route("/api/v1/session", get(boxed(&admin, session::show)).post(boxed(&admin, session::begin)))
        .route("/api/v1/session", delete(boxed(&admin, session::end)))
        .route("/api/v1/sso/begin", post(boxed(&admin, sso::begin)))
        .route("/api/v1/sso/callback", get(boxed(&admin, sso::callback)))
        .route("/api/v1/sso/finish", post(boxed(&admin, sso::finish)))
        .route("/api/v1/login", post(boxed(&admin, session::begin_lasting)))
        .route("/api/v1/access-tokens/{id}/resume", post(boxed(&admin, access_tokens::resume)))
        .route("/api/v1/access-tokens", get(boxed(&admin, access_tokens::list)))
        .route("/api/v1/access-tokens", post(boxed(&admin, access_tokens::create)))
        .route("/api/v1/access-tokens/{id}", delete(boxed(&admin, access_tokens::revoke)))
        .route("/api/v1/browse", get(boxed(&admin, browse::repositories)))
        .route("/api/v1/browse/{*name}", get(boxed(&admin, browse::artifacts)))
        .route("/api/v1/released/{*name}", get(boxed(&admin, browse::released)))
        .route("/api/v1/certificate", get(boxed(&admin, certificate::show)))
        .route("/api/v1/content/formats", get(boxed(&admin, content::formats)))
        .route("/api/v1/content/name", get(boxed(&admin, content::name)))
        .route("/api/v1/content/repositories", get(boxed(&admin, content::repositories)))
        .route("/api/v1/content/repository", get(boxed(&admin, content::repository)))
        .route("/api/v1/content/artifact", get(boxed(&admin, artifact::show)))
        .route("/api/v1/content/blob", get(boxed(&admin, artifact::blob)))
        .route("/api/v1/content/entries", get(boxed(&admin, content::entries)))
        .route("/api/v1/content/groups", get(boxed(&admin, content::groups)))
        .route("/api/v1/content/links", post(boxed(&admin, download::link)))
        .route("/api/v1/content/download", get(boxed(&admin, download::download)))
        .route("/api/v1/clean-up", post(boxed(&admin, clean_up::run)))
        .route("/api/v1/deletions", get(boxed(&admin, deletions::list)))
        .route("/api/v1/deletions/undo", post(boxed(&admin, deletions::undo)))
        .route("/api/v1/deletions/drop", post(boxed(&admin, deletions::drop_for_good)))
        .route("/api/v1/last-sync", get(boxed(&admin, last_sync::show)))
        .route("/api/v1/search", get(boxed(search, search::answer)))
        .route("/api/{*rest}", any(boxed(&admin, unknown)))
        .with_state(())
}

async fn administer(State(admin): State<Arc<Admin>>, request: Request, next: Next) -> Response {
    let principal = request.extensions().get::<Principal>().cloned().unwrap_or(Principal::Anonymous);
    // A dry run is sent with another method than the one that it is about.
    let method = request.extensions().get().unwrap_or(request.method());
    let Err(missing) = check(&admin.gateway.access, &principal, method, request.uri().path()).await else {
        return next.run(request).await;
    };
    let problem = Problem::missing(&missing);
    if request.extensions().get::<super::DryRun>().is_some() {
        return problem.into_response();
    }
    let refusal = Refusal { principal: principal.name(), status: problem.status(), detail: problem.detail() };
    let id = admin.gateway.decisions.refuse(&request, refusal);
    problem.decided(id.as_str()).into_response()
}

impl Admin {
    /// The registry API, for calls that must pass its guards.
    fn v2(&self) -> V2 {
        let settings = Settings { deletes: self.deletes, ..Settings::default() };
        V2 { registry: self.gateway.registry.clone(), access: Arc::clone(&self.gateway.access), settings }
    }
}

/// A call about one repository, which deletes it, is also open to those who administer that repository and may delete
/// in it. Every other call shows or changes the mesh as a whole.
async fn check(
    access: &Access,
    principal: &Principal,
    method: &Method,
    path: &str,
) -> Result<(), Box<Missing>> {
    if access.may_everywhere(principal, Action::Administer).await
        || (method.is_safe() && access.may_observe(principal).await)
    {
        return Ok(());
    }
    let name =
        path.strip_prefix("/api/v1/repositories/").map(|name| percent_decode_str(name).decode_utf8_lossy());
    let Some(repository) = name.and_then(|name| name.parse().ok()).filter(|_| !principal.is_anonymous())
    else {
        return Err(Box::new(Missing::new(principal, Action::Administer, None)));
    };
    access.require(principal, &[Action::Administer, Action::Delete], &repository).await
}

async fn version() -> Json<api::Version> {
    Json(
        Fields::<api::Version> { name: "gossamer".to_owned(), version: env!("CARGO_PKG_VERSION").to_owned() }
            .build(),
    )
}

async fn openapi() -> Json<serde_json::Value> {
    Json(api::openapi())
}

async fn unknown() -> Problem {
    Problem::new(StatusCode::NOT_FOUND, "the admin API has no such path").with_code(Code::UnknownCall)
}

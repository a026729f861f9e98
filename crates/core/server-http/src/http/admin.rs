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
use axum::routing::any;
use axum::{Json, Router};
use gossamer_cluster::{Cluster, ExaminerSlot};
use gossamer_oci::refusal::Code;
use gossamer_server_access::access::{Access, Action, Missing, Principal};
use gossamer_server_api::api::calls;
use gossamer_server_api::{Fields, api};
use gossamer_server_browse::search::Search;
use gossamer_server_gateway::gateway::Gateway;
use gossamer_server_issuer::issuer::Issuer;
use gossamer_server_routing::agents::Agents;
use gossamer_server_routing::decisions::Refusal;
use http::{Method, StatusCode};
use percent_encoding::percent_decode_str;

pub(super) use self::doctor::causes;
use super::handler::{Serve as _, boxed};
use super::problem::Problem;
use super::v2::{Settings, V2};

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
        .serve(calls::MEMBERS, &admin, members::list)
        .serve(calls::TRAFFIC, &admin, traffic::show)
        .serve(calls::PLUGINS, &admin, plugins::list)
        .serve(calls::PROCESSES, &admin, processes::list)
        .serve(calls::ROUTES, &admin, routes::list)
        .serve(calls::DOCTOR, &admin, doctor::examine)
        .serve(calls::EXPLAIN, &admin, explain::explain)
        .serve(calls::DECISIONS, &admin, explain::recent)
        .serve(calls::DECISION.untyped(), &admin, explain::decision)
        .serve(calls::EVICT, &admin, ca::evict)
        .serve(calls::AUTHORITY, &admin, ca::show)
        .serve(calls::ROTATE_AUTHORITY, &admin, ca::rotate)
        .serve(calls::CREATE_TOKEN, &admin, tokens::create)
        .serve(calls::TOKENS, &admin, tokens::list)
        .serve(calls::REVOKE_TOKEN, &admin, tokens::revoke)
        .merge(policies::router(&admin))
        .merge(events::router(&admin))
        .merge(repositories::router(&admin))
        .merge(gc::router(&admin))
        .merge(scrub::router(&admin))
        .layer(from_fn_with_state(Arc::clone(&admin), administer))
        .serve(calls::VERSION, &admin, version)
        .serve(calls::OPENAPI, &admin, openapi)
        .serve(calls::SESSION, &admin, session::show)
        .serve(calls::BEGIN_SESSION, &admin, session::begin)
        .serve(calls::END_SESSION, &admin, session::end)
        .serve(calls::BEGIN_SIGN_IN, &admin, sso::begin)
        .serve(calls::SIGN_IN_CALLBACK, &admin, sso::callback)
        .serve(calls::FINISH_SIGN_IN, &admin, sso::finish)
        .serve(calls::LOG_IN, &admin, session::begin_lasting)
        .serve(calls::RESUME_ACCESS_TOKEN, &admin, access_tokens::resume)
        .serve(calls::ACCESS_TOKENS, &admin, access_tokens::list)
        .serve(calls::CREATE_ACCESS_TOKEN, &admin, access_tokens::create)
        .serve(calls::REVOKE_ACCESS_TOKEN, &admin, access_tokens::revoke)
        .serve(calls::BROWSE, &admin, browse::repositories)
        .serve(calls::BROWSE_TAGS, &admin, browse::artifacts)
        .serve(calls::RELEASED_NAMES, &admin, browse::released)
        .serve(calls::CERTIFICATE, &admin, certificate::show)
        .serve(calls::FORMATS, &admin, content::formats)
        .serve(calls::RESOLVE_NAME, &admin, content::name)
        .serve(calls::CONTENT_REPOSITORIES, &admin, content::repositories)
        .serve(calls::CONTENT_REPOSITORY, &admin, content::repository)
        .serve(calls::ARTIFACT, &admin, artifact::show)
        .serve(calls::ARTIFACT_BLOB, &admin, artifact::blob)
        .serve(calls::CONTENT_ENTRIES, &admin, content::entries)
        .serve(calls::CONTENT_GROUPS, &admin, content::groups)
        .serve(calls::CREATE_DOWNLOAD_LINK, &admin, download::link)
        .serve(calls::DOWNLOAD, &admin, download::download)
        .serve(calls::CLEAN_UP, &admin, clean_up::run)
        .serve(calls::DELETIONS, &admin, deletions::list)
        .serve(calls::UNDO_DELETIONS, &admin, deletions::undo)
        .serve(calls::DROP_DELETIONS, &admin, deletions::drop_for_good)
        .serve(calls::LAST_SYNC, &admin, last_sync::show)
        .serve(calls::SEARCH, search, search::answer)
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

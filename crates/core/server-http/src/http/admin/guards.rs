//! The calls that read about guards and advisories. Guards are changed as resources, and sources through their plugin.

use std::sync::Arc;

use axum::extract::{DefaultBodyLimit, State};
use axum::routing::post;
use axum::{Extension, Json, Router};
use gossamer_guards::calls::{
    ADVISORIES_PATH, AdvisoryQuery, BYTES_MAX, DOWNLOAD_PATH, DownloadQuery, HIDING_PATH, HidingQuery,
    Refused,
};
use gossamer_guards::hiding::Hiding;
use gossamer_guards::{Advisory, Guard, IMAGE, Scope};
use gossamer_oci::RepositoryName;
use gossamer_server_access::access::{Action, Missing, Principal};
use gossamer_server_api::{Fields, api};
use gossamer_server_cache::cache::Caches;
use gossamer_server_gateway::admission::guards::Guards;
use gossamer_server_gateway::gateway::Gateway;
use http::StatusCode;

use super::detours::Detours;
use super::input::{BodyOf, QueryOf, body, query};
use crate::http::handler::{Serve as _, boxed};
use crate::http::problem::Problem;

type Shared = State<(Arc<Gateway>, Arc<Guards>)>;

pub(in crate::http) fn for_users(gateway: &Arc<Gateway>, guards: &Arc<Guards>) -> Router {
    let state = (Arc::clone(gateway), Arc::clone(guards));
    Router::new()
        .serve(api::calls::ADVISORIES, &state, sources)
        .serve(api::calls::AFFECTED, &state, affected)
        .serve(api::calls::COVERING_GUARDS, &state, covering)
        .serve(api::calls::GUARD_WARNINGS, &state, warnings)
}

pub(in crate::http) fn for_nodes(guards: &Arc<Guards>) -> Router {
    Router::new()
        .route(ADVISORIES_PATH, post(boxed(guards, advisories)))
        .route(HIDING_PATH, post(boxed(guards, hiding)))
        .route(DOWNLOAD_PATH, post(boxed(guards, download)))
        .layer(DefaultBodyLimit::max(BYTES_MAX))
        .with_state(())
}

async fn hiding(
    State(guards): State<Arc<Guards>>,
    call: BodyOf<HidingQuery>,
) -> Result<Json<Hiding>, Problem> {
    guards.hiding(&body(call)?).await.map(Json)
}

/// A refusal is an answer, which the plugin must not try to get otherwise from the next core.
async fn download(
    State(guards): State<Arc<Guards>>,
    call: BodyOf<DownloadQuery>,
) -> Result<Json<Option<Refused>>, Problem> {
    let refused = |problem: Problem| Refused {
        status: problem.status().as_u16(),
        code: problem.code().as_str().to_owned(),
        reason: problem.detail().to_owned(),
    };
    Ok(Json(guards.check_unfetched(body(call)?).await.err().map(refused)))
}

async fn advisories(
    State(guards): State<Arc<Guards>>,
    call: BodyOf<AdvisoryQuery>,
) -> Result<Json<Option<Vec<Advisory>>>, Problem> {
    let AdvisoryQuery { ecosystem, packages, needs_fresh } = body(call)?;
    if needs_fresh && guards.sources.refresh().await?.stale_since(&ecosystem).is_some() {
        return Ok(Json(None));
    }
    guards.sources.advisories(&ecosystem, packages).await.map(Json)
}

async fn sources(
    State((gateway, guards)): Shared,
    Extension(by): Extension<Principal>,
) -> Result<Json<api::AdvisorySources>, Problem> {
    if !gateway.access.may_observe(&by).await {
        return Err(Problem::missing(&Missing::new(&by, Action::Administer, None)));
    }
    let edition = guards.sources.refresh().await?;
    let sources = edition.sources().map(|(name, source)| (name.to_string(), source.clone())).collect();
    let mut warnings = guards.staleness(&edition);
    warnings.extend(guards.in_force().all().flat_map(|active| guards.lacks(&active.guard, &edition)));
    Ok(Json(Fields::<api::AdvisorySources> { sources, warnings }.build()))
}

async fn affected(
    State((gateway, guards)): Shared,
    Extension(by): Extension<Principal>,
    question: QueryOf<api::AffectedQuery>,
) -> Result<Json<api::Affected>, Problem> {
    require_login(&gateway, &by).await?;
    crate::affected::list(&gateway, &guards, &by, query(question)?).await.map(Json)
}

/// Without the blocks and waivers that are about other formats or other images.
async fn covering(
    State((gateway, guards)): Shared,
    Extension(by): Extension<Principal>,
    question: QueryOf<api::CoveringQuery>,
) -> Result<Json<api::Resources>, Problem> {
    require_login(&gateway, &by).await?;
    let repository = query(question)?.repository.parse::<RepositoryName>();
    let repository = repository.map_err(|error| Problem::new(StatusCode::BAD_REQUEST, error.to_string()))?;
    let allowed = gateway.access.require_on_whole(&by, &[Action::Pull], &repository).await;
    allowed.map_err(|missing| Problem::missing(&missing))?;
    let format = repository.plugin().map_or(IMAGE.to_owned(), |plugin| plugin.to_string());
    let sees_all = gateway.access.may_observe(&by).await;
    let mut answer = api::Resources::default();
    for active in guards.covering(&repository).await? {
        let mut guard = active.guard.clone();
        guard.blocks.retain(|block| block.format == format);
        guard.waivers.retain(|it| it.format == format && (format != IMAGE || it.names(repository.as_str())));
        if !sees_all && guard.name != repository.as_str() {
            hide_packages(&mut guard);
        }
        guard.signers.retain(|_| format == IMAGE);
        guard.report_unsigned &= format == IMAGE;
        guard.hide_refused &= format != IMAGE;
        guard.scanners.retain(|_| format == IMAGE);
        answer.guards.extend(Some(guard).filter(|guard| *guard != Guard::empty(&guard.name)));
    }
    Ok(Json(answer))
}

/// Clients ask after a change, since a format takes its settings without the core's resources.
async fn warnings(
    State((gateway, guards)): Shared,
    Extension(by): Extension<Principal>,
    caches: Option<Extension<Caches>>,
    question: QueryOf<api::GuardWarningsQuery>,
) -> Result<Json<api::GuardWarnings>, Problem> {
    require_login(&gateway, &by).await?;
    let name = query(question)?.name;
    let detours = Detours {
        gateway: &gateway,
        guards: &guards,
        caches: caches.map(|Extension(caches)| caches),
        user: Some(&by),
        about: Some(Scope::of(&name)),
    };
    Ok(Json(Fields::<api::GuardWarnings> { warnings: detours.warnings().await? }.build()))
}

/// A wider guard can name the private packages of others.
fn hide_packages(guard: &mut Guard) {
    guard.blocks.iter_mut().for_each(|block| block.digests.clear());
    let of_blocks = guard.blocks.iter_mut().flat_map(|it| [&mut it.package, &mut it.reason]);
    let of_waivers =
        guard.waivers.iter_mut().flat_map(|it| [&mut it.package, &mut it.reason, &mut it.advisory]);
    of_blocks.chain(of_waivers).for_each(String::clear);
}

/// Which flaws a site has, and which it lets pass, is not for visitors.
async fn require_login(gateway: &Gateway, by: &Principal) -> Result<(), Problem> {
    let is_known = gossamer_server_browse::content::sees_users(gateway, by).await;
    if is_known { Ok(()) } else { Err(Problem::refused(true, "see guards and vulnerabilities")) }
}

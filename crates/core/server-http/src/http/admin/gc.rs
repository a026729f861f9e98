//! `/api/v1/gc`: garbage collection.

use std::sync::Arc;

use axum::Extension;
use axum::extract::{Path, State};
use axum::{Json, Router};
use gossamer_events::owner_key;
use gossamer_node::Chain;
use gossamer_oci::RepositoryName;
use gossamer_registry::{CollectionOptions, Error};
use gossamer_server_access::access::Principal;
use gossamer_server_api::api::{self, calls};
use gossamer_server_base::error;
use gossamer_server_resources::resources::Resources;
use http::StatusCode;

use super::Admin;
use crate::http::handler::Serve as _;
use crate::http::problem::Problem;

pub(super) fn router(admin: &Arc<Admin>) -> Router {
    Router::new().serve(calls::COLLECT, admin, collect).serve(calls::UNDO_COLLECTION, admin, undo).serve(
        calls::UNDO_CLEAN_UP,
        admin,
        undo_in,
    )
}

/// Collects garbage on this core now. With `dry_run`, only returns what would be removed.
async fn collect(
    State(admin): State<Arc<Admin>>,
    Json(options): Json<api::Collect>,
) -> Result<Json<api::Collection>, Problem> {
    let options = CollectionOptions::from(options);
    let core = admin.cluster.node().to_string();
    let collected = admin.gateway.registry.collect_in_turn(&core, options).await;
    let Some(collected) = collected.map_err(|error| failed(&error))? else {
        return Err(Problem::new(StatusCode::CONFLICT, "another core is collecting; try again later"));
    };
    match collected.needs_force {
        Some(reason) if !options.dry_run => Err(Problem::new(StatusCode::CONFLICT, reason)),
        Some(_) | None => Ok(Json(collected.into())),
    }
}

/// Restores the tags and manifests that the last collection removed.
async fn undo(
    State(admin): State<Arc<Admin>>,
    Extension(resources): Extension<Arc<Resources>>,
) -> Result<Json<api::Restored>, Problem> {
    undo_latest(&admin, &resources, None).await.map(Json)
}

async fn undo_in(
    State(admin): State<Arc<Admin>>,
    Extension(resources): Extension<Arc<Resources>>,
    Path(name): Path<String>,
) -> Result<Json<api::Restored>, Problem> {
    let name = name.parse().map_err(super::input::bad)?;
    undo_latest(&admin, &resources, Some(&name)).await.map(Json)
}

async fn undo_latest(
    admin: &Admin,
    resources: &Resources,
    within: Option<&RepositoryName>,
) -> Result<api::Restored, Problem> {
    let registry = &admin.gateway.registry;
    let places = registry.latest_clean_up(within).await.map_err(|error| failed(&error))?;
    for (part, collected) in &places {
        let restored = resources.restore_guard(owner_key(part), *collected).await;
        restored.map_err(|error| super::resources::problem(&Principal::Core, error))?;
    }
    Ok(registry.undo_clean_up(places).await.map_err(|error| failed(&error))?.into())
}

/// The registry failed. The reason is logged here.
pub(super) fn failed(error: &Error) -> Problem {
    error!(error = %Chain(error), "Garbage collection failed");
    if matches!(error, Error::StorageFull) {
        let reason = "the catalog's disk is full and has no reserve left; free some space on it";
        return Problem::new(StatusCode::INSUFFICIENT_STORAGE, reason);
    }
    Problem::unavailable(error).unwrap_or_else(|| {
        Problem::new(StatusCode::SERVICE_UNAVAILABLE, "garbage collection failed; see the log of this core")
    })
}

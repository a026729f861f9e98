//! `/api/v1/gc` and `/api/v1/scrub`: garbage collection, and damaged blobs.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::{Path, State};
use axum::routing::{get, post};
use axum::{Json, Router};
use gossamer_node::Chain;
use gossamer_registry::{CollectionOptions, Error};
use gossamer_server_api::{Fields, api, json};
use gossamer_server_base::error;
use http::StatusCode;

use super::Admin;
use crate::http::handler::boxed;
use crate::http::problem::Problem;

/// The lease for collecting.
pub const COLLECTION: &str = "collection";

/// The longest time that a collection holds the lease. If it takes longer, another one may run at the same time, which
/// only wastes work.
pub const COLLECTION_MAX: Duration = Duration::from_secs(15 * 60);

pub(super) fn router(admin: &Arc<Admin>) -> Router {
    Router::new()
        .route("/api/v1/gc", post(boxed(admin, collect)))
        .route("/api/v1/gc/undo", post(boxed(admin, undo)))
        .route("/api/v1/gc/undo/{*name}", post(boxed(admin, undo_in)))
        .route("/api/v1/scrub", get(boxed(admin, damaged)))
}

/// Collects garbage on this core now. With `dry_run`, only returns what would be removed.
async fn collect(
    State(admin): State<Arc<Admin>>,
    Json(options): Json<api::Collect>,
) -> Result<Json<api::Collection>, Problem> {
    let options = CollectionOptions::from(options);
    let registry = &admin.gateway.registry;
    if !options.dry_run
        && !registry.lease(COLLECTION, COLLECTION_MAX).await.map_err(|error| failed(&error))?
    {
        return Err(Problem::new(StatusCode::CONFLICT, "another core is collecting; try again later"));
    }
    let collected = registry.collect_with(options).await;
    if !options.dry_run {
        registry.end_lease(COLLECTION).await.map_err(|error| failed(&error))?;
    }
    let collected = collected.map_err(|error| failed(&error))?;
    match collected.needs_force {
        Some(reason) if !options.dry_run => Err(Problem::new(StatusCode::CONFLICT, reason)),
        Some(_) | None => Ok(Json(collected.into())),
    }
}

/// Restores the tags and manifests that the last collection removed.
async fn undo(State(admin): State<Arc<Admin>>) -> Result<Json<api::Restored>, Problem> {
    Ok(Json(admin.gateway.registry.undo_collection().await.map_err(|error| failed(&error))?.into()))
}

async fn undo_in(
    State(admin): State<Arc<Admin>>,
    Path(name): Path<String>,
) -> Result<Json<api::Restored>, Problem> {
    let name = name.parse().map_err(super::input::bad)?;
    Ok(Json(admin.gateway.registry.undo_in(&name).await.map_err(|error| failed(&error))?.into()))
}

/// The blobs that are damaged or missing and have not been pushed again.
async fn damaged(State(admin): State<Arc<Admin>>) -> Result<Json<api::DamagedBlobs>, Problem> {
    let damaged = admin.gateway.registry.damaged_blobs().await.map_err(|error| failed(&error))?;
    Ok(Json(Fields::<api::DamagedBlobs> { damaged: damaged.iter().map(json).collect() }.build()))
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

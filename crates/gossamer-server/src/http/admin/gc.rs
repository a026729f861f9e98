//! `/api/v1/gc` and `/api/v1/scrub`: garbage collection, and damaged blobs.

use std::sync::Arc;

use axum::extract::State;
use axum::routing::{get, post};
use axum::{Json, Router};
use gossamer_registry::{CollectionOptions, Error};
use http::StatusCode;
use tracing::error;

use super::Admin;
use crate::api::{self, mirror};
use crate::http::problem::Problem;
use crate::maintenance::{COLLECTION, COLLECTION_MAX};
use gossamer_node::Chain;

pub(super) fn router() -> Router<Arc<Admin>> {
    Router::new()
        .route("/api/v1/gc", post(collect))
        .route("/api/v1/gc/undo", post(undo))
        .route("/api/v1/scrub", get(damaged))
}

/// Collects garbage on this core now. With `dry_run`, only returns what would be removed.
async fn collect(
    State(admin): State<Arc<Admin>>,
    Json(options): Json<api::Collect>,
) -> Result<Json<api::Collection>, Problem> {
    let options: CollectionOptions = super::input::field("options", &options)?;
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
        Some(_) | None => Ok(Json(mirror(&collected))),
    }
}

/// Restores the tags and manifests that the last collection removed.
async fn undo(State(admin): State<Arc<Admin>>) -> Result<Json<api::Restored>, Problem> {
    Ok(Json(mirror(&admin.gateway.registry.undo_collection().await.map_err(|error| failed(&error))?)))
}

/// The blobs that are damaged or missing and have not been pushed again.
async fn damaged(State(admin): State<Arc<Admin>>) -> Result<Json<api::DamagedBlobs>, Problem> {
    let damaged = admin.gateway.registry.damaged_blobs().await.map_err(|error| failed(&error))?;
    Ok(Json(api::DamagedBlobs { damaged: mirror(&damaged) }))
}

/// The registry failed. The reason is logged here.
fn failed(error: &Error) -> Problem {
    error!(error = %Chain(error), "Garbage collection failed");
    if matches!(error, Error::StorageFull) {
        let reason = "the catalog's disk is full and has no reserve left; free some space on it";
        return Problem::new(StatusCode::INSUFFICIENT_STORAGE, reason);
    }
    Problem::unavailable(error).unwrap_or_else(|| {
        Problem::new(StatusCode::SERVICE_UNAVAILABLE, "garbage collection failed; see the log of this core")
    })
}

//! `/api/v1/gc`: garbage collection.

use std::sync::Arc;

use axum::extract::{Path, State};
use axum::{Json, Router};
use gossamer_node::Chain;
use gossamer_registry::{CollectionOptions, Error};
use gossamer_server_api::api::{self, calls};
use gossamer_server_base::error;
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

//! `/api/v1/scrub`: the blobs that are damaged or missing, and their repair.

use std::collections::BTreeSet;
use std::sync::Arc;

use axum::body::Body;
use axum::extract::rejection::QueryRejection;
use axum::extract::{Path, Query, State};
use axum::{Json, Router};
use gossamer_events::owner_key;
use gossamer_node::Chain;
use gossamer_oci::Digest;
use gossamer_registry::Error;
use gossamer_registry::identity::layouts::download_path;
use gossamer_registry::lost::{LostBlob, Use};
use gossamer_server_api::api::calls;
use gossamer_server_api::{Fields, api, json};
use gossamer_server_base::error;
use http::StatusCode;

use super::Admin;
use super::input::{bad, query};
use crate::http::handler::Serve as _;
use crate::http::problem::Problem;

/// Repairs count as the uploads of this principal.
const UPLOADER: &str = "repair";

pub(super) fn router(admin: &Arc<Admin>) -> Router {
    Router::new()
        .serve(calls::DAMAGED_BLOBS, admin, damaged)
        .serve(calls::LOST_BLOBS, admin, lost)
        .serve(calls::CHECK_BLOBS, admin, check_page)
        .serve(calls::CHECK_BLOB, admin, check)
        .serve(calls::STORE_BLOB, admin, store)
}

/// The blobs that are damaged or missing and have not been pushed again.
async fn damaged(State(admin): State<Arc<Admin>>) -> Result<Json<api::DamagedBlobs>, Problem> {
    let damaged = admin.gateway.registry.damaged_blobs().await.map_err(failed)?;
    Ok(Json(Fields::<api::DamagedBlobs> { damaged: damaged.iter().map(json).collect() }.build()))
}

async fn lost(
    State(admin): State<Arc<Admin>>,
    wanted: Result<Query<api::LostQuery>, QueryRejection>,
) -> Result<Json<api::LostBlobs>, Problem> {
    let after = query(wanted)?.after.map(|after| after.parse::<Digest>()).transpose().map_err(bad)?;
    let after = after.map(|after| after.to_string()).unwrap_or_default();
    let lost = admin.gateway.registry.lost_blobs(after).await.map_err(failed)?;
    Ok(listed(&admin, lost))
}

/// Takes one page of the check of all blobs. The caller keeps the position, so any core can answer.
async fn check_page(
    State(admin): State<Arc<Admin>>,
    Json(wanted): Json<api::CheckQuery>,
) -> Result<Json<api::CheckedBlobs>, Problem> {
    let after = wanted.after.map(|after| after.parse::<Digest>()).transpose().map_err(bad)?;
    let registry = &admin.gateway.registry;
    let checked =
        if wanted.hash { registry.check_hashes(after).await } else { registry.check_presence(after).await };
    let next = checked.map_err(failed)?;
    Ok(Json(Fields::<api::CheckedBlobs> { next: next.map(|next| next.to_string()) }.build()))
}

/// Hashes a blob now, so that the core learns of what `gossamer verify` has found.
async fn check(
    State(admin): State<Arc<Admin>>,
    Path(digest): Path<String>,
) -> Result<Json<api::LostBlobs>, Problem> {
    let digest = digest.parse().map_err(bad)?;
    let registry = &admin.gateway.registry;
    registry.check_blob(digest).await.map_err(failed)?;
    Ok(listed(&admin, registry.lost_blob(digest).await.map_err(failed)?))
}

/// Changes no tag and adds to no repository, so it also works where nobody may push, such as in a cache.
async fn store(
    State(admin): State<Arc<Admin>>,
    Path(digest): Path<String>,
    content: Body,
) -> Result<Json<api::LostBlobs>, Problem> {
    let digest = digest.parse().map_err(bad)?;
    let registry = &admin.gateway.registry;
    let lost = registry.lost_blob(digest).await.map_err(failed)?;
    let Some(Use { repository, .. }) = lost.as_ref().and_then(|lost| lost.uses.first()) else {
        return Err(Problem::new(StatusCode::NOT_FOUND, format!("{digest} is not known to be lost")));
    };
    registry.put_blob(repository, UPLOADER, &digest, content.into_data_stream()).await.map_err(failed)?;
    Ok(listed(&admin, None))
}

fn listed(admin: &Admin, lost: impl IntoIterator<Item = LostBlob>) -> Json<api::LostBlobs> {
    let snapshot = admin.gateway.directory.snapshot();
    let describe = |LostBlob { digest, size, uses }| {
        let repositories: BTreeSet<_> = uses.iter().map(|one| one.repository.to_string()).collect();
        let is_fetched = |one: &Use| snapshot.part(&one.repository).is_some_and(|part| part.is_fetched());
        let names: BTreeSet<_> =
            uses.iter().filter(|one| one.is_needed).map(|one| name(one, is_fetched(one))).collect();
        let blob = Fields::<api::LostBlob> {
            digest: digest.to_string(),
            size,
            names: Vec::from_iter(names),
            downloads: uses
                .iter()
                .filter(|one| one.is_needed && is_fetched(one))
                .filter_map(|one| download_path(&one.repository, one.file.as_ref()?.as_str()))
                .collect(),
            repositories: Vec::from_iter(repositories),
        };
        blob.build()
    };
    Json(Fields::<api::LostBlobs> { lost: lost.into_iter().map(describe).collect() }.build())
}

/// Such as `team/app:v1`, or `maven/team org/example/app/1.0/app-1.0.jar`.
fn name(Use { repository, tag, file, .. }: &Use, is_fetched: bool) -> String {
    let Some(of_format) = owner_key(repository).strip_prefix("artifacts/") else {
        return tag.as_ref().map_or(repository.to_string(), |tag| format!("{repository}:{tag}"));
    };
    match file {
        // The name begins with a hash of the upstream.
        Some(file) if is_fetched => {
            format!("{of_format} {} (fetched)", file.split_once('/').map_or(file.as_str(), |(_, name)| name))
        }
        Some(file) => format!("{of_format} {file}"),
        None => format!("{of_format} (an index, settings, or a file that was deleted or replaced)"),
    }
}

fn failed(error: Error) -> Problem {
    let status = if matches!(error, Error::DigestMismatch { .. } | Error::Body(_)) {
        StatusCode::BAD_REQUEST
    } else if matches!(error, Error::BlobUnknown(_)) {
        let detail =
            "this is not a blob; a damaged manifest is in the catalog, which `gossamer restore` brings back";
        return Problem::new(StatusCode::NOT_FOUND, detail);
    } else if matches!(error, Error::StorageFull) {
        StatusCode::INSUFFICIENT_STORAGE
    } else {
        error!(error = %Chain(&error), "A request about lost blobs failed");
        let other = || Problem::new(StatusCode::SERVICE_UNAVAILABLE, error.to_string());
        return Problem::unavailable(&error).unwrap_or_else(other);
    };
    Problem::new(status, error.to_string())
}

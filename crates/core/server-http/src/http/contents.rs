//! `/gossamer/v1/contents/{repository}`, for plugins: lists a complete repository in pages, and deletes it.
//! Beside it are the calls that tell a clean-up or a sync about a repository.

use axum::extract::{Extension, Path, Query, State};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use axum::{Json, Router};
use gossamer_node::Chain;
use gossamer_oci::RepositoryName;
use gossamer_oci::refusal::Code;
use gossamer_registry::clean_up::calls::{AGES_PATH, STATUS_PATH};
use gossamer_registry::{Error, Page, Registry, TaggedManifest};
use gossamer_server_access::access::{Access, Action, Missing, Principal};
use gossamer_server_base::error;
use gossamer_server_base::headers::GOSSAMER_FENCE;
use gossamer_server_base::headers::{REFUSAL, escape};
use gossamer_wire::contents::{self, CONTENTS_PATH, LOST_PATH, MANIFESTS_BYTES_MAX, TAGGED_MAX, Tagged};
use http::StatusCode;
use http::request::Parts;
use serde::Deserialize;

use super::author;
use super::delegated::Delegated;
use super::handler::boxed;
use super::v2::{Failure, V2, repositories};
use crate::http::problem::Problem;

#[derive(Deserialize)]
struct Place {
    /// The last tag of the previous page.
    after: Option<String>,
    /// Whether the manifests are left out.
    #[serde(default)]
    digests: bool,
}

pub(super) fn router(v2: &V2) -> Router {
    let path = format!("{CONTENTS_PATH}{{*repository}}");
    Router::new()
        .route(&path, get(boxed(v2, page)).delete(boxed(v2, remove)))
        .route(&format!("{AGES_PATH}{{*repository}}"), get(boxed(v2, ages)))
        .route(&format!("{STATUS_PATH}{{*repository}}"), get(boxed(v2, clean_up_status)))
        .route(&format!("{LOST_PATH}{{*repository}}"), get(boxed(v2, lost)))
        .with_state(())
}

/// The tags after `after`, in byte order. An empty page is the end.
async fn page(
    State(V2 { registry, access, .. }): State<V2>,
    principal: Option<Extension<Principal>>,
    delegated: Option<Extension<Delegated>>,
    Path(repository): Path<String>,
    Query(Place { after, digests }): Query<Place>,
) -> Response {
    // The user first, who is told what is missing.
    if let Some((delegated, name)) = delegated.zip(repository.parse::<RepositoryName>().ok())
        && let Err(missing) = delegated.check(Action::Pull, &name, None).await
    {
        return refused(&missing);
    }
    let repository = match allowed(&access, principal.as_deref(), &repository, Action::Pull).await {
        Ok(repository) => repository,
        Err(refusal) => return refusal.into_response(),
    };
    let page = Page { after, limit: Some(TAGGED_MAX) };
    let encoded = if digests {
        registry.tag_digests(&repository, &page).await.map(|tags| contents::encode_digests(&tags))
    } else {
        read(&registry, &repository, &page).await.map(|tagged| contents::encode(&tagged))
    };
    match encoded {
        Ok(encoded) => encoded.into_response(),
        Err(error) => failed(&repository, &error),
    }
}

async fn ages(
    State(V2 { registry, access, .. }): State<V2>,
    principal: Option<Extension<Principal>>,
    Path(repository): Path<String>,
    Query(Place { after, .. }): Query<Place>,
) -> Result<Response, StatusCode> {
    let part = allowed(&access, principal.as_deref(), &repository, Action::Pull).await?;
    let page = registry.ages(part.clone(), after.unwrap_or_default()).await;
    Ok(page.map_or_else(|error| failed(&part, &error), |page| Json(page).into_response()))
}

async fn lost(
    State(V2 { registry, access, .. }): State<V2>,
    principal: Option<Extension<Principal>>,
    Path(repository): Path<String>,
    Query(Place { after, .. }): Query<Place>,
) -> Result<Response, StatusCode> {
    let part = allowed(&access, principal.as_deref(), &repository, Action::Pull).await?;
    let page = registry.lost_files(part.clone(), after.unwrap_or_default()).await;
    Ok(page.map_or_else(|error| failed(&part, &error), |page| Json(page).into_response()))
}

async fn clean_up_status(
    State(V2 { registry, access, .. }): State<V2>,
    principal: Option<Extension<Principal>>,
    Path(repository): Path<String>,
) -> Result<Response, StatusCode> {
    let part = allowed(&access, principal.as_deref(), &repository, Action::Pull).await?;
    let status = registry.clean_up_status(part.clone()).await;
    Ok(status.map_or_else(|error| failed(&part, &error), |status| Json(status).into_response()))
}

async fn read(registry: &Registry, repository: &RepositoryName, page: &Page) -> Result<Vec<Tagged>, Error> {
    let found = registry.contents(repository, page, MANIFESTS_BYTES_MAX).await?;
    let tagged = found.into_iter().map(|TaggedManifest { tag, digest, media_type, content }| Tagged {
        tag,
        digest,
        media_type,
        manifest: content,
    });
    Ok(tagged.collect())
}

/// Deletes the repository with everything in it, as a single event.
async fn remove(State(v2): State<V2>, Path(repository): Path<String>, parts: Parts) -> Response {
    if !v2.settings.deletes {
        return (StatusCode::METHOD_NOT_ALLOWED, "deletes are turned off\n").into_response();
    }
    let repository = match allowed(&v2.access, parts.extensions.get(), &repository, Action::Delete).await {
        Ok(repository) => repository,
        Err(refusal) => return refusal.into_response(),
    };
    let log = v2.registry.log();
    match repositories::delete(v2, &parts, &repository).await {
        Ok(sequence) => {
            let mut response = StatusCode::ACCEPTED.into_response();
            author::name_event(response.headers_mut(), log, sequence);
            response
        }
        Err(Failure::Registry(error)) => failed(&repository, &error),
        Err(refusal) => refusal.into_response(),
    }
}

fn refused(missing: &Missing) -> Response {
    let code = if missing.is_beyond_token() { Code::TokenScope } else { Code::Forbidden };
    code.mark((StatusCode::FORBIDDEN, [(REFUSAL, escape(missing))], format!("{missing}\n")).into_response())
}

async fn allowed(
    access: &Access,
    principal: Option<&Principal>,
    repository: &str,
    action: Action,
) -> Result<RepositoryName, StatusCode> {
    let repository = repository.parse().map_err(|_| StatusCode::BAD_REQUEST)?;
    let is_allowed = access.may(principal.ok_or(StatusCode::FORBIDDEN)?, action, &repository).await;
    is_allowed.then_some(repository).ok_or(StatusCode::FORBIDDEN)
}

fn failed(repository: &RepositoryName, error: &Error) -> Response {
    if matches!(error, Error::NameUnknown(_)) {
        return StatusCode::NOT_FOUND.into_response();
    }
    if let Error::Fenced { present, .. } = error {
        let fence = [(GOSSAMER_FENCE, present.to_string())];
        return (StatusCode::PRECONDITION_FAILED, fence, format!("{error}\n")).into_response();
    }
    error!(%repository, error = %Chain(error), "Cannot read or delete the contents of a repository");
    Problem::of_registry(error, "cannot read or delete the contents").into_response()
}

//! An import that fills a cache with what another proxy has fetched. The upstream may no longer have it.

use axum::response::{IntoResponse as _, Response};
use gossamer_oci::{Algorithm, Digest, Manifest, Reference, RepositoryName};
use gossamer_registry::StoredManifest;
use gossamer_server_access::access::Action;
use gossamer_server_api::api::FETCHED_HEADER;
use gossamer_server_cache::cache::Proxied;
use http::StatusCode;

use super::body::RequestBody;
use super::error::Failure;
use super::guards::pulls;
use super::{Call, Target, cached, manifests};

/// The repository of a cache, if an administrator says that they stand in for its upstream. That is then not asked.
pub(super) async fn cache(call: &Call<'_>, repository: &RepositoryName) -> Option<Proxied> {
    call.headers().get(FETCHED_HEADER)?;
    let proxied = pulls::proxied(call, repository)?;
    let user = call.user().holder();
    call.state.guard.allows(&user, Action::Administer, Target::Mesh).await.then_some(proxied)
}

pub(super) async fn put_manifest(
    call: &Call<'_>,
    (repository, cache): (&RepositoryName, &Proxied),
    reference: &Reference,
    body: RequestBody,
) -> Result<Response, Failure> {
    call.require(Action::Push, repository).await?;
    let content = body.collect(call.registry().limits().manifest_bytes_max).await?;
    let manifest = Manifest::parse(&content, manifests::content_type(call.headers())?.as_ref());
    let manifest = manifest.map_err(|error| Failure::Invalid(error.to_string()))?;
    let digest = Digest::of(reference.digest().map_or(Algorithm::Sha256, Digest::algorithm), &content);
    if reference.digest().is_some_and(|stated| *stated != digest) {
        return Err(Failure::Invalid(format!("the manifest hashes to {digest}")));
    }
    let stored = cache.import(reference, &StoredManifest { digest, content, manifest }).await;
    stored.map_err(|miss| cached::failure(miss, gossamer_oci::ErrorCode::ManifestInvalid))?;
    Ok(StatusCode::CREATED.into_response())
}

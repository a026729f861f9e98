//! What a write would be answered, for `explain`: the same checks, and no change.

use axum::response::{IntoResponse as _, Response};
use gossamer_oci::{Manifest, Reference};
use gossamer_registry::{Error, PutManifest};
use gossamer_server_access::access::Action;
use http::{Method, StatusCode};

use super::body::RequestBody;
use super::error::Failure;
use super::route::Route;
use super::{Call, admitted, manifests, uploads};

/// What only the transaction finds out, such as a missing layer or a full quota, is not foreseen.
pub(super) async fn write(call: &Call<'_>, route: Route, body: RequestBody) -> Result<Response, Failure> {
    let registry = call.registry();
    let status = match (route, call.method()) {
        (Route::Uploads(repository), &Method::POST) => {
            call.require(Action::Push, &repository).await?;
            call.require_name(&repository)?;
            if call.query.get("digest").is_some() { StatusCode::CREATED } else { StatusCode::ACCEPTED }
        }
        (Route::Upload(repository, id), method @ (&Method::PATCH | &Method::PUT | &Method::DELETE)) => {
            registry.upload_status(&uploads::own(call, repository, id).await?).await?;
            match *method {
                Method::PUT => StatusCode::CREATED,
                Method::DELETE => StatusCode::NO_CONTENT,
                _ => StatusCode::ACCEPTED,
            }
        }
        (Route::Blob(repository, digest), &Method::DELETE) => {
            call.require_deletes("GET, HEAD")?;
            call.require(Action::Delete, &repository).await?;
            super::snapshots::require_mutable(call, &repository).await?;
            registry.blob(&repository, &digest).await?;
            StatusCode::ACCEPTED
        }
        (Route::Manifest(repository, reference), &Method::DELETE) => {
            call.require_deletes("GET, HEAD, PUT")?;
            manifests::require_delete(call, &repository, &reference).await?;
            registry.manifest(&repository, &reference).await?;
            StatusCode::ACCEPTED
        }
        (Route::Manifest(repository, reference), &Method::PUT) => {
            let put = manifests::checked(call, repository, reference, body).await?;
            // Without a body, the question is about the rights.
            if !put.content.is_empty() {
                Manifest::parse(&put.content, put.content_type.as_ref()).map_err(Error::from)?;
            }
            moves_no_kept_tag(call, put).await?;
            StatusCode::CREATED
        }
        _ => return Err(Failure::MethodNotAllowed { allow: "other methods" }),
    };
    Ok(status.into_response())
}

async fn moves_no_kept_tag(call: &Call<'_>, put: PutManifest) -> Result<(), Failure> {
    let digest = admitted::digest(&put);
    for tag in put.kept {
        let present = call.registry().manifest(&put.repository, &Reference::Tag(tag.clone())).await;
        if present.is_ok_and(|present| present.digest != digest) {
            return Err(manifests::not_stored(call, &put.repository, Error::TagKept(tag)).await);
        }
    }
    Ok(())
}

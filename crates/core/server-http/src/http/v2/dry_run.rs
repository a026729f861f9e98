//! What a write would be answered, for `explain`: the same checks, and no change.

use axum::response::{IntoResponse as _, Response};
use gossamer_oci::Manifest;
use gossamer_registry::Error;
use http::{Method, StatusCode};

use super::body::RequestBody;
use super::error::Failure;
use super::guards::{deletes, pushes};
use super::route::Route;
use super::{Call, manifests, uploads};

/// What only the transaction finds out, such as a missing layer or a full quota, is not foreseen.
pub(super) async fn write(call: &Call<'_>, route: Route, body: RequestBody) -> Result<Response, Failure> {
    let registry = call.registry();
    let status = match (route, call.method()) {
        (Route::Uploads(repository), &Method::POST) => {
            pushes::require_push_or_scanner(call, &repository).await?;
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
            deletes::blob(call, &repository, &digest).await?;
            registry.blob(&repository, &digest).await?;
            StatusCode::ACCEPTED
        }
        (Route::Manifest(repository, reference), &Method::DELETE) => {
            deletes::manifest(call, &repository, &reference).await?;
            registry.manifest(&repository, &reference).await?;
            StatusCode::ACCEPTED
        }
        (Route::Manifest(repository, reference), &Method::PUT) => {
            let put = manifests::checked(call, repository, reference, body).await?;
            // Without a body, the question is about the rights.
            if !put.content.is_empty() {
                Manifest::parse(&put.content, put.content_type.as_ref()).map_err(Error::from)?;
            }
            for tag in &put.kept {
                pushes::require_unmoved(call, &put.repository, tag, pushes::digest(&put)).await?;
            }
            StatusCode::CREATED
        }
        _ => return Err(Failure::MethodNotAllowed { allow: "other methods" }),
    };
    Ok(status.into_response())
}

//! `/v2/<name>/blobs/<digest>`: reads a blob, or removes it from its repository.

use axum::response::{IntoResponse, Response};
use gossamer_oci::{Digest, RepositoryName, media_type};
use gossamer_server_access::access::Action;
use http::header::LOCATION;
use http::{HeaderValue, Method, StatusCode};

use super::error::Failure;
use super::guards::{deletes, parts, pulls};
use super::{Call, downloads};
use crate::http::content;

/// A repository does not know the type of a blob; only manifests contain it.
const CONTENT_TYPE: HeaderValue = HeaderValue::from_static(media_type::OCTET_STREAM);

pub(super) async fn answer(
    call: &Call<'_>,
    repository: &RepositoryName,
    digest: &Digest,
) -> Result<Response, Failure> {
    match *call.method() {
        Method::GET | Method::HEAD => {
            call.require(Action::Pull, repository).await?;
            parts::require_blob(call, repository, digest).await?;
            let blob = call.registry().blob(repository, digest).await?;
            pulls::blob(call, repository, digest).await?;
            if call.method() == Method::HEAD {
                blob.check_redirect().await?;
                // A client that checks for a blob may be about to reference it.
                call.registry().touch_blob(repository, digest).await;
            } else if let Some(url) = blob.signed_url().await?
                && let Ok(url) = HeaderValue::try_from(url)
            {
                downloads::count_blob(call, repository, *digest, StatusCode::TEMPORARY_REDIRECT);
                return Ok((StatusCode::TEMPORARY_REDIRECT, [(LOCATION, url)]).into_response());
            }
            let response = content::blob(call.method(), call.headers(), &blob, CONTENT_TYPE).await?;
            downloads::count_blob(call, repository, *digest, response.status());
            Ok(response)
        }
        Method::DELETE => {
            deletes::blob(call, repository, digest).await?;
            let delete = || async { Ok(call.registry().delete_blob(repository, digest).await?) };
            Box::pin(deletes::commit(call, repository, deletes::Extent::Content, delete)).await?;
            Ok(StatusCode::ACCEPTED.into_response())
        }
        _ => Err(Failure::MethodNotAllowed { allow: "GET, HEAD, DELETE" }),
    }
}

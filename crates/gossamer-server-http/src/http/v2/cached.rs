//! Requests for the repositories of a pull-through cache. Once content is stored, it is answered like any other.

use axum::body::Body;
use axum::response::Response;
use futures::TryStreamExt as _;
use gossamer_oci::{Digest, ErrorCode, RepositoryName, media_type};
use gossamer_registry::{Listing, Page};
use gossamer_server_access::access::Action;
use gossamer_server_cache::cache::{Caches, Download, Miss, Proxied};
use http::header::{CONTENT_LENGTH, CONTENT_TYPE, RANGE};
use http::{Method, StatusCode};

use super::error::Failure;
use super::guards::pulls;
use super::headers::{DOCKER_CONTENT_DIGEST, value};
use super::route::Route;
use super::{Call, listings, referrers};

/// None if the registry answers.
pub(super) async fn answer(
    call: &Call<'_>,
    caches: &Caches,
    route: &Route,
) -> Result<Option<Response>, Failure> {
    let repository = match route {
        Route::Base | Route::Catalog | Route::Upload(..) => return Ok(None),
        Route::Uploads(name)
        | Route::Tags(name)
        | Route::Blob(name, _)
        | Route::Manifest(name, _)
        | Route::Referrers(name, _) => name,
    };
    let Some(cache) = caches.of(repository) else { return Ok(None) };
    let is_read = [Method::GET, Method::HEAD].contains(call.method()) && !call.is_dry_run();
    let Some(proxied) = cache.proxied(repository).filter(|_| is_read) else { return Ok(None) };
    call.require(Action::Pull, repository).await?;
    call.require_name(repository)?;
    match route {
        Route::Manifest(_, reference) => proxied
            .manifest(reference)
            .await
            .map(|()| None)
            .map_err(|miss| failure(miss, ErrorCode::ManifestUnknown)),
        Route::Blob(_, digest) if proxied.has_blob(digest).await? => Ok(None),
        Route::Blob(_, digest) => {
            pulls::blob(call, repository, digest).await?;
            blob(call, &proxied, digest).await.map_err(|miss| failure(miss, ErrorCode::BlobUnknown))
        }
        Route::Tags(_) => tags(call, &proxied, repository).await,
        Route::Referrers(_, subject) => match proxied.referrers(subject).await {
            Ok(found) => Ok(Some(referrers::index(found))),
            // Clients then look for the tag that stands in for this API.
            Err(miss @ Miss::Unknown(_)) => Err(failure(miss, ErrorCode::Unsupported)),
            Err(_) => Ok(None),
        },
        Route::Base | Route::Catalog | Route::Upload(..) | Route::Uploads(_) => Ok(None),
    }
}

async fn blob(call: &Call<'_>, proxied: &Proxied, digest: &Digest) -> Result<Option<Response>, Miss> {
    let (body, size) = if call.method() == Method::HEAD {
        (Body::empty(), proxied.blob_size(digest).await?)
    } else {
        let Some(Download { follower, size }) = proxied.download(digest).await? else { return Ok(None) };
        if call.headers().contains_key(RANGE) {
            let stored = follower.into_stream().try_for_each(async |_| Ok(())).await;
            return stored.map(|()| None).map_err(|error| Miss::Unavailable(error.to_string()));
        }
        (Body::from_stream(follower.into_stream()), size)
    };
    let mut response = Response::new(body);
    let headers = response.headers_mut();
    headers.extend([(CONTENT_TYPE, value(media_type::OCTET_STREAM)), (DOCKER_CONTENT_DIGEST, value(digest))]);
    headers.extend(size.map(|size| (CONTENT_LENGTH, size.into())));
    Ok(Some(response))
}

/// The upstream's tags; while it does not answer, those that are stored.
async fn tags(
    call: &Call<'_>,
    proxied: &Proxied,
    repository: &RepositoryName,
) -> Result<Option<Response>, Failure> {
    let Page { after, limit } = call.query.page()?;
    let Ok(mut items) = proxied.tags().await else { return Ok(None) };
    items.retain(|tag| after.as_deref().is_none_or(|after| tag.as_str() > after));
    items.sort();
    let more = limit.is_some_and(|limit| items.len() > limit);
    items.truncate(limit.unwrap_or(usize::MAX));
    Ok(Some(listings::of_tags(call, repository, Listing { items, more })))
}

fn failure(miss: Miss, unknown: ErrorCode) -> Failure {
    let (status, code, reason) = match miss {
        Miss::Registry(error) => return Failure::Registry(error),
        // Registries refuse what does not exist, to hide what does.
        Miss::Unknown(reason) | Miss::Refused(reason) => (StatusCode::NOT_FOUND, unknown, reason),
        Miss::Limited(reason) => (StatusCode::TOO_MANY_REQUESTS, ErrorCode::TooManyRequests, reason),
        // Clients show no message of a 5xx, so it is logged, too.
        Miss::Unavailable(reason) => (StatusCode::BAD_GATEWAY, unknown, reason),
    };
    Failure::Upstream { status, code, reason }
}

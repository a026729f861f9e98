//! Requests for the repositories of a pull-through cache. Once content is stored, it is answered like any other.

use axum::body::Body;
use axum::response::Response;
use gossamer_oci::{Digest, ErrorCode, RepositoryName, media_type};
use gossamer_registry::{Error, Listing, Page};
use gossamer_server_access::access::Action;
use gossamer_server_cache::cache::{Caches, Download, Miss, Proxied};
use http::header::{ACCEPT_RANGES, CONTENT_LENGTH, CONTENT_RANGE, CONTENT_TYPE, ETAG, RANGE};
use http::{Method, StatusCode, Version};

use super::error::Failure;
use super::guards::{pulls, pushes};
use super::headers::{DOCKER_CONTENT_DIGEST, value};
use super::names::Typed;
use super::route::Route;
use super::{Call, blobs, downloads, filling, listings, referrers};
use crate::http::content;
use crate::http::ranges::{Wanted, wanted};

/// None if the registry answers. The route then names the repository that it answers from.
pub(super) async fn answer(
    call: &Call<'_>,
    caches: &Caches,
    route: &mut Route,
) -> Result<Option<Response>, Failure> {
    let (Route::Tags(name) | Route::Blob(name, _) | Route::Manifest(name, _) | Route::Referrers(name, _)) =
        route
    else {
        return Ok(None);
    };
    if ![Method::GET, Method::HEAD].contains(call.method()) {
        return Ok(None);
    }
    if Box::pin(filling::cache(call, name)).await.is_some() {
        return Ok(None);
    }
    if let Some(alias) = alias(call, caches, name).await? {
        *name = alias;
    }
    let proxied = pulls::proxied(call, name);
    let Some(proxied) = proxied.filter(|_| !call.is_dry_run()) else { return Ok(None) };
    call.require(Action::Pull, name).await?;
    call.require_name(name)?;
    match &*route {
        Route::Manifest(repository, reference) => {
            let digest = proxied
                .manifest(reference)
                .await
                .map_err(|miss| failure(miss, ErrorCode::ManifestUnknown))?;
            let manifest = call.registry().manifest(repository, &digest.into()).await?;
            pulls::manifest(call, repository, reference, &manifest).await?;
            Ok(Some(downloads::serve_manifest(call, repository, &manifest)))
        }
        Route::Blob(repository, digest) => blob(call, &proxied, repository, digest).await.map(Some),
        Route::Tags(repository) => tags(call, &proxied, repository).await.map(Some),
        // After a 404, clients look for the tag that stands in for this API.
        Route::Referrers(repository, subject) => match proxied.referrers(*subject).await {
            Ok(found) => Ok(found.map(referrers::index)),
            // A scanner would then try to push that tag.
            Err(_) if pushes::is_scanner(call, repository).await => Ok(None),
            Err(miss) => Err(failure(miss, ErrorCode::Unsupported)),
        },
        Route::Base | Route::Catalog | Route::Upload(..) | Route::Uploads(_) => Ok(None),
    }
}

/// The repository of a cache that a client means who has this core as a mirror.
async fn alias(
    call: &Call<'_>,
    caches: &Caches,
    name: &RepositoryName,
) -> Result<Option<RepositoryName>, Failure> {
    if call.parts.extensions.get::<Typed>().is_some() {
        return Ok(None);
    }
    let namespace = call.query.get("ns");
    let Some(alias) = caches.alias(name, namespace) else { return Ok(None) };
    if alias.is_exclusive {
        return Ok(Some(alias.repository));
    }
    // With a `HEAD`, a client finds out what it need not push. dockerd pulls with a `GET` after a 404.
    if (namespace.is_none() && call.method() == Method::HEAD)
        || !call.holder_may(Action::Pull, &alias.repository).await
    {
        return Ok(None);
    }
    match call.registry().tags(name, &Page { after: None, limit: Some(1) }).await {
        Err(Error::NameUnknown(_)) => Ok(Some(alias.repository)),
        found => Ok(found.map(|_| None)?),
    }
}

async fn blob(
    call: &Call<'_>,
    proxied: &Proxied,
    repository: &RepositoryName,
    digest: &Digest,
) -> Result<Response, Failure> {
    let mut response = None;
    if proxied.has_blob(digest).await? {
        proxied.count("blob", "hit");
    } else {
        pulls::blob(call, repository, digest).await?;
        let fetched = fetch(call, proxied, digest).await;
        proxied.count("blob", fetched.as_ref().map_or_else(Miss::outcome, |_| "fetched"));
        response = fetched.map_err(|miss| failure(miss, ErrorCode::BlobUnknown))?;
    }
    let response = match response {
        Some(response) => response,
        None => blobs::answer(call, repository, digest).await?,
    };
    if call.method() == Method::GET {
        proxied.blob_pulled(*digest);
    }
    Ok(response)
}

/// None once the blob is stored.
async fn fetch(call: &Call<'_>, proxied: &Proxied, digest: &Digest) -> Result<Option<Response>, Miss> {
    let etag = content::etag(digest);
    // A failure must show, so only an answer with the blob's last byte is streamed. In HTTP/1.0, which is nginx's
    // default towards a server, one without a length would look whole.
    let offset = |size: Option<u64>| match size.map(|size| wanted(call.headers(), &etag, size)) {
        Some(Wanted::Whole) => Some(0),
        Some(Wanted::Part(part)) => (Some(part.end) == size).then_some(part.start),
        Some(Wanted::Mismatch | Wanted::Nothing | Wanted::Unsatisfiable) => None,
        None => (call.parts.version > Version::HTTP_10 && !call.headers().contains_key(RANGE)).then_some(0),
    };
    let (body, size, from) = if call.method() == Method::HEAD {
        (Body::empty(), proxied.blob_size(*digest).await?, 0)
    } else {
        let download = proxied.download(*digest, &|size| offset(size).is_some()).await?;
        let Some(Download { follower, size }) = download else { return Ok(None) };
        let from = offset(size).unwrap_or_default();
        (Body::from_stream(follower.stream_from(from)), size, from)
    };
    let mut response = Response::new(body);
    let headers = response.headers_mut();
    headers.extend([(CONTENT_TYPE, value(media_type::OCTET_STREAM)), (DOCKER_CONTENT_DIGEST, value(digest))]);
    headers.extend([(ETAG, value(&etag)), (ACCEPT_RANGES, value("bytes"))]);
    headers.extend(size.map(|size| (CONTENT_LENGTH, (size - from).into())));
    let is_part =
        |size: &u64| call.method() == Method::GET && wanted(call.headers(), &etag, *size) != Wanted::Whole;
    if let Some(size) = size.filter(is_part) {
        headers.insert(CONTENT_RANGE, value(format_args!("bytes {from}-{}/{size}", size - 1)));
        *response.status_mut() = StatusCode::PARTIAL_CONTENT;
    }
    Ok(Some(response))
}

async fn tags(call: &Call<'_>, proxied: &Proxied, repository: &RepositoryName) -> Result<Response, Failure> {
    let Page { after, limit } = call.query.page()?;
    let all = proxied.tags(after.is_some()).await.map_err(|miss| failure(miss, ErrorCode::NameUnknown))?;
    let mut rest = all.into_iter().filter(|tag| after.as_deref().is_none_or(|after| tag.as_str() > after));
    let items = rest.by_ref().take(limit.unwrap_or(usize::MAX)).collect();
    Ok(listings::of_tags(call, repository, Listing { items, more: rest.next().is_some() }))
}

pub(super) fn failure(miss: Miss, unknown: ErrorCode) -> Failure {
    let (status, code, reason, retry_after) = match miss {
        Miss::Registry(error) => return Failure::shared(&error),
        // Registries refuse what does not exist, to hide what does.
        Miss::Unknown(reason) | Miss::Refused(reason) => (StatusCode::NOT_FOUND, unknown, reason, None),
        Miss::Withheld(reason) => (StatusCode::FORBIDDEN, ErrorCode::Denied, reason, None),
        Miss::Limited(reason, seconds) => {
            (StatusCode::TOO_MANY_REQUESTS, ErrorCode::TooManyRequests, reason, seconds)
        }
        // Clients show no message of a 5xx, so it is logged, too.
        Miss::Unavailable(reason) => (StatusCode::BAD_GATEWAY, unknown, reason, None),
    };
    Failure::Upstream { status, code: Some(code), reason, retry_after }
}

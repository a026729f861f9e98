//! `/v2/<name>/blobs/uploads/`: all ways to add a blob to a repository.

use std::ops::Range;

use axum::response::{IntoResponse, Response};
use gossamer_oci::{Algorithm, Digest, InvalidDigest, RepositoryName};
use gossamer_registry::{Error, Upload, UploadId};
use gossamer_server_access::access::{Action, Principal};
use http::header::{CONTENT_RANGE, LOCATION, RANGE};
use http::{HeaderName, HeaderValue, Method, StatusCode};

use super::body::RequestBody;
use super::error::Failure;
use super::guards::{copies, pushes};
use super::headers::{DOCKER_CONTENT_DIGEST, DOCKER_UPLOAD_UUID, GOSSAMER_HASH, OCI_CHUNK_MIN_LENGTH, value};
use super::manifests::content_length;
use super::{Call, chunk, names};

/// Answers `POST …/uploads/`: mounts a blob, takes a complete blob, or starts an upload.
pub(super) async fn start(
    call: &Call<'_>,
    repository: &RepositoryName,
    body: RequestBody,
) -> Result<Response, Failure> {
    if *call.method() != Method::POST {
        return Err(Failure::MethodNotAllowed { allow: "POST" });
    }
    require_upload(call, repository).await?;
    if let Some(digest) = call.query.get("mount") {
        let digest = digest.parse()?;
        if mount(call, repository, &digest).await? {
            return Ok(created(repository, &digest));
        }
    } else if let Some(digest) = call.query.get("digest") {
        let digest = digest.parse()?;
        call.registry().put_blob(repository, &call.principal.name(), &digest, body).await?;
        return Ok(created(repository, &digest));
    }
    // A plugin stores content that the repository has without asking first, and needs no room for that.
    if !matches!(call.principal, Principal::Plugin(_)) {
        call.registry().require_room(repository).await?;
    }
    let upload = call.registry().start_upload(repository, &call.principal.name(), algorithm(call)?).await?;
    let mut response = progress(StatusCode::ACCEPTED, &upload, 0);
    if let Some(bytes) = call.state.settings.chunk_bytes_min {
        response.headers_mut().insert(OCI_CHUNK_MIN_LENGTH, bytes.into());
    }
    if is_hashed(call) {
        response.headers_mut().insert(GOSSAMER_HASH, value(Algorithm::Sha256));
    }
    Ok(response)
}

async fn require_upload(call: &Call<'_>, repository: &RepositoryName) -> Result<(), Failure> {
    if Box::pin(super::filling::cache(call, repository)).await.is_some() {
        return call.require(Action::Push, repository).await;
    }
    pushes::require_push_or_scanner(call, repository).await.map(drop)
}

/// Answers all requests about an upload that was started.
pub(super) async fn answer(
    call: &Call<'_>,
    repository: RepositoryName,
    id: UploadId,
    body: RequestBody,
) -> Result<Response, Failure> {
    match *call.method() {
        Method::GET | Method::HEAD => {
            let upload = own(call, repository, id).await?;
            let received = call.registry().upload_status(&upload).await?;
            Ok(progress(StatusCode::NO_CONTENT, &upload, received))
        }
        Method::PATCH => {
            let upload = own(call, repository, id).await?;
            let span = span(call, &upload).await?;
            let received = call.registry().append(&upload, span, body).await?;
            let mut response = progress(StatusCode::ACCEPTED, &upload, received);
            if is_hashed(call) {
                let digest = call.registry().upload_digest(&upload).await?;
                response.headers_mut().insert(DOCKER_CONTENT_DIGEST, value(digest));
            }
            Ok(response)
        }
        Method::PUT => {
            let upload = own(call, repository, id).await?;
            // Only now does the blob join the repository, and the first one takes its name.
            require_upload(call, &upload.repository).await?;
            let digest = call.query.get("digest").ok_or(Failure::NoDigest)?.parse()?;
            let span = span(call, &upload).await?;
            call.registry().finish(&upload, &digest, span, body).await?;
            Ok(created(&upload.repository, &digest))
        }
        Method::DELETE => {
            call.registry().cancel(&own(call, repository, id).await?).await?;
            Ok(StatusCode::NO_CONTENT.into_response())
        }
        _ => Err(Failure::MethodNotAllowed { allow: "GET, HEAD, PATCH, PUT, DELETE" }),
    }
}

/// Whether the client leaves the hashing to this core.
fn is_hashed(call: &Call<'_>) -> bool {
    call.headers().contains_key(GOSSAMER_HASH) && call.registry().hashes_uploads()
}

/// Identifies the upload together with the requesting principal. The registry checks that the same principal started
/// it.
pub(super) async fn own(
    call: &Call<'_>,
    repository: RepositoryName,
    id: UploadId,
) -> Result<Upload, Failure> {
    call.require(Action::Push, &repository).await?;
    Ok(Upload { id, repository, principal: call.principal.name().into_owned() })
}

/// Formats the number of bytes received as the specification requires. It has no notation for zero bytes.
pub(super) fn received(bytes: u64) -> String {
    format!("0-{}", bytes.saturating_sub(1))
}

/// Adds a blob of another repository. If the principal may not pull it there, the blob counts as missing, and the
/// client uploads it.
async fn mount(call: &Call<'_>, repository: &RepositoryName, digest: &Digest) -> Result<bool, Failure> {
    let candidates = match call.query.get("from") {
        Some(from) => vec![names::meant(call, from)?],
        None => call.registry().mount_candidates(digest).await?,
    };
    for from in &candidates {
        if call.check(Action::Pull, from, None).await.is_ok() {
            match copies::blob(call, (from, repository), digest).await {
                Ok(()) => return Ok(call.registry().mount(repository, digest, from).await?),
                // A plugin does not have the content, so its user needs the reason.
                Err(failure) if call.delegated.is_some() => return Err(failure),
                Err(_) => {}
            }
        }
    }
    Ok(false)
}

/// The algorithm of the digest that the client has announced, so that the content needs to be hashed only once.
fn algorithm(call: &Call<'_>) -> Result<Algorithm, Failure> {
    match call.query.get("digest-algorithm") {
        Some(algorithm) => Ok(algorithm.parse().map_err(InvalidDigest::Algorithm)?),
        None => Ok(Algorithm::Sha256),
    }
}

/// The position of the body in the upload, if the client sent one, and the length to check it against.
async fn span(call: &Call<'_>, upload: &Upload) -> Result<Option<Range<u64>>, Failure> {
    let Some(header) = call.headers().get(CONTENT_RANGE) else { return Ok(None) };
    let stated = header.to_str().ok().and_then(chunk::span);
    let length = content_length(call.headers());
    match stated.filter(|span| length.is_none_or(|length| length == span.end - span.start)) {
        Some(span) => Ok(Some(span)),
        None => {
            let offset = call.registry().upload_status(upload).await?;
            Err(Error::RangeInvalid { offset }.into())
        }
    }
}

fn progress(status: StatusCode, upload: &Upload, bytes: u64) -> Response {
    let Upload { id, repository, principal: _ } = upload;
    let headers: [(HeaderName, HeaderValue); 3] = [
        (LOCATION, value(format_args!("/v2/{repository}/blobs/uploads/{id}"))),
        (RANGE, value(received(bytes))),
        (DOCKER_UPLOAD_UUID, value(id)),
    ];
    (status, headers).into_response()
}

fn created(repository: &RepositoryName, digest: &Digest) -> Response {
    let headers = [
        (LOCATION, value(format_args!("/v2/{repository}/blobs/{digest}"))),
        (DOCKER_CONTENT_DIGEST, value(digest)),
    ];
    (StatusCode::CREATED, headers).into_response()
}

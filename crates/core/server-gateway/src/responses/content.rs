//! Serves stored content, with conditional requests, ranges and streamed bodies.

use std::fmt::Write as _;
use std::ops::Range;
use std::sync::Arc;

use axum::body::Body;
use axum::response::{IntoResponse, Response};
use gossamer_oci::Digest;
use gossamer_registry::{Blob, Error, StoredManifest};
use gossamer_server_base::headers::{DOCKER_CONTENT_DIGEST, value};
use http::header::{ACCEPT_RANGES, CONTENT_LENGTH, CONTENT_RANGE, CONTENT_TYPE, ETAG};
use http::{HeaderMap, HeaderValue, Method, StatusCode};

use super::ranges::{Wanted, wanted};

/// The length of an entity tag with SHA-256.
const ETAG_BYTES: usize = 73;

/// As many as an answer of the gateway has in the end, so that their table need not grow.
const HEADERS: usize = 12;

/// Answers a `GET` or `HEAD` with a blob, or with the part that the request's headers ask for: 200, 206, 304, 412 or
/// 416.
///
/// # Errors
///
/// The registry's error if the content cannot be opened.
pub async fn blob(
    method: &Method,
    headers: &HeaderMap,
    blob: &Blob,
    content_type: HeaderValue,
) -> Result<Response, Error> {
    let etag = etag(blob.digest());
    let size = blob.size();
    let range = match wanted(headers, &etag, size) {
        Wanted::Mismatch => return Ok(mismatch(&etag, blob.digest())),
        Wanted::Nothing => return Ok(not_modified(&etag, blob.digest())),
        Wanted::Unsatisfiable => return Ok(unsatisfiable(size)),
        Wanted::Whole => None,
        Wanted::Part(range) => Some(range),
    };
    let span = range.clone().unwrap_or(0..size);
    let length = span.end - span.start;
    let body = if *method == Method::HEAD { Body::empty() } else { stream(blob, span).await? };
    let mut response = Response::new(body);
    describe(response.headers_mut(), &etag, blob.digest(), length);
    response.headers_mut().insert(CONTENT_TYPE, content_type);
    response.headers_mut().insert(ACCEPT_RANGES, HeaderValue::from_static("bytes"));
    if let Some(part) = range {
        *response.status_mut() = StatusCode::PARTIAL_CONTENT;
        let content_range = value(format_args!("bytes {}-{}/{size}", part.start, part.end - 1));
        response.headers_mut().insert(CONTENT_RANGE, content_range);
    }
    Ok(response)
}

/// Answers a `GET` or `HEAD` with a manifest, byte for byte as it was pushed.
pub fn manifest(method: &Method, headers: &HeaderMap, manifest: &Arc<StoredManifest>) -> Response {
    let etag = etag(&manifest.digest);
    let size = manifest.content.len() as u64;
    match wanted(headers, &etag, size) {
        Wanted::Mismatch => return mismatch(&etag, &manifest.digest),
        Wanted::Nothing => return not_modified(&etag, &manifest.digest),
        Wanted::Whole | Wanted::Part(_) | Wanted::Unsatisfiable => {}
    }
    let body = if *method == Method::HEAD { Body::empty() } else { manifest.content.clone().into() };
    let mut response = Response::new(body);
    describe(response.headers_mut(), &etag, &manifest.digest, size);
    response.headers_mut().insert(CONTENT_TYPE, value(manifest.manifest.media_type()));
    response
}

/// The requested bytes: a small range in one piece, a large one streamed.
async fn stream(blob: &Blob, range: Range<u64>) -> Result<Body, Error> {
    let mut content = blob.read(range).await?;
    Ok(match content.take_whole() {
        Some(whole) => whole.into(),
        None => Body::from_stream(content),
    })
}

/// The entity tag of content: its digest in quotes.
pub fn etag(digest: &Digest) -> String {
    let mut etag = String::with_capacity(ETAG_BYTES);
    let _infallible = write!(etag, "\"{digest}\"");
    etag
}

fn describe(headers: &mut HeaderMap, etag: &str, digest: &Digest, length: u64) {
    headers.reserve(HEADERS);
    headers.insert(CONTENT_LENGTH, length.into());
    headers.insert(ETAG, value(etag));
    headers.insert(DOCKER_CONTENT_DIGEST, value(digest));
}

fn mismatch(etag: &str, digest: &Digest) -> Response {
    let headers = [(ETAG, value(etag)), (DOCKER_CONTENT_DIGEST, value(digest))];
    (StatusCode::PRECONDITION_FAILED, headers).into_response()
}

pub(crate) fn not_modified(etag: &str, digest: &Digest) -> Response {
    let headers = [(ETAG, value(etag)), (DOCKER_CONTENT_DIGEST, value(digest))];
    (StatusCode::NOT_MODIFIED, headers).into_response()
}

fn unsatisfiable(size: u64) -> Response {
    let content_range = value(format_args!("bytes */{size}"));
    (StatusCode::RANGE_NOT_SATISFIABLE, [(CONTENT_RANGE, content_range)]).into_response()
}

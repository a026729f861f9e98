//! Serves a blob directly at the artifact's own URL.

use axum::body::Body;
use gossamer_node::Chain;
use gossamer_oci::{Digest, MediaType, RepositoryName, media_type};
use gossamer_policy::{Answer, Decision, Lookup, Trail};
use gossamer_registry::activity::Served;
use gossamer_registry::{Blob, Error, Registry};
use gossamer_server_base::headers::value;
use http::header;
use http::request::Parts;
use http::{Method, Response, StatusCode};

use super::BlobAnswers;
use super::modified::Modified;
use super::record_builder::RecordBuilder;
use super::redirect;
use super::small_files::{self, Found, Key};
use crate::responses::content;
use crate::responses::downloads::Answered;
use crate::responses::problem::Problem;

/// The blob that the policy chose.
pub(super) struct Chosen {
    pub(super) repository: RepositoryName,
    pub(super) digest: Digest,
    pub(super) media_type: Option<MediaType>,
    pub(super) cache_control: Option<String>,
    pub(super) modified: Option<Modified>,
}

/// Answers 200, 206, 304 or 416 with the blob's headers, or 307 to its URL below `/v2`.
pub(super) async fn answer(
    registry: &Registry,
    answers: BlobAnswers,
    record: &mut RecordBuilder,
    head: &mut Parts,
    chosen: Chosen,
) -> Result<Response<Body>, Problem> {
    if !matches!(head.method, Method::GET | Method::HEAD) {
        return Err(Problem::new(StatusCode::METHOD_NOT_ALLOWED, "this path is a file: use GET or HEAD"));
    }
    let Chosen { repository, digest, .. } = &chosen;
    match answers {
        BlobAnswers::Redirect => redirect(&format!("/v2/{repository}/blobs/{digest}")),
        BlobAnswers::Inline => {
            let blob = registry.blob(repository, digest).await.map_err(|error| gone(record, &error))?;
            // Ranges, and the count of downloads, know only entity tags.
            if chosen.modified.is_some_and(|modified| modified.meets_if_range(&head.headers)) {
                head.headers.insert(header::IF_RANGE, value(format_args!("\"{digest}\"")));
            }
            let key = Key {
                digest,
                content_type: chosen.media_type.as_ref().map_or(media_type::OCTET_STREAM, MediaType::as_str),
                cache_control: chosen.cache_control.as_deref(),
            };
            let mut response = if chosen.modified.is_some_and(|modified| modified.is_known_to(&head.headers))
            {
                with_cache_control(content::not_modified(&content::etag(digest), digest), key)
            } else {
                inline(head, &blob, key).await.map_err(|error| gone(record, &error))?
            };
            if let Some(modified) = chosen.modified {
                response.headers_mut().insert(header::LAST_MODIFIED, modified.header());
            }
            Ok(response)
        }
    }
}

/// Counts a download for the file in which the policy has found the blob.
pub(super) fn count(
    registry: &Registry,
    record: &RecordBuilder,
    head: &Parts,
    trail: &Trail,
    status: StatusCode,
) {
    if record.is_dry_run() {
        return;
    }
    let Decision::Blob { repository, digest, .. } = &trail.decision else { return };
    let Some(user) = head.extensions.get() else { return };
    let tag = trail.lookups.iter().find_map(|pair| match pair {
        (Lookup::BlobDigest { reference, .. }, Answer::BlobDigest(Some(found)))
            if found.digest == *digest && reference.repository == *repository =>
        {
            reference.reference.tag()
        }
        _ => None,
    });
    let served = tag.map_or(Served::Content(*digest), |tag| Served::File(*digest, tag));
    Answered { head, user, status }.count(registry, repository, served);
}

async fn inline(head: &Parts, blob: &Blob, key: Key<'_>) -> Result<Response<Body>, Error> {
    let is_repeated = match small_files::find(head, key, blob.size()) {
        Found::Answer(response) => return Ok(response),
        Found::MissedAgain => true,
        Found::Missed => false,
    };
    let response = content::blob(&head.method, &head.headers, blob, value(key.content_type)).await?;
    let response = with_cache_control(response, key);
    if !is_repeated {
        return Ok(response);
    }
    let (parts, body) = response.into_parts();
    let content = axum::body::to_bytes(body, usize::MAX).await.map_err(std::io::Error::other)?;
    small_files::keep(key, &parts.headers, &content);
    Ok(Response::from_parts(parts, content.into()))
}

fn with_cache_control(mut response: Response<Body>, key: Key<'_>) -> Response<Body> {
    if let Some(cache_control) = key.cache_control {
        response.headers_mut().insert(header::CACHE_CONTROL, value(cache_control));
    }
    response
}

/// The blob existed when the policy decided, but may have been deleted since.
fn gone(record: &mut RecordBuilder, error: &Error) -> Problem {
    record.failed(Chain(error).to_string());
    if matches!(error, Error::BlobUnknown(_) | Error::NameUnknown(_)) {
        Problem::new(StatusCode::NOT_FOUND, "the file no longer exists")
    } else {
        Problem::of_registry(error, "cannot read the file")
    }
}

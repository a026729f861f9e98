//! Serves a blob directly at the artifact's own URL.

use axum::body::Body;
use gossamer_node::Chain;
use gossamer_oci::{Digest, MediaType, RepositoryName, media_type};
use gossamer_registry::{Error, Registry};
use gossamer_server_base::headers::value;
use http::header;
use http::request::Parts;
use http::{Method, Response, StatusCode};

use super::BlobAnswers;
use super::modified::Modified;
use super::record_builder::RecordBuilder;
use super::redirect;
use crate::responses::content;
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
    head: &Parts,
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
            let content_type =
                value(chosen.media_type.as_ref().map_or(media_type::OCTET_STREAM, MediaType::as_str));
            let mut response = if chosen.modified.is_some_and(|modified| modified.is_known_to(&head.headers))
            {
                content::not_modified(&content::etag(digest), digest)
            } else {
                let answered = content::blob(&head.method, &head.headers, &blob, content_type).await;
                answered.map_err(|error| gone(record, &error))?
            };
            response
                .headers_mut()
                .extend(chosen.modified.map(|modified| (header::LAST_MODIFIED, modified.header())));
            if let Some(cache_control) = &chosen.cache_control {
                response.headers_mut().insert(header::CACHE_CONTROL, value(cache_control));
            }
            Ok(response)
        }
    }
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

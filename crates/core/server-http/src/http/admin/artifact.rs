//! `/api/v1/content/artifact`: one artifact with all that is known of it, and `/blob` for its attachments.

use std::sync::Arc;

use axum::extract::State;
use axum::response::Response;
use axum::{Extension, Json};
use gossamer_oci::{Digest, Reference, media_type};
use gossamer_server_access::access::Principal;
use gossamer_server_api::{Fields, api};
use gossamer_server_browse::artifact::{self, Reader, unread};
use http::HeaderValue;
use http::header::{CACHE_CONTROL, CONTENT_DISPOSITION};
use http::request::Parts;

use super::Admin;
use super::input::{QueryOf, bad, field, query};
use crate::http::problem::Problem;
use crate::http::{content, sandbox};

pub(super) async fn show(
    State(admin): State<Arc<Admin>>,
    Extension(principal): Extension<Principal>,
    wanted: QueryOf<api::ArtifactQuery>,
    head: Parts,
) -> Result<Json<api::ArtifactDetails>, Problem> {
    let Fields::<api::ArtifactQuery> { stored, tag, digest, name } = query(wanted)?.into();
    let reference = match (tag, digest) {
        (Some(tag), None) => Reference::Tag(field("tag", &tag)?),
        (None, Some(digest)) => Reference::Digest(field("digest", &digest)?),
        (Some(_), Some(_)) | (None, None) => return Err(bad("name either `tag` or `digest`")),
    };
    let reader = Reader::open(&admin.gateway, &principal, &head, field("stored", &stored)?).await?;
    artifact::details(reader, reference, name.as_deref()).await.map(Json)
}

/// Unlike `/v2`, it never redirects to a bucket, from which the console may load nothing.
pub(super) async fn blob(
    State(admin): State<Arc<Admin>>,
    Extension(principal): Extension<Principal>,
    wanted: QueryOf<api::ArtifactBlobQuery>,
    head: Parts,
) -> Result<Response, Problem> {
    let Fields::<api::ArtifactBlobQuery> { stored, digest } = query(wanted)?.into();
    let digest: Digest = field("digest", &digest)?;
    let reader = Reader::open(&admin.gateway, &principal, &head, field("stored", &stored)?).await?;
    attachment(&reader, &head, &digest).await
}

/// The blob, in an answer that a browser saves and never shows.
pub(super) async fn attachment(
    reader: &Reader<'_>,
    head: &Parts,
    digest: &Digest,
) -> Result<Response, Problem> {
    let blob = artifact::blob(reader, digest).await?;
    let content_type = HeaderValue::from_static(media_type::OCTET_STREAM);
    let mut response = content::blob(&head.method, &head.headers, &blob, content_type)
        .await
        .map_err(|error| unread(&error))?;
    response.headers_mut().insert(CONTENT_DISPOSITION, HeaderValue::from_static("attachment"));
    response.headers_mut().insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    sandbox::apply(response.headers_mut());
    Ok(response)
}

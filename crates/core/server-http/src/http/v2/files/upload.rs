//! The body of a request that a route stores. It passes the checks of a plugin that stores it for the same user.

use std::sync::Arc;

use axum::Json;
use axum::body::Body;
use axum::response::{IntoResponse as _, Response};
use futures::future::BoxFuture;
use futures::{StreamExt as _, TryStreamExt as _};
use gossamer_oci::files::{Commit, Expected, PutFile};
use gossamer_oci::{Digest, MediaType};
use gossamer_policy::routes::{Location, Upload};
use gossamer_registry::{Condition, Error};
use gossamer_server_access::access::{Access, Principal};
use gossamer_server_base::headers::{DOCKER_CONTENT_DIGEST, TRACEPARENT, value};
use gossamer_server_gateway::gateway::store::{Received, Stored, UploadRequest, Uploader, Uploads};
use gossamer_server_gateway::responses::content::etag;
use http::header::ETAG;
use http::request::Parts;
use http::{HeaderMap, StatusCode};
use serde_json::json;

use super::commit;
use crate::http::delegated::Delegated;
use crate::http::problem::Problem;
use crate::http::v2::body::{self, RequestBody};
use crate::http::v2::error::Failure;
use crate::http::v2::guards::parts::Unchecked;
use crate::http::v2::guards::pushes;
use crate::http::v2::query::Query;
use crate::http::v2::{Call, Shared, V2, conditions, manifests};

struct Receiver {
    state: Shared,
    access: Arc<Access>,
}

pub(in crate::http) fn uploader(state: V2) -> Uploader {
    Arc::new(Receiver { access: Arc::clone(&state.access), state: state.into() })
}

impl Uploads for Receiver {
    fn store<'a>(
        &'a self,
        request: UploadRequest<'a>,
        body: Body,
    ) -> BoxFuture<'a, Result<Received, Problem>> {
        Box::pin(async move {
            let UploadRequest { head, plugin, delegation, upload } = request;
            let delegated = Delegated::new(Arc::clone(&self.access), delegation);
            let problem = |failure: Failure| failure.into_problem(delegated.user());
            let call = Call {
                state: &self.state,
                parts: &of_plugin(head),
                principal: &Principal::Plugin(plugin.clone()),
                delegated: Some(&delegated),
                query: Query::parse("").map_err(problem)?,
            };
            let (body, loan) = body::lend(body, &head.headers);
            let received = async {
                let expected = check(&call, upload, &head.headers).await?;
                let stored = receive(&call, upload, &head.headers, body).await?;
                match &upload.commit {
                    Some(artifact_type) => {
                        commit_file(&call, &upload.location, artifact_type, stored, expected)
                            .await
                            .map(Received::Committed)
                    }
                    None => Ok(Received::Stored(stored)),
                }
            };
            let received = received.await;
            loan.settle(&self.state.settings).await;
            received.map_err(problem)
        })
    }
}

/// The head of the request that the plugin would make. Headers such as the fence are not the client's to choose.
fn of_plugin(head: &Parts) -> Parts {
    let mut parts = head.clone();
    parts.headers =
        head.headers.get(TRACEPARENT).map(|trace| (TRACEPARENT, trace.clone())).into_iter().collect();
    parts.extensions.insert(Unchecked);
    parts
}

/// Refuses what can be refused before the body is read. Returns what the file must still be when it is committed.
async fn check(call: &Call<'_>, upload: &Upload, headers: &HeaderMap) -> Result<Option<Expected>, Failure> {
    let repository = &upload.location.repository;
    pushes::require_push(call, repository).await?;
    if let Some(limit) = upload.bytes_max.filter(|limit| manifests::content_length(headers) > Some(*limit)) {
        return Err(too_large(limit).into());
    }
    let condition = conditions::of(headers);
    if condition == Condition::default() || upload.location.name.is_none() {
        return Ok(None);
    }
    let (manifest, content) = present(call, &upload.location).await?;
    if !condition.holds(content.as_ref()) {
        let reason = "the current content does not match If-Match or If-None-Match".to_owned();
        return Err(Failure::Unmet(gossamer_oci::files::Unmet::Change(0), reason));
    }
    Ok(Some(manifest.map_or(Expected::Absent, Expected::Manifest)))
}

/// The digests of the file's manifest and of its content.
async fn present(call: &Call<'_>, location: &Location) -> Result<(Option<Digest>, Option<Digest>), Failure> {
    let Some((tag, selector)) = location.file() else { return Ok((None, None)) };
    match call.registry().manifest(&location.repository, &tag.into()).await {
        Ok(stored) => Ok((Some(stored.digest), selector.pick(&stored.manifest).map(|layer| layer.digest))),
        Err(Error::ManifestUnknown(_) | Error::NameUnknown(_)) => Ok((None, None)),
        Err(error) => Err(error.into()),
    }
}

async fn receive(
    call: &Call<'_>,
    upload: &Upload,
    headers: &HeaderMap,
    body: RequestBody,
) -> Result<Stored, Failure> {
    let repository = upload.location.repository.clone();
    let limit = upload.bytes_max.unwrap_or(u64::MAX);
    let mut taken = 0_u64;
    let limited = body.and_then(|piece| {
        taken = taken.saturating_add(piece.len() as u64);
        std::future::ready(if taken > limit { Err(too_large(limit).into()) } else { Ok(piece) })
    });
    // The limit of open uploads applies to each user, and not to all users of the plugin together.
    let user = call.user().name();
    let length = manifests::content_length(headers);
    let received = call.registry().receive_blob(&repository, &user, length, limited.boxed()).await;
    let (digest, size) = received.map_err(|error| if taken > limit { too_large(limit) } else { error })?;
    Ok(Stored { digest, size, repository })
}

fn too_large(limit: u64) -> Error {
    Error::TooLarge { what: "an upload to this path", limit }
}

async fn commit_file(
    call: &Call<'_>,
    location: &Location,
    artifact_type: &MediaType,
    stored: Stored,
    expected: Option<Expected>,
) -> Result<Response, Failure> {
    let Stored { digest, size, repository } = stored;
    let name = location.name.clone().ok_or_else(|| Failure::Invalid("the route names no file".to_owned()))?;
    let answer = json!({ "name": name, "digest": digest, "size": size });
    let mut put = PutFile::new(name, digest, size);
    put.media_type.clone_from(&location.media_type);
    // The same content again leaves the facts that the plugin has added since.
    let is_same = expected.is_none() && present(call, location).await?.1 == Some(digest);
    put.expected = if is_same { Some(Expected::AbsentOrSame) } else { expected };
    let mut commit = Commit::new(artifact_type.clone()).with(put.clone());
    commit.naming = location.naming;
    let mut outcome = commit::carry_out(call, repository.clone(), &commit).await;
    if is_same && matches!(outcome, Err(Failure::Unmet(..))) {
        // It has just been replaced, and the client has set no condition.
        put.expected = None;
        commit.changes = vec![put.into()];
        outcome = commit::carry_out(call, repository, &commit).await;
    }
    let (_, sequence) = outcome?;
    let headers = [(ETAG, value(etag(&digest))), (DOCKER_CONTENT_DIGEST, value(digest))];
    let mut response = (StatusCode::CREATED, headers, Json(answer)).into_response();
    manifests::name_event(response.headers_mut(), call, sequence);
    Ok(response)
}

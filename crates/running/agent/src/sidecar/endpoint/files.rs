//! The calls for files as the program sees them: `/files/<repository>`, and `/blobs/<repository>` for their content.

mod failure;
mod single;

use std::fmt::Display;
use std::str::FromStr;

use axum::Json;
use axum::extract::{Query, Request};
use axum::response::{IntoResponse as _, Response};
use gossamer_sdk::files::calls::Commit;
use gossamer_sdk::{MediaType, RegistryClient, RepositoryName};
use http::{Method, StatusCode, Uri};
use serde::Deserialize;
use serde::de::{DeserializeOwned, IgnoredAny};
use serde_json::json;

use failure::Failure;

const FILES: &str = "/files/";
const BLOBS: &str = "/blobs/";

/// One request of the program.
struct Call<'a> {
    registry: &'a RegistryClient,
    repository: RepositoryName,
    /// The artifact type of files, unless the program names another.
    claimed: Option<&'a MediaType>,
}

/// The parameters that make a GET one of a single file.
#[derive(Deserialize)]
struct Selection {
    name: Option<IgnoredAny>,
    tag: Option<IgnoredAny>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct NoParameters {}

/// Whether the path is one of these calls.
pub(super) fn is_call(path: &str) -> bool {
    path.starts_with(FILES) || path.starts_with(BLOBS)
}

pub(super) async fn answer(
    registry: &RegistryClient,
    claimed: Option<&MediaType>,
    request: Request,
) -> Response {
    let answer = async {
        let path = request.uri().path();
        let is_blob = path.starts_with(BLOBS);
        let repository = parse(path.strip_prefix(if is_blob { BLOBS } else { FILES }).unwrap_or_default())?;
        let call = Call { registry, repository, claimed };
        match (request.method().clone(), is_blob) {
            (Method::POST, true) => call.store_blob(request).await,
            (_, true) => Err(Failure::invalid("content is stored with POST")),
            (Method::GET | Method::HEAD, false) => call.read(request).await,
            (Method::POST, false) => call.commit(request).await,
            (Method::PUT, false) => call.put(request).await,
            (Method::DELETE, false) => call.delete(request).await,
            (_, false) => Err(Failure::invalid("files take GET, HEAD, POST, PUT and DELETE")),
        }
    };
    answer.await.unwrap_or_else(Failure::into_response)
}

// === impl Call ===

impl Call<'_> {
    async fn store_blob(&self, request: Request) -> Result<Response, Failure> {
        let NoParameters {} = parameters(request.uri())?;
        let (digest, size) = self.registry.push_blob(&self.repository, request.into_body()).await?;
        Ok((StatusCode::CREATED, Json(json!({ "digest": digest, "size": size }))).into_response())
    }

    async fn read(&self, request: Request) -> Result<Response, Failure> {
        let Selection { name, tag } = parameters(request.uri())?;
        if name.is_some() || tag.is_some() {
            return self.get(request).await;
        }
        let query = parameters(request.uri())?;
        Ok(Json(self.registry.list_files(&self.repository, &query).await?).into_response())
    }

    async fn commit(&self, request: Request) -> Result<Response, Failure> {
        let NoParameters {} = parameters(request.uri())?;
        let content = axum::body::to_bytes(request.into_body(), Commit::BYTES_MAX).await.map_err(|_| {
            Failure::invalid(format!("the commit is cut off, or has more than {} bytes", Commit::BYTES_MAX))
        })?;
        let mut commit = Commit::from_json(&content).map_err(Failure::invalid)?;
        commit.artifact_type = commit.artifact_type.or_else(|| self.claimed.cloned());
        Ok(Json(self.registry.commit_files(&self.repository, &commit).await?).into_response())
    }
}

fn parameters<T: DeserializeOwned>(uri: &Uri) -> Result<T, Failure> {
    Query::try_from_uri(uri)
        .map(|Query(parameters)| parameters)
        .map_err(|error| Failure::invalid(error.body_text()))
}

fn parse<T: FromStr<Err: Display>>(text: &str) -> Result<T, Failure> {
    text.parse().map_err(|error| Failure::invalid(format!("{text:.200?}: {error}")))
}

#[cfg(test)]
mod tests;

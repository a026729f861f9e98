//! Uploading and deleting files by path. The core serves downloads; `listing` lists files.

use axum::Router;
use axum::body::Body;
use axum::extract::{Path, Query, State};
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{IntoResponse as _, Redirect, Response};
use axum::routing::{get, put};
use serde::Deserialize;
use serde_json::json;
use time::OffsetDateTime;
use tracing::warn;

use super::dated::Dated;
use super::{File, FileFormat, Files, event, listing, split_path};
use crate::beskar::{Answer, ApiError};
use crate::layout::{FileName, Repository};
use crate::{Conditions, Digest, Precondition, StoredBody, Tag};

/// What a request may declare about its content.
#[derive(Debug, Deserialize)]
struct UploadQuery {
    /// As `sha256:…`; content with a different digest is rejected.
    digest: Option<String>,
}

/// The content of a file, and the digest that its sender has declared for it.
struct Upload {
    content: Body,
    /// In place of `content`, if the core has stored that.
    stored: Option<StoredBody>,
    expected: Option<Digest>,
    dated: Dated,
}

impl<F: FileFormat> Files<F> {
    /// `PUT` and `DELETE` of `/artifacts/{PLUGIN}/{repository}/{SEPARATOR}/{name}`, and the listings above that.
    pub fn router(&self) -> Router {
        let root = format!("/artifacts/{}", F::PLUGIN);
        Router::new()
            .route(&root, get(async || Redirect::temporary(&format!("{}/", F::PLUGIN))))
            .route(&format!("{root}/"), get(listing::repositories::<F>))
            .route(
                &format!("{root}/{{*path}}"),
                put(put_file::<F>).delete(delete_file::<F>).get(listing::answer::<F>),
            )
            .with_state(self.clone())
    }

    /// Stores a file. It is durable when this returns, and listed, unless that is up to another instance's table.
    /// What it replaces is collected.
    pub async fn put(
        &self,
        (repository, name): (&Repository<F>, &FileName),
        content: Body,
        precondition: Precondition,
        expected: Option<Digest>,
    ) -> Result<File, ApiError> {
        let upload = Upload { content, stored: None, expected, dated: Dated::default() };
        self.store(repository, name, upload, precondition).await
    }

    async fn store(
        &self,
        repository: &Repository<F>,
        name: &FileName,
        upload: Upload,
        precondition: Precondition,
    ) -> Result<File, ApiError> {
        let Upload { content, stored, expected, dated } = upload;
        let (registry, part) = (&self.context.registry, repository.content());
        let (id, size) = match stored {
            Some(StoredBody { digest, size }) => (digest, size),
            None => registry.push_blob(part, content).await?,
        };
        if let Some(expected) = expected.filter(|expected| *expected != id) {
            return Err(ApiError::InvalidArgument(format!("the content hashes to {id}, not to {expected}")));
        }
        let (tag, mut image) = F::image(name.as_str(), (id, size))?;
        dated.annotate(&mut image);
        let (tagged, is_commit) = registry.commit_or_push(part, &tag, &image, precondition).await?;
        let tagged = tagged.ok_or(ApiError::PreconditionFailed)?;
        // It can be downloaded in any case.
        if (F::NEEDS_TABLE || !is_commit)
            && let Err(error) = self.reconciler.is_handled(part, tagged.event).await
        {
            warn!(%repository, %error, "A push is not in the listing yet");
        }
        let (name, uploaded) = (name.as_str().to_owned(), OffsetDateTime::now_utc());
        Ok(File { tag, manifest: tagged.manifest, id, name, uploaded, size, details: String::new() })
    }

    /// The file in `{repository}/{SEPARATOR}/{name}`, and what its tag must point at by the request's conditions.
    async fn target(
        &self,
        path: &str,
        headers: &HeaderMap,
    ) -> Result<(Repository<F>, FileName, Tag, Precondition), ApiError> {
        let (repository, name) = split_path::<F>(path).ok_or_else(|| ApiError::NotFound(path.to_owned()))?;
        let (repository, name) = (Repository::from_path(repository)?, name.parse::<FileName>()?);
        let tag = F::tag(name.as_str()).ok_or_else(|| ApiError::NotFound(path.to_owned()))?;
        let content = |manifest: &_| Some(event::file_layer::<F>(manifest)?.digest);
        let precondition = Conditions::of(headers)
            .present(&self.context.registry, (repository.content(), &tag), content)
            .await?;
        Ok((repository, name, tag, precondition))
    }
}

async fn put_file<F: FileFormat>(
    State(files): State<Files<F>>,
    Path(path): Path<String>,
    Query(UploadQuery { digest }): Query<UploadQuery>,
    headers: HeaderMap,
    body: Body,
) -> Result<Response, ApiError> {
    let expected = digest.map(|text| text.parse::<Digest>()).transpose();
    let expected = expected.map_err(|error| ApiError::InvalidArgument(error.to_string()))?;
    // Checked before the content is read, so that a client with `Expect: 100-continue` need not send it in vain.
    let (repository, name, _, precondition) = files.target(&path, &headers).await?;
    let dated = Dated::of(&headers)?;
    let stored = StoredBody::of(&headers, repository.content())?;
    let upload = Upload { content: body, stored, expected, dated: dated.clone() };
    let file = files.store(&repository, &name, upload, precondition).await?;
    let etag = [(header::ETAG, format!("\"{}\"", file.id))];
    let answer = (StatusCode::CREATED, etag, Answer(json!({ "repository_file": file.record() })));
    Ok(dated.confirmed(answer.into_response()))
}

async fn delete_file<F: FileFormat>(
    State(files): State<Files<F>>,
    Path(path): Path<String>,
    headers: HeaderMap,
) -> Result<StatusCode, ApiError> {
    let (repository, name, tag, precondition) = files.target(&path, &headers).await?;
    let was_there = files.delete(&repository, tag, precondition).await?;
    was_there
        .then_some(StatusCode::NO_CONTENT)
        .ok_or_else(|| ApiError::NotFound(format!("file {:?}", name.as_str())))
}

//! Uploading and deleting files by path. The core serves downloads; `listing` lists files.

use std::sync::Arc;

use axum::Router;
use axum::body::Body;
use axum::extract::{Path, Query, State};
use axum::http::{HeaderMap, HeaderValue, StatusCode, header};
use axum::response::{IntoResponse as _, Redirect, Response};
use axum::routing::{get, put};
use gossamer_sdk::beskar::{Answer, ApiError};
use gossamer_sdk::{Artifact, Conditions, Digest, MediaType, Present, Pushed, RegistryClient, Tag};
use serde::Deserialize;
use serde_json::json;
use time::OffsetDateTime;

use crate::answer::RepositoryFile;
use crate::event::{self, File};
use crate::listing;
use crate::plugin::{CONFIG_TYPE, FILE_TYPE, Static};
use crate::repository::{FileName, Repository};

/// What separates the repository from the name of the file in a path.
pub(crate) const SEPARATOR: &str = "/file/";

/// What a request may declare about its content.
#[derive(Debug, Deserialize)]
struct UploadQuery {
    /// As `sha256:…`; content with a different digest is rejected.
    digest: Option<String>,
}

pub(crate) fn router(plugin: Arc<Static>) -> Router {
    let files = put(put_file).delete(delete_file).get(listing::answer);
    let all = Router::new()
        .route("/artifacts/static", get(async || Redirect::temporary("static/")))
        .route("/artifacts/static/", get(listing::repositories));
    all.route("/artifacts/static/{*path}", files).with_state(plugin)
}

type Plugin = State<Arc<Static>>;

async fn put_file(
    State(plugin): Plugin,
    Path(path): Path<String>,
    Query(UploadQuery { digest }): Query<UploadQuery>,
    headers: HeaderMap,
    body: Body,
) -> Result<Response, ApiError> {
    let (repository, name) = file_path(&path)?;
    let tag = tag(&name)?;
    let artifact = Artifact {
        repository: repository.files().clone(),
        tag: tag.clone(),
        config_media_type: media_type(CONFIG_TYPE)?,
        layer_media_type: media_type(FILE_TYPE)?,
        title: name.as_str().to_owned(),
    };
    let expected = digest.map(|text| text.parse::<Digest>()).transpose();
    let expected = expected.map_err(|error| ApiError::InvalidArgument(error.to_string()))?;
    let registry = &plugin.context.registry;
    // Checked before the content is read, so that a client with `Expect: 100-continue` need not send it in vain.
    let present = present(registry, (&repository, &tag), &headers).await?;
    let pushed = match (present, expected) {
        (Present::Anything, None) => registry.push_artifact(&artifact, body).await?,
        (present, expected) => push_if(registry, &artifact, body, (present, expected)).await?,
    };
    plugin.until_listed(&artifact.repository, pushed.event).await;
    let file = File {
        tag,
        manifest: pushed.manifest,
        id: pushed.layer,
        name: artifact.title,
        uploaded: OffsetDateTime::now_utc(),
        size: pushed.size,
    };
    let mut headers = HeaderMap::new();
    if let Ok(etag) = HeaderValue::try_from(format!("\"{}\"", file.id)) {
        headers.insert(header::ETAG, etag);
    }
    let answer = Answer(json!({ "repository_file": RepositoryFile::from(file) }));
    Ok((StatusCode::CREATED, headers, answer).into_response())
}

/// Pushes a file whose content has the declared digest, if the tag still points at what the conditions were checked
/// against.
async fn push_if(
    registry: &RegistryClient,
    artifact: &Artifact,
    content: Body,
    (present, expected): (Present, Option<Digest>),
) -> Result<Pushed, ApiError> {
    let Artifact { repository, tag, .. } = artifact;
    let (layer, size) = registry.push_blob(repository, content).await?;
    if let Some(expected) = expected.filter(|expected| *expected != layer) {
        return Err(ApiError::InvalidArgument(format!("the content hashes to {layer}, not to {expected}")));
    }
    let tagged = registry.put_image_if(repository, tag, &artifact.image(layer, size), present).await?;
    let tagged = tagged.ok_or(ApiError::PreconditionFailed)?;
    Ok(Pushed { manifest: tagged.manifest, layer, size, event: tagged.event })
}

async fn delete_file(
    State(plugin): Plugin,
    Path(path): Path<String>,
    headers: HeaderMap,
) -> Result<StatusCode, ApiError> {
    let (repository, name) = file_path(&path)?;
    let tag = tag(&name)?;
    let present = present(&plugin.context.registry, (&repository, &tag), &headers).await?;
    if plugin.remove_tag(&repository, tag, present).await? {
        Ok(StatusCode::NO_CONTENT)
    } else {
        Err(ApiError::NotFound(format!("file {:?}", name.as_str())))
    }
}

/// What the tag must point at, by the conditions in the headers.
async fn present(
    registry: &RegistryClient,
    (repository, tag): (&Repository, &Tag),
    headers: &HeaderMap,
) -> Result<Present, ApiError> {
    let content = |manifest: &_| Some(event::file_layer(manifest)?.digest);
    Conditions::of(headers).present(registry, (repository.files(), tag), content).await
}

/// The repository and the file in `{repository}/file/{name}`.
fn file_path(path: &str) -> Result<(Repository, FileName), ApiError> {
    let (repository, name) = path.split_once(SEPARATOR).ok_or_else(|| ApiError::NotFound(path.to_owned()))?;
    Ok((Repository::from_path(repository)?, name.parse()?))
}

fn tag(name: &FileName) -> Result<Tag, ApiError> {
    name.tag().ok_or_else(|| ApiError::InvalidArgument("no tag for this name".to_owned()))
}

fn media_type(text: &str) -> Result<MediaType, ApiError> {
    text.parse().map_err(ApiError::internal)
}

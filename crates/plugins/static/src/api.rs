//! The management API under `/artifacts/static/api/v1`, compatible with Beskar's clients.

use axum::extract::State;
use axum::response::Response;
use axum::routing::{delete, get};
use axum::{Extension, Router};
use gossamer_format::embedded::Proxy;
use gossamer_sdk::Precondition;
use gossamer_sdk::beskar::{Answer, ApiError, Parameters, logs, required, swagger};
use gossamer_sdk::files::{File, Files};
use gossamer_sdk::layout::FileName;
use serde::Deserialize;
use serde_json::json;

use crate::format::{Format, Repository};

/// The parameters of all calls. Handlers reject missing ones that they need.
#[derive(Debug, Deserialize)]
struct Fields {
    repository: Option<String>,
    tag: Option<String>,
    name: Option<String>,
    delete_files: Option<bool>,
}

type Plugin = State<Files<Format>>;
type Request = Parameters<Fields>;

pub(crate) fn router(files: Files<Format>, proxy: Proxy) -> Router {
    let api = Router::new()
        .route("/repository", delete(delete_repository).layer(Extension(proxy)))
        .route("/repository/logs", get(list_logs))
        .route("/repository/file", delete(delete_file))
        .route("/repository/file:bytag", get(file_by_tag))
        .route("/repository/file:byname", get(file_by_name))
        .route("/repository/file:list", get(list))
        .route("/doc/swagger.yaml", swagger(include_str!("swagger.yaml")));
    Router::new().nest("/artifacts/static/api/v1", api).with_state(files)
}

impl Fields {
    fn repository(&self) -> Result<Repository, ApiError> {
        Repository::from_parameter(self.repository.as_deref())
    }
}

async fn delete_repository(
    State(files): Plugin,
    Extension(proxy): Extension<Proxy>,
    Parameters(fields, _): Request,
) -> Result<Answer, ApiError> {
    let repository = fields.repository()?;
    files.delete_repository(&repository, fields.delete_files.unwrap_or_default()).await?;
    proxy.forget(repository.as_str());
    Ok(Answer(json!({})))
}

async fn list_logs(State(files): Plugin, Parameters(fields, page): Request) -> Result<Answer, ApiError> {
    logs::answer(&files.context().database, fields.repository()?.as_str(), &page).await
}

async fn file_by_tag(State(files): Plugin, Parameters(fields, _): Request) -> Result<Answer, ApiError> {
    let (repository, tag) = (fields.repository()?, required("tag", fields.tag.as_deref())?);
    found(files.by_tag(&repository, tag).await?, format!("tag {tag}"))
}

async fn file_by_name(State(files): Plugin, Parameters(fields, _): Request) -> Result<Answer, ApiError> {
    let (repository, name) =
        (fields.repository()?, required("name", fields.name.as_deref())?.parse::<FileName>()?);
    found(files.by_name(&repository, name.as_str()).await?, format!("file {:?}", name.as_str()))
}

fn found(file: Option<File>, what: String) -> Result<Answer, ApiError> {
    Ok(Answer(json!({ "repository_file": file.ok_or(ApiError::NotFound(what))?.record() })))
}

async fn delete_file(State(files): Plugin, Parameters(fields, _): Request) -> Result<Answer, ApiError> {
    let (repository, tag) = (fields.repository()?, required("tag", fields.tag.as_deref())?);
    let missing = || ApiError::NotFound(format!("tag {tag}"));
    let was_there =
        files.delete(&repository, tag.parse().map_err(|_| missing())?, Precondition::Anything).await?;
    was_there.then(|| Answer(json!({}))).ok_or_else(missing)
}

async fn list(State(files): Plugin, Parameters(fields, page): Request) -> Result<Response, ApiError> {
    files.list(&fields.repository()?, &page, |_, file| file.record()).await
}

#[cfg(test)]
mod tests;

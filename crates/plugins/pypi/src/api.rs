//! The requests that reach this process rather than the registry: parses their paths and dispatches them.

use std::sync::Arc;

use axum::body::Bytes;
use axum::extract::{Path, RawQuery, Request, State};
use axum::http::StatusCode;
use axum::http::request::Parts;
use axum::middleware::{Next, from_fn};
use axum::response::{IntoResponse as _, Response};
use axum::routing::get;
use axum::{Json, Router};
use gossamer_format::embedded::noting;
use pep440_rs::Version;
use serde::Deserialize;

use crate::error::ApiError;
use crate::filename::FileName;
use crate::names::{Place, Repository};
use crate::page::FlagOr;
use crate::page_format::PageFormat;
use crate::state::Pypi;

/// What separates a repository from its index in a path.
const INDEX: &str = "/simple/";

/// An optional suffix of the URL for uploads, as on PyPI.
const LEGACY: &str = "/legacy";

/// The suffix that refers to a repository's upstream.
const UPSTREAM: &str = "/upstream";

pub(crate) fn router(plugin: Arc<Pypi>) -> Router {
    let paths = get(read).post(upload).patch(change).put(configure).delete(remove);
    Router::new()
        .route(
            "/artifacts/pypi/{*path}",
            paths.layer(from_fn(|request: Request, next: Next| noting(next.run(request)))),
        )
        .with_state(plugin)
}

/// What a path below `artifacts/pypi/` refers to.
#[derive(Debug, PartialEq, Eq)]
enum Target {
    Repository(Repository),
    Upstream(Repository),
    Project(Place),
    /// A file, with any name.
    File(Place, String),
}

/// The requested change of a file, or of all files of a version.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, expecting = "an object")]
struct YankRequest {
    /// The reason why installers should avoid it (PEP 592), `true` without a reason, or `false`.
    yanked: FlagOr<String>,
    /// The version of a project to change. Not needed for a file, which belongs to one version.
    version: Option<String>,
}

type Plugin = State<Arc<Pypi>>;

/// Serves what comes from upstreams and through groups; the core itself answers requests for local files.
async fn read(
    State(plugin): Plugin,
    Path(path): Path<String>,
    RawQuery(query): RawQuery,
    request: Parts,
) -> Result<Response, ApiError> {
    let format = PageFormat::wanted(&query.unwrap_or_default(), &request.headers);
    if let Some((repository, "")) = path.split_once(INDEX) {
        return plugin.upstreams.list(&Repository::from_path(repository)?, format).await;
    }
    match path.parse()? {
        Target::Project(place) => plugin.upstreams.page(&place, format, request).await,
        Target::File(place, name) => plugin.upstreams.file(&place, &name, request).await,
        Target::Upstream(repository) => {
            let none = || ApiError::NotFound(format!("an upstream of {repository}"));
            let document = crate::upstream::Document::of(&plugin.upstreams.settings(&repository).await?)?;
            Ok(Json(document.ok_or_else(none)?).into_response())
        }
        Target::Repository(_) => Err(ApiError::NotFound(path)),
    }
}

async fn configure(
    State(plugin): Plugin,
    Path(path): Path<String>,
    body: Bytes,
) -> Result<StatusCode, ApiError> {
    let Target::Upstream(repository) = path.parse()? else { return Err(ApiError::NotFound(path)) };
    plugin.upstreams.set(&repository, &body).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// 200 once the file is durable and on the project's page, or if it was there already.
async fn upload(
    State(plugin): Plugin,
    Path(path): Path<String>,
    request: Request,
) -> Result<StatusCode, ApiError> {
    let Target::Repository(repository) = path.parse()? else {
        return Err(ApiError::Invalid("upload files to the repository, not below simple/".to_owned()));
    };
    plugin.upload(repository, request).await?;
    Ok(StatusCode::OK)
}

async fn change(
    State(plugin): Plugin,
    Path(path): Path<String>,
    body: Bytes,
) -> Result<StatusCode, ApiError> {
    let invalid = |error| ApiError::Invalid(format!("expected {{\"yanked\": …}}: {error}"));
    let YankRequest { yanked, version } = serde_json::from_slice(&body).map_err(invalid)?;
    let (place, version, name) = match path.parse()? {
        Target::Project(place) => {
            let version = version.ok_or_else(|| ApiError::Invalid("version is missing".to_owned()))?;
            let version: Version = version
                .parse()
                .map_err(|_| ApiError::Invalid(format!("{version:?} is not a valid version")))?;
            (place, version, None)
        }
        Target::File(place, name) => {
            let name = distribution(&name)?;
            (place, name.version.clone(), Some(name))
        }
        Target::Repository(_) | Target::Upstream(_) => return Err(ApiError::NotFound(path)),
    };
    let is_meant = |file: &FileName| file.version == version && name.as_ref().is_none_or(|name| name == file);
    if plugin.yank(&place, is_meant, yanked.reason()).await? == 0 {
        return Err(ApiError::NotFound(
            name.map_or_else(|| format!("{place} {version}"), |name| name.to_string()),
        ));
    }
    Ok(StatusCode::NO_CONTENT)
}

async fn remove(State(plugin): Plugin, Path(path): Path<String>) -> Result<StatusCode, ApiError> {
    let is_gone = match &path.parse()? {
        Target::Project(place) => plugin.remove_project(place).await?,
        Target::File(place, name) => plugin.remove_file(place, &distribution(name)?).await?,
        Target::Upstream(repository) => plugin.upstreams.unset(repository).await?,
        Target::Repository(_) => false,
    };
    if is_gone { Ok(StatusCode::NO_CONTENT) } else { Err(ApiError::NotFound(path)) }
}

fn distribution(name: &str) -> Result<FileName, ApiError> {
    name.parse().map_err(|error| ApiError::Invalid(format!("{name:?}: {error}")))
}

// === impl Target ===

impl std::str::FromStr for Target {
    type Err = ApiError;

    fn from_str(path: &str) -> Result<Self, ApiError> {
        let Some((repository, rest)) = path.split_once(INDEX) else {
            if let Some(repository) = path.strip_suffix(UPSTREAM) {
                return Ok(Self::Upstream(Repository::from_path(repository)?));
            }
            let repository = path.strip_suffix('/').unwrap_or(path);
            let repository = repository.strip_suffix(LEGACY).unwrap_or(repository);
            return Ok(Self::Repository(Repository::from_path(repository)?));
        };
        let (project, file) = rest.split_once('/').unwrap_or((rest, ""));
        let place = Place::new(Repository::from_path(repository)?, project.parse()?)?;
        if file.is_empty() {
            return Ok(Self::Project(place));
        }
        Ok(Self::File(place, file.to_owned()))
    }
}

#[cfg(test)]
mod tests;

//! The management API under `/artifacts/yum/api/v1`, compatible with Beskar's clients.

mod repositories;

use std::sync::Arc;

use axum::Router;
use axum::extract::State;
use axum::response::Response;
use axum::routing::{delete, get};
use gossamer_sdk::Precondition;
use gossamer_sdk::beskar::{self, Answer, ApiError, Parameters, logs};
use serde_json::json;

use crate::answer::RepositoryPackage;
use crate::parameters::Fields;
use crate::state::Yum;
use crate::table::packages;

pub(crate) fn router(plugin: Arc<Yum>) -> Router {
    let api = Router::new()
        .route(
            "/repository",
            get(repositories::read)
                .post(repositories::create)
                .put(repositories::change)
                .delete(delete_repository),
        )
        .route("/repository/sync", get(repositories::sync))
        .route("/repository/sync:url", get(repositories::sync_from))
        .route("/repository/sync:status", get(repositories::sync_status))
        .route("/repository/last-sync", get(repositories::last_sync))
        .route("/repository/logs", get(list_logs))
        .route("/repository/package", get(package).delete(delete_package))
        .route("/repository/package:bytag", get(package_by_tag).delete(delete_package_by_tag))
        .route("/repository/released", delete(forget))
        .route("/repository/package:list", get(list_packages))
        .merge(gossamer_sdk::sync::settings::router())
        .route("/doc/swagger.yaml", beskar::swagger(include_str!("swagger.yaml")));
    Router::new().nest("/artifacts/yum/api/v1", api).with_state(plugin)
}

type Plugin = State<Arc<Yum>>;
type Request = Parameters<Fields>;

async fn delete_repository(
    State(plugin): Plugin,
    Parameters(parameters, _): Request,
) -> Result<Answer, ApiError> {
    let repository = parameters.repository()?;
    plugin.mirrors.ensure_idle(&repository)?;
    let has_packages = plugin.has_packages(&repository).await?;
    if has_packages && !parameters.delete_packages() {
        return Err(ApiError::FailedPrecondition(format!(
            "{repository} has packages and delete_packages is not set"
        )));
    }
    if !has_packages && plugin.context.registry.tags(repository.metadata()).await?.is_empty() {
        return Err(ApiError::NotFound(repository.to_string()));
    }
    plugin.remove_all(&repository).await?;
    Ok(Answer(json!({})))
}

async fn list_logs(State(plugin): Plugin, Parameters(parameters, page): Request) -> Result<Answer, ApiError> {
    logs::answer(&plugin.context.database, parameters.repository()?.as_str(), &page).await
}

async fn package(State(plugin): Plugin, Parameters(parameters, _): Request) -> Result<Answer, ApiError> {
    let (repository, id) = (parameters.repository()?, parameters.id()?);
    plugin.reconciler.ensure(&repository.parts()).await?;
    let found = plugin.context.database.read(move |c| packages::by_id(c, &repository, &id)).await?;
    let found = found.ok_or_else(|| ApiError::NotFound(format!("package {}", id.hex())))?;
    Ok(Answer(json!({ "repository_packages": RepositoryPackage::from(found) })))
}

async fn package_by_tag(
    State(plugin): Plugin,
    Parameters(parameters, _): Request,
) -> Result<Answer, ApiError> {
    let (repository, tag) = (parameters.repository()?, parameters.tag()?);
    plugin.reconciler.ensure(&repository.parts()).await?;
    let missing = ApiError::NotFound(format!("tag {tag}"));
    let found = plugin.context.database.read(move |c| packages::by_tag(c, &repository, &tag)).await?;
    Ok(Answer(json!({ "repository_packages": RepositoryPackage::from(found.ok_or(missing)?) })))
}

async fn delete_package(
    State(plugin): Plugin,
    Parameters(parameters, _): Request,
) -> Result<Answer, ApiError> {
    let (repository, id) = (parameters.repository()?, parameters.id()?);
    plugin.may_change(&repository).await?;
    plugin.reconciler.ensure(&repository.parts()).await?;
    let name = repository.clone();
    let found = plugin.context.database.read(move |c| packages::by_id(c, &name, &id)).await?;
    let found = found.ok_or_else(|| ApiError::NotFound(format!("package {}", id.hex())))?;
    plugin.remove_tag(&repository, found.pushed.tag, Precondition::Anything).await?;
    Ok(Answer(json!({})))
}

async fn delete_package_by_tag(
    State(plugin): Plugin,
    Parameters(parameters, _): Request,
) -> Result<Answer, ApiError> {
    let (repository, tag) = (parameters.repository()?, parameters.tag()?);
    let missing = || ApiError::NotFound(format!("tag {tag}"));
    plugin.may_change(&repository).await?;
    let parsed = tag.parse().map_err(|_| missing())?;
    if plugin.remove_tag(&repository, parsed, Precondition::Anything).await? {
        Ok(Answer(json!({})))
    } else {
        Err(missing())
    }
}

async fn forget(State(plugin): Plugin, Parameters(parameters, _): Request) -> Result<Answer, ApiError> {
    let (package, version) = parameters.package()?;
    Ok(Answer(json!({ "freed": plugin.forget(&parameters.repository()?, package, version).await? })))
}

async fn list_packages(
    State(plugin): Plugin,
    Parameters(parameters, page): Request,
) -> Result<Response, ApiError> {
    let repository = parameters.repository()?;
    plugin.reconciler.ensure(&repository.parts()).await?;
    let read = move |after: Option<String>, limit| {
        let (database, repository) = (plugin.context.database.clone(), repository.clone());
        async move {
            let found = database
                .read(move |c| packages::list(c, &repository, &after.unwrap_or_default(), limit))
                .await?;
            Ok(found
                .into_iter()
                .map(|package| (package.pushed.file.to_string(), json!(RepositoryPackage::from(package))))
                .collect())
        }
    };
    beskar::list("repository_packages", &page, read).await
}

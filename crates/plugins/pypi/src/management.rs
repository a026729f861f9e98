//! The calls that pypi has in common with the package formats: settings, search, deletion and purge.

use std::sync::Arc;

use axum::Router;
use axum::extract::State;
use axum::routing::{delete, get};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use gossamer_format::embedded::in_api;
use gossamer_sdk::beskar::{Answer, ApiError, Parameters};
use gossamer_sdk::lifecycle::{delete_parts, is_snapshot, parts};
use gossamer_sdk::{CoreStep, Precondition, RepositoryName};
use gossamer_settings::calls::{self, Checked, Committed, Shown, Step};
use gossamer_settings::{Setting, Settings, pypi};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::deleted::Afterwards;
use crate::error;
use crate::names::{Place, Repository};
use crate::state::Pypi;

/// Projects in one answer, and those whose pages are read at a time.
const LIMIT_MAX: usize = 1000;
const READS_MAX: usize = 8;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Named {
    repository: String,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Search {
    repository: String,
    words: Option<String>,
    offset: Option<usize>,
    limit: Option<usize>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Deletion {
    repository: String,
    package: String,
    version: Option<String>,
    #[serde(default)]
    forget: bool,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Purge {
    repository: String,
    package: Option<String>,
}

type Plugin = State<Arc<Pypi>>;

pub(crate) fn router(plugin: Arc<Pypi>) -> Router {
    let path = |call| format!("/artifacts/pypi/api/v1/repository/{call}");
    Router::new()
        .route("/artifacts/pypi/api/v1/repository", delete(delete_repository))
        .route(&path("settings"), get(settings).put(change).post(settle))
        .route(&path("packages"), get(search).delete(remove))
        .route(&path("fetched"), delete(purge))
        .with_state(plugin)
}

async fn settings(
    State(plugin): Plugin,
    Parameters(query, _): Parameters<calls::Query>,
) -> Result<Answer, ApiError> {
    answer(&plugin, plugin.upstreams.settings(&query.repository.parse()?).await?, query.defaults, Vec::new())
        .await
}

async fn change(
    State(plugin): Plugin,
    CoreStep(step): CoreStep,
    Parameters(change, _): Parameters<calls::Change>,
) -> Result<Answer, ApiError> {
    let upstreams = &plugin.upstreams;
    let repository: Repository = change.repository.parse()?;
    let settings = upstreams.checked(&repository, pypi::read(change.settings)?).await?;
    if change.allow.is_some() && !change.dry_run {
        return Err(ApiError::InvalidArgument(calls::ALLOW_NEEDS_DRY_RUN.to_owned()));
    }
    upstreams.check_address(&repository, &settings, change.allow.as_deref()).await?;
    if let Some(Step::Check | Step::Prepare) = step {
        if step == Some(Step::Prepare) {
            upstreams.proxy.record_before_change(repository.as_str(), &settings).await.map_err(in_api)?;
        }
        return Ok(Answer(json!(Checked {
            setting: Setting::Packages(Box::new(settings)),
            warnings: Vec::new()
        })));
    }
    let outdated = || ApiError::Aborted(calls::OUTDATED.to_owned());
    if change.dry_run {
        let revision = upstreams.settings(&repository).await?.revision;
        if change.revision.is_some_and(|expected| expected != calls::revision(revision)) {
            return Err(outdated());
        }
        return answer(&plugin, Settings { revision, ..settings }, change.defaults, Vec::new()).await;
    }
    let expected = match change.revision.as_deref() {
        None => Precondition::Anything,
        Some("") => Precondition::Nothing,
        Some(revision) => Precondition::Only(revision.parse().map_err(|_| outdated())?),
    };
    let stored = upstreams.store(&repository, settings, expected).await?.ok_or_else(outdated)?;
    answer(&plugin, stored, change.defaults, upstreams.proxy.warnings(repository.as_str()).await).await
}

async fn settle(
    State(plugin): Plugin,
    step: CoreStep,
    Parameters(committed, _): Parameters<Committed>,
) -> Result<Answer, ApiError> {
    step.require_settle()?;
    plugin.upstreams.proxy.settings_changed(&committed.repository);
    Ok(Answer(json!({ "warnings": plugin.upstreams.proxy.warnings(&committed.repository).await })))
}

async fn answer(
    plugin: &Pypi,
    settings: Settings,
    has_defaults: bool,
    warnings: Vec<String>,
) -> Result<Answer, ApiError> {
    let settings = plugin.upstreams.proxy.shown(settings).await.map_err(in_api)?;
    let defaults = has_defaults.then(|| pypi::shown(&pypi::defaults()));
    Ok(Answer(json!(Shown { warnings, ..Shown::new(pypi::shown(&settings), settings.revision, defaults) })))
}

async fn search(
    State(plugin): Plugin,
    Parameters(search, _): Parameters<Search>,
) -> Result<Answer, ApiError> {
    let repository: Repository = search.repository.parse()?;
    let words = search.words.unwrap_or_default().to_lowercase().replace(['_', '.'], "-");
    let mut names = plugin.upstreams.projects(&repository).await?;
    if names.is_empty() {
        existing_parts(&plugin, &repository).await?;
    }
    names.retain(|place| words.split_whitespace().all(|word| place.project.as_str().contains(word)));
    let (total, limit) = (names.len(), search.limit.unwrap_or(LIMIT_MAX).min(LIMIT_MAX));
    let window = stream::iter(names.into_iter().skip(search.offset.unwrap_or(0)).take(limit));
    let packages: Vec<_> =
        window.map(|place| describe(&plugin, place)).buffered(READS_MAX).try_collect().await?;
    Ok(Answer(json!({ "packages": packages, "total": total })))
}

async fn describe(plugin: &Pypi, place: Place) -> Result<Value, error::ApiError> {
    // `has` asks with the user's rights.
    let files = if plugin.index.has(&place).await? { plugin.index.files(&place).await? } else { Vec::new() };
    let mut versions: Vec<_> = files.iter().filter_map(|entry| entry.version()).collect();
    versions.dedup();
    let versions: Vec<_> = versions.iter().map(ToString::to_string).collect();
    Ok(json!({ "name": place.project.as_str(), "versions": versions, "description": "" }))
}

async fn remove(
    State(plugin): Plugin,
    Parameters(deletion, _): Parameters<Deletion>,
) -> Result<Answer, ApiError> {
    let Deletion { repository, package, version, forget } = deletion;
    let invalid = |text: &str| ApiError::InvalidArgument(format!("{text:?} is not a valid version"));
    let version = version.map(|text| text.parse().map_err(|_| invalid(&text))).transpose()?;
    let place = place(&repository.parse()?, &package)?;
    let afterwards = if forget { Afterwards::Free } else { Afterwards::Taken };
    let (deleted, versions) = plugin.remove_version(&place, version.as_ref(), afterwards).await?;
    Ok(Answer(json!({ "deleted": deleted, "package": place.project.as_str(), "versions": versions })))
}

async fn purge(State(plugin): Plugin, Parameters(purge, _): Parameters<Purge>) -> Result<Answer, ApiError> {
    let repository: Repository = purge.repository.parse()?;
    let parts = existing_parts(&plugin, &repository).await?;
    let named = purge.package.map(|name| place(&repository, &name)).transpose()?;
    let places = match &named {
        Some(place) => vec![place.clone()],
        None => parts.iter().filter_map(Place::of_upstream).collect(),
    };
    let has_minimum_age = plugin.upstreams.settings(&repository).await?.minimum_age_seconds > 0;
    let mut deleted = 0;
    for place in places {
        deleted += plugin.upstreams.stored.purge(&place, has_minimum_age).await?;
    }
    if let Some(place) = &named {
        plugin.upstreams.stored.forget(place).await?;
    }
    let project = named.as_ref().map_or("", |place| place.project.as_str());
    plugin.upstreams.proxy.purge_indexes(repository.as_str(), project).await.map_err(in_api)?;
    Ok(Answer(json!({ "deleted": deleted })))
}

async fn delete_repository(
    State(plugin): Plugin,
    Parameters(named, _): Parameters<Named>,
) -> Result<Answer, ApiError> {
    let repository: Repository = named.repository.parse()?;
    existing_parts(&plugin, &repository).await?;
    if is_snapshot(&plugin.context, &repository).await? {
        return Err(ApiError::Aborted(format!(
            "{repository} is a snapshot: use `gossamer repo delete-snapshot`"
        )));
    }
    plugin.upstreams.proxy.require_no_member(repository.as_str()).await.map_err(in_api)?;
    let deleting = async {
        // The part with the settings goes first, or the deleted projects would be looked up at the upstream.
        plugin.context.registry.delete_repository(repository.content()).await?;
        plugin.upstreams.proxy.settings_changed(repository.as_str());
        delete_parts(&plugin.context, &repository).await
    };
    plugin.index.holding_list(&repository, deleting).await?;
    Ok(Answer(json!({})))
}

/// An error if there are none, so that a misspelt repository does not pass for an empty one.
async fn existing_parts(plugin: &Pypi, repository: &Repository) -> Result<Vec<RepositoryName>, ApiError> {
    let parts = parts(&plugin.context, repository).await?;
    if parts.is_empty() { Err(ApiError::NotFound(repository.to_string())) } else { Ok(parts) }
}

fn place(repository: &Repository, name: &str) -> Result<Place, error::ApiError> {
    Ok(Place::new(repository.clone(), name.parse()?)?)
}

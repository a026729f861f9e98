//! The management API that every format has: settings, the search, and deletions.

use std::sync::Arc;

use axum::Router;
use axum::extract::State;
use axum::response::{IntoResponse, Response};
use axum::routing::{delete, get, post, put};
use gossamer_sdk::beskar::{Answer, ApiError, Parameters};
use gossamer_sdk::lifecycle::{delete_parts, is_snapshot, parts};
use gossamer_sdk::{CoreStep, Precondition};
use gossamer_settings::Setting;
use gossamer_settings::calls::{self, Checked, Committed, Shown, Step};
use serde::Deserialize;
use serde_json::json;
use tracing::info;

use super::proxy::FetchedImport;
use super::reinspect::Reinspection;
use super::settings::Settings;
use super::store::Repository;
use super::{Shared, answer};
use crate::{Description, Error};

const PACKAGES_MAX: usize = 1000;

type Host = State<Arc<Shared>>;

/// Either is answered in the shape of the SDK's errors.
pub(super) enum Failure {
    Host(Error),
    Sdk(ApiError),
}

#[derive(Deserialize)]
struct Named {
    repository: String,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Search {
    repository: String,
    words: String,
    offset: usize,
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
    #[serde(default)]
    exact: bool,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Purge {
    repository: String,
    package: Option<String>,
}

#[derive(Deserialize)]
struct OfPackage {
    repository: String,
    package: String,
    #[serde(default)]
    version: String,
}

pub(super) fn router(format: &str) -> Router<Arc<Shared>> {
    let path = |call| format!("/artifacts/{format}/api/v1/{call}");
    settings_router(format)
        .merge(upstream_router(format))
        .merge(package_router(format))
        .route(&path("doc/format"), get(describe))
        .route(&path("repository"), delete(delete_repository))
        .route(&path("repository/packages"), get(search).delete(delete_package))
        .route(&path("repository/reinspect"), post(reinspect))
}

/// The calls that change what the host stores about an upstream.
pub(super) fn settings_router(format: &str) -> Router<Arc<Shared>> {
    let path = |call| format!("/artifacts/{format}/api/v1/repository/{call}");
    Router::new()
        .route(&path("settings"), get(settings).put(set).post(settle))
        .route(&path("fetched"), delete(purge))
}

/// The calls that tell how an upstream is, and stand in for it.
pub(super) fn upstream_router(format: &str) -> Router<Arc<Shared>> {
    let path = |call| format!("/artifacts/{format}/api/v1/repository/{call}");
    Router::new()
        .route(&path("last-sync"), get(last_sync))
        .route(&path("try-upstream"), post(try_upstream))
        .route(&path("import-fetched"), put(import_fetched))
}

/// The calls for the page of a package, and that of cores for guards.
pub(super) fn package_router(format: &str) -> Router<Arc<Shared>> {
    let path = |call| format!("/artifacts/{format}/api/v1/repository/{call}");
    Router::new()
        .route(&path("versions"), get(versions))
        .route(&path("about"), get(about))
        .merge(super::advisories::router())
}

async fn versions(State(host): Host, Parameters(call, _): Parameters<OfPackage>) -> Result<Answer, Failure> {
    let versions =
        host.versions(&host.repository(&call.repository)?, &package(&host, &call.package)?).await?;
    Ok(Answer(json!({ "versions": versions })))
}

async fn about(State(host): Host, Parameters(call, _): Parameters<OfPackage>) -> Result<Answer, Failure> {
    let repository = host.repository(&call.repository)?;
    Ok(Answer(
        json!({ "about": host.about(&repository, &package(&host, &call.package)?, &call.version).await? }),
    ))
}

async fn describe(State(host): Host) -> Answer {
    let Description { label, commands, options, proxy, .. } = &host.description;
    Answer(json!({ "label": label, "commands": commands, "options": options, "proxy": proxy }))
}

async fn settings(
    State(host): Host,
    Parameters(call, _): Parameters<calls::Query>,
) -> Result<Answer, Failure> {
    show(&host, host.settings(&host.repository(&call.repository)?).await?, call.defaults, Vec::new()).await
}

async fn last_sync(State(host): Host, Parameters(call, _): Parameters<Named>) -> Result<Answer, Failure> {
    let repository = host.repository(&call.repository)?;
    let remote = host.remote(&repository, host.leased_settings(&repository).await?).await?;
    let status = match remote {
        Some(remote) => Some(remote.status().await?),
        None => None,
    };
    Ok(Answer(json!({ "sync_status": status })))
}

async fn try_upstream(State(host): Host, Parameters(call, _): Parameters<Named>) -> Result<Answer, Failure> {
    let repository = host.repository(&call.repository)?;
    let remote = host.remote(&repository, host.leased_settings(&repository).await?).await?;
    let remote = remote.ok_or_else(|| Error::not_found(format!("an upstream of {repository}")))?;
    let (url, trial) = remote.try_once().await?;
    let mut answer = serde_json::Map::from_iter([
        ("url".to_owned(), json!(url)),
        ("failure".to_owned(), json!(trial.failure)),
    ]);
    let status = trial.status.filter(|_| trial.failure.is_some());
    answer.extend(status.map(|status| ("status".to_owned(), json!(status))));
    answer.extend(remote.withheld_login().await.map(|withheld| ("withheld".to_owned(), json!(withheld))));
    Ok(Answer(answer.into()))
}

async fn import_fetched(
    State(host): Host,
    Parameters(call, _): Parameters<FetchedImport>,
) -> Result<Answer, Failure> {
    let repository = host.repository(&call.repository)?;
    let remote = host.remote(&repository, host.leased_settings(&repository).await?).await?;
    let remote = remote.ok_or_else(|| Error::conflict(format!("{repository} has no upstream")))?;
    Ok(Answer(json!(Box::pin(remote.import(&call)).await?)))
}

async fn show(
    host: &Shared,
    settings: Settings,
    has_defaults: bool,
    warnings: Vec<String>,
) -> Result<Answer, Failure> {
    let revision = settings.revision;
    let shown = Shown::new(host.shown(settings).await?, revision, has_defaults.then(Settings::default));
    Ok(Answer(json!(Shown { warnings, ..shown })))
}

async fn set(
    State(host): Host,
    CoreStep(step): CoreStep,
    Parameters(call, _): Parameters<calls::Change<Settings>>,
) -> Result<Answer, Failure> {
    let repository = host.repository(&call.repository)?;
    let settings = host.checked(call.settings).map_err(Error::invalid)?;
    let settings = host.with_members(&repository, settings).await?;
    if call.allow.is_some() && !call.dry_run {
        return Err(Error::invalid(calls::ALLOW_NEEDS_DRY_RUN).into());
    }
    // Going offline must work whatever has become of the address.
    if let Some(url) = settings.upstream.as_ref().filter(|_| !settings.is_offline()) {
        host.proxy.check_address(repository.as_str(), url, call.allow.as_deref()).await?;
    }
    let options = host.options(&settings);
    host.call_in(&repository, move |format| format.check_options(&options)).await?;
    if let Some(Step::Check | Step::Prepare) = step {
        if step == Some(Step::Prepare) {
            Box::pin(host.record_before_change(&repository, &settings)).await?;
        }
        return Ok(Answer(json!(Checked {
            setting: Setting::Packages(Box::new(settings)),
            warnings: Vec::new()
        })));
    }
    let expected = match call.revision.as_deref() {
        Some("") => Precondition::Nothing,
        Some(revision) => Precondition::Only(revision.parse().map_err(Error::invalid)?),
        None => Precondition::Anything,
    };
    if call.dry_run {
        let stored = host.settings(&repository).await?;
        if call.revision.is_some_and(|expected| expected != calls::revision(stored.revision)) {
            return Err(Error::conflict(calls::OUTDATED).into());
        }
        return show(&host, Settings { revision: stored.revision, ..settings }, call.defaults, Vec::new())
            .await;
    }
    Box::pin(host.record_before_change(&repository, &settings)).await?;
    host.store_settings(&host.context.registry, &repository, &settings, expected).await?;
    host.settings_changed(&repository);
    info!(%repository, upstream = settings.upstream, "The settings of a repository were changed");
    let stored = host.settings(&repository).await?;
    show(&host, stored, call.defaults, host.warnings_of_members(&repository).await).await
}

async fn settle(
    State(host): Host,
    step: CoreStep,
    Parameters(call, _): Parameters<Committed>,
) -> Result<Answer, Failure> {
    step.require_settle().map_err(Failure::Sdk)?;
    let repository = host.repository(&call.repository)?;
    host.settings_changed(&repository);
    Ok(Answer(json!({ "warnings": host.warnings_of_members(&repository).await })))
}

async fn search(State(host): Host, Parameters(call, _): Parameters<Search>) -> Result<Answer, Failure> {
    let repository = host.repository(&call.repository)?;
    let catalog = host.searched(&repository).await?;
    if catalog.packages.is_empty() {
        require_existence(&host, &repository).await?;
    }
    let found = catalog.search(&call.words);
    let page: Vec<_> =
        found.iter().skip(call.offset).take(call.limit.unwrap_or(usize::MAX).min(PACKAGES_MAX)).collect();
    Ok(Answer(json!({ "packages": page, "total": found.len() })))
}

async fn delete_package(
    State(host): Host,
    Parameters(call, _): Parameters<Deletion>,
) -> Result<Answer, Failure> {
    let (repository, package) = (host.repository(&call.repository)?, package(&host, &call.package)?);
    let version = call.version.map(|version| host.in_case(&version));
    let selector = (version.as_deref(), call.exact);
    let (deleted, versions) = host.delete(&repository, &package, selector, call.forget).await?;
    Ok(Answer(json!({ "deleted": deleted, "package": package, "versions": versions })))
}

async fn reinspect(
    State(host): Host,
    Parameters(call, _): Parameters<Reinspection>,
) -> Result<Answer, Failure> {
    let repository = host.repository(&call.repository)?;
    let package = call.package.as_ref().map(|name| package(&host, name)).transpose()?;
    require_existence(&host, &repository).await?;
    Ok(Answer(json!(host.reinspect(&repository, &package.unwrap_or_default(), call).await?)))
}

async fn purge(State(host): Host, Parameters(call, _): Parameters<Purge>) -> Result<Answer, Failure> {
    let repository = host.repository(&call.repository)?;
    let package = call.package.map(|name| package(&host, &name)).transpose()?;
    require_existence(&host, &repository).await?;
    Ok(Answer(json!({ "deleted": host.purge(&repository, &package.unwrap_or_default()).await? })))
}

async fn delete_repository(
    State(host): Host,
    Parameters(call, _): Parameters<Named>,
) -> Result<Answer, Failure> {
    let repository = host.repository(&call.repository)?;
    require_existence(&host, &repository).await?;
    if is_snapshot(&host.context, &repository).await.map_err(Error::from)? {
        return Err(Error::conflict(format!(
            "{repository} is a snapshot: use `gossamer repo delete-snapshot`"
        ))
        .into());
    }
    host.require_no_member(&repository).await?;
    if !parts(&host.context, &repository).await.map_err(Failure::Sdk)?.contains(repository.content()) {
        // The settings may be the last part, with which the guard and the login end. So a refusal must come before.
        host.context.registry.delete_repository(repository.content()).await.map_err(Error::from)?;
    }
    let settings = host.settings(&repository).await.ok().filter(|settings| settings.revision.is_some());
    // First, or the upstream would be asked for the names that were local.
    host.delete_settings(&repository).await?;
    if let Err(error) = host.context.registry.delete_repository(repository.content()).await {
        if let Some(mut settings) = settings {
            // Only after a refusal is it certain that the local names are still there.
            if !error.status().is_client_error() {
                settings.upstream = None;
                settings.includes.clear();
            }
            host.store_settings(&host.as_plugin, &repository, &settings, Precondition::Nothing).await?;
        }
        return Err(Error::from(error).into());
    }
    delete_parts(&host.context, &repository).await.map_err(Failure::Sdk)?;
    host.settings_changed(&repository);
    Ok(Answer(json!({})))
}

/// An empty name would mean all packages.
fn package(host: &Shared, name: &str) -> Result<String, Error> {
    if name.is_empty() { Err(Error::invalid("package is empty")) } else { Ok(host.spelled(name)) }
}

async fn require_existence(host: &Shared, repository: &Repository) -> Result<(), Failure> {
    let parts = parts(&host.context, repository).await.map_err(Failure::Sdk)?;
    if parts.is_empty() { Err(Error::not_found(repository).into()) } else { Ok(()) }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        Self::Host(error)
    }
}

impl IntoResponse for Failure {
    fn into_response(self) -> Response {
        let error = match self {
            Self::Host(error) => error,
            Self::Sdk(error) => return error.into_response(),
        };
        let code = match error.status() {
            403 => "PermissionDenied",
            404 => "NotFound",
            409 => "Aborted",
            400..500 => "InvalidArgument",
            502..=504 => "Unavailable",
            507 => "ResourceExhausted",
            _ => "Internal",
        };
        answer::refusal(&error, Some(&json!({ "error": { "code": code, "message": "{reason}" } })))
    }
}

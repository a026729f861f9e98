//! `/api/v1/clean-up`: tries a rule on images, or applies the stored one ahead of the next collection.

use std::sync::Arc;

use axum::extract::State;
use axum::{Extension, Json};
use gossamer_oci::RepositoryName;
use gossamer_registry::clean_up::Cleaned;
use gossamer_server_access::access::{Access, Action, Missing, Principal};
use gossamer_server_api::{Fields, api};
use gossamer_server_resources::resources::Resources;

use super::Admin;
use super::gc::failed;
use super::input::{BodyOf, bad, body};
use super::resources::problem;
use crate::http::problem::Problem;

pub(super) async fn run(
    State(admin): State<Arc<Admin>>,
    Extension(by): Extension<Principal>,
    Extension(resources): Extension<Arc<Resources>>,
    wanted: BodyOf<api::CleanUp>,
) -> Result<Json<api::CleanedUp>, Problem> {
    let api::CleanUp { repository, preview, .. } = body(wanted)?;
    let name: RepositoryName = repository.parse().map_err(bad)?;
    if name.plugin().is_some() {
        return Err(bad("this call is for images; a format has the call `retention`"));
    }
    let registry = &admin.gateway.registry;
    let mut rules = registry.keep_rules().await.map_err(|error| failed(&error))?;
    let is_in_cache = rules.cache_of(&repository).is_some();
    let is_cache = rules.cache_of(&repository) == Some(repository.as_str());
    require_rights(&admin.gateway.access, &by, &name, is_cache)
        .await
        .map_err(|missing| Problem::missing(&missing))?;

    let is_dry_run = preview.is_some();
    rules.by_name.extend(preview.map(|rule| (repository.clone(), rule)));
    let keep = rules.by_name.get(&repository).cloned().unwrap_or_default();
    keep.check(is_cache).map_err(bad)?;
    let mut cleaned =
        resources.try_keep(&by, &name, rules.clone()).await.map_err(|error| problem(&by, error))?;
    if !is_dry_run {
        cleaned = registry.clean_up(&name, rules, false).await.map_err(|error| failed(&error))?;
    }
    let Cleaned { repositories, deleted, waiting, unlisted, is_left_to_file } = cleaned;
    let warning = if is_left_to_file {
        Some(format!("A retention rule of the core's configuration deletes images of {name}."))
    } else if keep.keeps_all() && is_in_cache {
        Some("The cache still evicts images by its own settings.".to_owned())
    } else if repositories == 0 && !is_cache && !keep.keeps_all() {
        Some(format!(
            "{name} has no images yet, and the rule is not for repositories below it. Check the name."
        ))
    } else {
        (unlisted > 0).then(|| format!("{unlisted} more tags are not listed."))
    };
    Ok(Json(Fields::<api::CleanedUp> { keep, deleted, waiting, warning }.build()))
}

/// Those of setting the rule, and `pull` because the answer names tags.
async fn require_rights(
    access: &Access,
    by: &Principal,
    name: &RepositoryName,
    is_cache: bool,
) -> Result<(), Box<Missing>> {
    if access.may_everywhere(by, Action::Administer).await {
        return Ok(());
    }
    if is_cache {
        return Err(Box::new(Missing::new(by, Action::Administer, None)));
    }
    access.require_on_whole(by, &[Action::Pull, Action::Delete], name).await?;
    access.require_configure(by, Action::Update, name).await
}

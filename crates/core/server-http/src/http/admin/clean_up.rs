//! `/api/v1/clean-up`: tries the rule of images, a pattern or a team, or applies the stored one ahead of the next collection.

use std::sync::Arc;

use axum::extract::State;
use axum::{Extension, Json};
use gossamer_guards::{Reach, Scope};
use gossamer_oci::RepositoryName;
use gossamer_registry::clean_up::{Cleaned, Contents, KeepRules, is_wide};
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
    let api::CleanUp { repository: name, preview, .. } = body(wanted)?;
    let registry = &admin.gateway.registry;
    let mut rules = registry.keep_rules().await.map_err(|error| failed(&error))?;
    let is_cache = rules.cache_of(&name) == Some(name.as_str());
    if is_wide(&name) {
        resources.require_wide_keeper(&by, &name).await.map_err(|error| problem(&by, error))?;
    } else {
        let name: RepositoryName = name.parse().map_err(bad)?;
        if name.plugin().is_some() {
            return Err(bad("this call is for images; a format has the call `retention`"));
        }
        require_rights(&admin.gateway.access, &by, &name, is_cache)
            .await
            .map_err(|missing| Problem::missing(&missing))?;
    }
    let is_dry_run = preview.is_some();
    if let Some(rule) = preview {
        rules.set(&name, rule);
    }
    let keep = rules.named(&name).cloned().unwrap_or_default();
    keep.check(is_cache).map_err(bad)?;
    let mut cleaned =
        resources.try_keep(&by, &name, rules.clone()).await.map_err(|error| problem(&by, error))?;
    if !is_dry_run {
        cleaned = registry.clean_up(&name, rules.clone(), false).await.map_err(|error| failed(&error))?;
    }
    let warnings = warnings(&name, &rules, &cleaned);
    let is_snapshot = resources.is_snapshot(&name).await.map_err(|error| problem(&by, error))?;
    let inherits = !is_wide(&name) && rules.named(&name).is_none() && !is_snapshot;
    let inherited = if inherits { rules.inherited(&name) } else { None };
    let Cleaned { deleted, waiting, untagged, untagged_bytes, of_formats, .. } = cleaned;
    let answer = Fields::<api::CleanedUp> {
        keep,
        deleted,
        waiting,
        warning: (!warnings.is_empty()).then(|| warnings.join(" ")),
        untagged,
        untagged_bytes,
        of_formats: of_formats.into_iter().collect(),
        inherited_from: inherited.map(|(from, _)| from.to_owned()),
        inherited: inherited.map(|(_, rule)| rule.clone()),
    };
    Ok(Json(answer.build()))
}

fn warnings(name: &str, rules: &KeepRules, cleaned: &Cleaned) -> Vec<String> {
    let keep = rules.named(name).cloned().unwrap_or_default();
    let is_in_cache = rules.cache_of(name).is_some() && !is_wide(name);
    let reach = Scope::of(name).reach();
    let packages = reach != Reach::Images;
    let contents = Contents {
        images: reach.includes(None),
        packages,
        own: !is_in_cache,
        fetched: is_in_cache || packages,
    };
    let mut warnings = keep.warnings(contents);
    if is_in_cache && keep.untagged_for.is_some() {
        warnings.push(
            "--untagged-for does nothing here, because a cache evicts such images by itself.".to_owned(),
        );
    }
    let is_empty = cleaned.repositories == 0 && cleaned.of_formats.is_empty() && !keep.keeps_all();
    if keep.keeps_all() && is_in_cache {
        warnings.push("The cache still evicts images by its own settings.".to_owned());
    } else if is_empty && is_wide(name) {
        warnings.push("No repository gets this rule yet. Caches of images never do.".to_owned());
    } else if is_empty && rules.cache_of(name) != Some(name) {
        warnings.push(format!(
            "{name} has no images yet, and the rule is not for repositories below it. Check the name."
        ));
    }
    warnings
        .extend((cleaned.unlisted > 0).then(|| format!("{} more tags are not listed.", cleaned.unlisted)));
    warnings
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

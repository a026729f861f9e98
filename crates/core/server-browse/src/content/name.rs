//! Says what a name means: its kind, what that kind can do, and its canonical spelling.

use gossamer_oci::RepositoryName;
use gossamer_policy::Shows;
use gossamer_registry::{Error, Page};
use gossamer_server_access::access::{Action, Principal};
use gossamer_server_api::{api, texts};
use gossamer_server_gateway::gateway::Gateway;
use gossamer_server_gateway::responses::problem::Problem;
use gossamer_server_resources::resources::Resources;
use gossamer_settings::MirrorKind;
use gossamer_settings::images::ImageSettings;

use super::{failed, sees_users};

const OF_IMAGES: [&str; 10] = [
    "list",
    "delete",
    "promote",
    "snapshot",
    "keep",
    "upstream",
    "include",
    "minimum_age",
    "offline",
    "guard",
];

/// What is below `artifacts/` without a plugin has no settings, because a plugin of that name may come to own it.
const WITHOUT_PLUGIN: [&str; 1] = ["list"];

pub async fn resolve(
    gateway: &Gateway,
    resources: &Resources,
    principal: &Principal,
    given: &RepositoryName,
) -> Result<api::ResolvedName, Problem> {
    let below = given.as_str().strip_prefix("artifacts/");
    let short = below.unwrap_or(given.as_str());
    let first = short.split_once('/').map(|(first, _)| first);
    let mut resolved = api::ResolvedName::default();
    let Some(plugin) = first.filter(|first| resources.formats().contains(*first)) else {
        resolved.repository = given.to_string();
        resolved.verbs = Some(if below.is_some() { texts(WITHOUT_PLUGIN) } else { texts(OF_IMAGES) });
        resolved.view = "tags".to_owned();
        resolved.settings_without_upstream = texts(ImageSettings::KEYS);
        return Ok(resolved);
    };
    resolved.repository = format!("artifacts/{short}");
    resolved.plugin = Some(plugin.to_owned());
    resolved.mirrors = MirrorKind::of(&resolved.repository).is_some();
    resolved.view = "files".to_owned();
    if let Some(declared) = gateway.presentation(plugin) {
        resolved.verbs.clone_from(&declared.verbs);
        if declared.shows == Shows::Packages {
            resolved.view = "packages".to_owned();
        }
        if declared.actions.delete_version.is_none() {
            resolved.delete_file.clone_from(&declared.actions.delete_file);
        }
    }
    if below.is_none() {
        resolved.is_also_image = has_images(gateway, principal, given).await?;
        resolved.has_image_settings = sees_users(gateway, principal).await && resources.has_settings(short);
    }
    Ok(resolved)
}

async fn has_images(
    gateway: &Gateway,
    principal: &Principal,
    name: &RepositoryName,
) -> Result<bool, Problem> {
    match gateway.registry.tags(name, &Page { after: None, limit: Some(1) }).await {
        Ok(_) => Ok(gateway.access.may(principal, Action::Pull, name).await),
        Err(Error::NameUnknown(_)) => Ok(false),
        Err(error) => Err(failed(&error)),
    }
}

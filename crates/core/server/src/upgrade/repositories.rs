//! Finds what each repository has got from outside the catalog: logins, and the protection of a retention rule.

use std::collections::BTreeMap;

use gossamer_egress::{OwnUpstream, ProcessLogins};
use gossamer_oci::RepositoryName;
use gossamer_registry::Registry;
use gossamer_server_resources::resources::{Carried, CarriedLogin, InForce};
use regex::Regex;
use serde_json::Value;
use url::Url;

use super::{CORE, Environments, OTHERS, UpgradeError};
use crate::api;
use crate::settings::removed::Removed;

pub(super) fn read_logins(
    environments: &Environments,
) -> Result<BTreeMap<&str, ProcessLogins>, UpgradeError> {
    let mut logins = BTreeMap::new();
    for (process, environment) in environments {
        logins.insert(
            process.as_str(),
            ProcessLogins::read(environment.netrc.as_deref(), environment.certificates.as_deref())?,
        );
    }
    Ok(logins)
}

/// Returns what the operator has to know.
pub(super) async fn add_to(
    carried: &mut Carried,
    registry: &Registry,
    removed: &Removed,
    environments: &Environments,
) -> Result<Vec<String>, UpgradeError> {
    let names = all_names(registry).await?;
    for rule in removed.retention_rules() {
        let is_meant = may_mean(&rule.repositories);
        carried
            .protected
            .extend(names.iter().filter(|name| name.plugin().is_none() && is_meant(name.as_str())).cloned());
    }
    let stored = InForce::read(registry).await?;
    let mut upstreams = upstreams_of_formats(registry, &stored).await?;
    for cache in stored.caches().iter().chain(&carried.caches) {
        let url = cache.upstream.iter().filter_map(|upstream| upstream.url.parse().ok());
        upstreams.insert(cache.name.clone(), url.collect());
    }
    let logins = read_logins(environments)?;
    let mut notes = Vec::new();
    for (repository, urls) in upstreams {
        let short = repository.strip_prefix("artifacts/");
        let process = short.and_then(|short| short.split('/').next()).unwrap_or(CORE);
        let process = if environments.contains_key(process) { process } else { OTHERS };
        if let Some(logins) = logins.get(process) {
            for server in logins.take_for(&repository, stored.is_of_team(&repository), &urls) {
                let is_upstream = urls.first().is_some_and(|first| first.as_str() == server.url);
                carried.logins.push(CarriedLogin {
                    repository: repository.clone(),
                    server: settings_of(server),
                    is_upstream,
                });
            }
        }
        if let Some(short) = short
            && environments.get(process).is_some_and(|environment| environment.allows_hiding)
        {
            notes.push(format!(
                "{short} now refuses an upload that would hide its upstream's versions. To allow that as before, run \
                 `gossamer repo set {short} --hiding-uploads warn` once the registry has started"
            ));
        }
    }
    if !carried.logins.is_empty() {
        notes.push(
            "a login now goes only to the scheme, host and port that it is stored for. If an upstream redirects to another \
             that needs it too, add it with `gossamer repo set --login-for`"
                .to_owned(),
        );
    }
    notes.extend(ProcessLogins::unused(logins.values()).into_iter().map(|login| {
        format!("no repository has got {login}. If one needs it, give it with `gossamer repo set`, for a redirect with --login-for")
    }));
    Ok(notes)
}

/// A pattern that is no regular expression, or may have been meant as a glob, could mean any repository.
fn may_mean(pattern: &str) -> impl Fn(&str) -> bool + use<> {
    let is_doubtful = pattern.replace(".*", "").contains(['*', '?']);
    let regex = Regex::new(&format!("^(?:{pattern})$")).ok();
    move |name| is_doubtful || regex.as_ref().is_none_or(|regex| regex.is_match(name))
}

async fn all_names(registry: &Registry) -> Result<Vec<RepositoryName>, UpgradeError> {
    let mut names: Vec<RepositoryName> = Vec::new();
    loop {
        let after = names.last().map(ToString::to_string).unwrap_or_default();
        let rows = registry.repository_rows(String::new(), after).await?;
        if rows.is_empty() {
            return Ok(names);
        }
        names.extend(rows.into_iter().map(|row| row.name));
    }
}

/// The URLs that each repository fetches from, its upstream first.
async fn upstreams_of_formats(
    registry: &Registry,
    stored: &InForce,
) -> Result<BTreeMap<String, Vec<Url>>, UpgradeError> {
    let mut upstreams = BTreeMap::new();
    for (place, digest) in registry.tagged_places().await? {
        // The core moves documents into records only after this.
        let setting = match stored.sections(place.repository.as_str()).get(place.form) {
            Some(section) => section.setting.clone(),
            None => {
                let document = registry.manifest(&place.part, &digest.into()).await?;
                registry.read_document(&place, &document.manifest, &document.content).await?
            }
        };
        let urls = urls_in(&place.form.shown(&setting).unwrap_or_default().into());
        if !urls.is_empty() {
            upstreams.insert(place.repository.to_string(), urls);
        }
    }
    Ok(upstreams)
}

/// The options have lists, with commas or in JSON.
fn urls_in(settings: &Value) -> Vec<Url> {
    let texts = ["/upstream", "/options/http_url", "/options/more_upstreams"];
    let texts = texts.into_iter().filter_map(|key| settings.pointer(key)?.as_str());
    let words = texts.flat_map(|text| text.split([',', '"']));
    let mut urls: Vec<Url> =
        words.filter_map(|word| word.trim_start_matches("sparse+").parse().ok()).collect();
    // A URL without a host takes no user name, and a login has its own.
    urls.retain_mut(|url| url.set_username("").is_ok());
    urls
}

fn settings_of(server: OwnUpstream) -> api::UpstreamSettings {
    let mut settings = api::UpstreamSettings::default();
    settings.url = server.url;
    settings.username = server.username;
    settings.secret = server.secret.map(api::Secret);
    settings.client_certificate = server.client_certificate;
    settings.client_key = server.client_key.map(api::Secret);
    settings
}

//! What `gossamer repo set` changes of the settings of images: those of a cache, of a group, hosts and immutable tags.

use anyhow::ensure;
use gossamer_settings::images::{Host, ImageSettings};
use reqwest::Url;
use serde_json::{Value, json};

use super::members;
use super::settings::{changed_list, changed_options};
use crate::cli::RepoSet;
use crate::command::resource::Fields;
use crate::duration;

pub(super) fn changed(resource: &Fields, change: &RepoSet) -> anyhow::Result<Fields> {
    let stored = resource.get("settings").unwrap_or(&Value::Null);
    let mut settings = stored.as_object().cloned().unwrap_or_default();
    if change.no_upstream {
        settings.retain(|key, _| ImageSettings::KEYS.contains(&key.as_str()));
    }
    if let Some(given) = &change.refresh {
        settings.insert("tag_seconds".to_owned(), seconds(given)?.into());
    }
    if let Some(given) = &change.minimum_age {
        settings.insert("minimum_age_seconds".to_owned(), seconds(given)?.into());
    }
    if change.offline || change.online {
        settings.insert("offline".to_owned(), change.offline.into());
    }
    members::change(&mut settings, change)?;
    let hosts: Vec<_> = hosts(change)?.iter().map(Host::to_string).collect();
    let lists = [
        ("reserved", &change.reserve),
        ("age_exceptions", &change.age_exception),
        ("immutable", &change.immutable),
        ("hosts", &hosts),
    ];
    for (key, names) in lists.into_iter().filter(|(_, names)| !names.is_empty()) {
        settings.insert(key.to_owned(), changed_list(stored, key, names, change.remove)?.into());
    }
    // The resource shows only what is set, so the defaults are left out.
    let defaults =
        [("minimum_age_seconds", json!(0)), ("offline", json!(false)), ("age_exceptions", json!([]))];
    settings.retain(|key, value| !defaults.contains(&(key.as_str(), value.clone())));
    let typed = |text: &str| serde_json::from_str(text).unwrap_or_else(|_| text.into());
    changed_options(settings, change, typed)
}

fn seconds(given: &str) -> anyhow::Result<u64> {
    Ok(if given == "0" { 0 } else { duration::seconds(given)? })
}

fn hosts(change: &RepoSet) -> anyhow::Result<Vec<Host>> {
    change.host.iter().map(|text| text.parse().map_err(anyhow::Error::msg)).collect()
}

/// Imports and restores go through `/v2` at the registry's own address, and need the full names there.
pub(super) fn refuse_own_address(own: &Url, change: &RepoSet) -> anyhow::Result<()> {
    for host in hosts(change)?.iter().filter(|_| !change.remove) {
        ensure!(
            !is_own_address(own, host),
            "{host} is where you reach the registry, and all other images would lose their names there: give the \
             images a host name or a port of their own"
        );
    }
    Ok(())
}

pub(in crate::command) fn is_own_address(own: &Url, host: &Host) -> bool {
    let used = Host { name: own.host_str().map(str::to_owned), port: own.port() };
    used.matching(None).any(|matching| matching == *host)
}

/// What is left to do for a new host.
pub(super) fn advise_on_hosts(name: &str, change: &RepoSet) {
    for host in hosts(change).unwrap_or_default().iter().filter(|_| !change.remove) {
        let port = host
            .port
            .map(|port| format!(" The port {port} needs `also_listen` in core.toml, or a reverse proxy."));
        eprintln!("At {host}, IMAGE now means {name}/IMAGE.{}", port.unwrap_or_default());
    }
}

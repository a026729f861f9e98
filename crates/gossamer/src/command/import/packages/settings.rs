//! Turns the source's proxies and groups into settings here. What a repository has already stays.

use anyhow::{Context as _, ensure};
use gossamer_server::api::calls;
use reqwest::{Method, StatusCode};
use serde_json::{Value, json};

use super::outcome::Tally;
use super::plan::{Format, Repository, Role};
use crate::api::Api;
use crate::command::managed::Managed;
use crate::command::repo::images::is_own_address;
use crate::command::repo::keep;
use crate::command::repo::writing::{self, Intent};
use crate::command::resource::{Fields, Resource};
use crate::exit::Failure;

const NAMESPACE: &str = "default_namespace";

/// Refuses a target in which imported files would not stay.
pub(super) async fn check_target(api: &Api, repository: &Repository) -> anyhow::Result<()> {
    if repository.format == Some(Format::Images) {
        return Ok(());
    }
    let target = Managed::new(api, repository.plugin(), &repository.name);
    let retention =
        target.read("/retention").await.with_context(|| format!("cannot ask the plugin about {target}"))?;
    ensure!(
        keep::in_force(&retention)?.keeps_all_versions(),
        "the clean-up of {target} could delete what is imported: run `gossamer repo keep {target} --protect '*'` first"
    );
    if repository.format != Some(Format::Yum) {
        let passes_on = target.settings().await?.pointer("/settings/upload_to").is_some();
        ensure!(!passes_on, "{target} passes its uploads to a member: import into that");
    }
    Ok(())
}

/// Refuses an upstream that the format would refuse, such as one in a private network. Changes nothing.
pub(super) async fn check_upstream(api: &Api, repository: &Repository) -> anyhow::Result<()> {
    let Role::Proxy { upstream } = &repository.role else { return Ok(()) };
    let target = Managed::new(api, repository.plugin(), &repository.name);
    if repository.format == Some(Format::Images)
        || target.settings().await?.pointer("/settings/upstream").is_some_and(Value::is_string)
    {
        return Ok(());
    }
    let trial = json!({ "settings": { "upstream": upstream }, "dry_run": true });
    target.call(Method::PUT, "/settings", trial).await.map(drop)
}

/// The settings that a repository has here, with the URL of its `upstream`.
pub(super) async fn stored(api: &Api, repository: &Repository) -> anyhow::Result<Value> {
    if repository.format != Some(Format::Images) {
        let mut answer = Managed::new(api, repository.plugin(), &repository.name).settings().await?;
        return Ok(answer.get_mut("settings").map(Value::take).unwrap_or_default());
    }
    let resource =
        match Resource::new(api, calls::REPOSITORY_SETTINGS, &repository.name).read::<Value>().await {
            Err(error) if Failure::status_of(&error) == Some(StatusCode::NOT_FOUND) => Value::Null,
            answer => answer?.json,
        };
    let mut settings = resource.get("settings").and_then(Value::as_object).cloned().unwrap_or_default();
    settings.extend(resource.pointer("/upstream/url").map(|url| ("upstream".to_owned(), url.clone())));
    Ok(settings.into())
}

pub(super) async fn bring(
    api: &Api,
    repository: &Repository,
    plan: &[Repository],
    tally: &mut Tally,
) -> anyhow::Result<()> {
    let wanted = match &repository.role {
        Role::Hosted => Vec::new(),
        Role::Proxy { upstream } => of_proxy(repository, upstream)?,
        Role::Group { members, upload_to } => of_group(members, upload_to.as_ref(), plan, tally)?,
    };
    if let Some((key, value)) = wanted.first() {
        let target = repository.target();
        match stored(api, repository).await?.get(key).filter(|own| !own.is_null()) {
            // An upstream in a private network is set by hand first.
            Some(own) if is_same(own, value) => {
                let namespace: Vec<_> = wanted.iter().filter(|(key, _)| *key == NAMESPACE).cloned().collect();
                if !namespace.is_empty() {
                    add(api, &repository.name, &namespace, tally).await?;
                }
            }
            Some(_) => {
                tally.warnings.push(format!("{target} keeps its own setting {key}; the source has {value}"))
            }
            None => add(api, &long_name(api, repository), &wanted, tally).await?,
        }
    }
    bring_hosts(api, repository, tally).await
}

/// Otherwise a cache of images would serve what only the source still had for no more than a minute.
pub(super) async fn keep_deleted_tags(
    api: &Api,
    proxy: &Repository,
    tally: &mut Tally,
) -> anyhow::Result<()> {
    if proxy.format != Some(Format::Images) {
        return Ok(());
    }
    add(api, &proxy.name, &[("keep_deleted_tags", json!(true))], tally).await
}

/// As the API of a core has it.
pub(super) fn long_name(api: &Api, repository: &Repository) -> String {
    match repository.format {
        Some(Format::Images) => repository.name.clone(),
        _ => Managed::new(api, repository.plugin(), &repository.name).name,
    }
}

/// A URL is the same with and without a last slash.
fn is_same(own: &Value, wanted: &Value) -> bool {
    let [own_text, wanted_text] = [own, wanted].map(|it| it.as_str().map(|text| text.trim_end_matches('/')));
    own == wanted || (own_text.is_some() && own_text == wanted_text)
}

async fn bring_hosts(api: &Api, repository: &Repository, tally: &mut Tally) -> anyhow::Result<()> {
    if repository.hosts.is_empty() {
        return Ok(());
    }
    let own = api.address().parse()?;
    let (taken, free): (Vec<_>, Vec<_>) =
        repository.hosts.iter().partition(|host| is_own_address(&own, host));
    for host in taken {
        let name = &repository.name;
        tally.warnings.push(format!(
            "the connector {host} of {name} is where you reach the registry, so it is left out: use `gossamer repo set {name} --host`"
        ));
    }
    if free.is_empty() {
        return Ok(());
    }
    let hosts = free.iter().map(ToString::to_string).collect();
    add(api, &repository.name, &[("hosts", hosts)], tally).await
}

fn of_proxy(repository: &Repository, upstream: &str) -> anyhow::Result<Vec<(&'static str, Value)>> {
    let is_of_images = repository.format == Some(Format::Images);
    let url = gossamer_format::rules::upstream_url(upstream).map_err(anyhow::Error::msg)?;
    let mut settings = vec![("upstream", json!(if is_of_images { upstream } else { url.as_str() }))];
    settings.extend(repository.is_offline.then_some(("offline", json!(true))));
    settings.extend((is_of_images && repository.is_of_docker_hub).then(|| (NAMESPACE, json!("library"))));
    Ok(settings)
}

async fn add(api: &Api, name: &str, wanted: &[(&str, Value)], tally: &mut Tally) -> anyhow::Result<()> {
    let edit = |resource: &mut Fields| {
        for (key, value) in wanted {
            if *key == "upstream" {
                resource.entry(*key).or_insert(json!({ "url": value }));
            } else if let Value::Object(settings) = resource.entry("settings").or_insert(json!({})) {
                let stored = settings.entry(*key).or_insert(value.clone());
                if let ("hosts", Value::Array(own), Value::Array(wanted)) = (*key, stored, value) {
                    let missing: Vec<_> = wanted.iter().filter(|host| !own.contains(host)).cloned().collect();
                    own.extend(missing);
                }
            }
        }
        Ok(())
    };
    tally.warnings.extend(writing::change(api, name, Intent::Settings, &edit).await?.warnings);
    Ok(())
}

fn of_group(
    members: &[String],
    upload_to: Option<&String>,
    plan: &[Repository],
    tally: &Tally,
) -> anyhow::Result<Vec<(&'static str, Value)>> {
    let find = |name: &String| {
        // Without a member's packages, an upstream would be asked for their names.
        let member =
            plan.iter().find(|it| it.source_name == *name && it.format.is_some() && !tally.has_failed(it));
        member.with_context(|| format!("it waits until all of its member {name} is here"))
    };
    let members = members.iter().map(find).collect::<Result<Vec<_>, _>>()?;
    let mut settings = vec![("includes", members.iter().map(|member| member.target()).collect())];
    // The source has merged them, and releases and snapshots of one artifact are usually in two members.
    // An image has all its tags from one member.
    let publishers: Vec<_> =
        members.iter().filter(|member| !member.is_proxy() && member.format != Some(Format::Images)).collect();
    if publishers.len() > 1 {
        settings
            .push(("assigned", publishers.iter().map(|member| format!("{}=*", member.target())).collect()));
    }
    settings.extend(upload_to.map(find).transpose()?.map(|member| ("upload_to", json!(member.target()))));
    Ok(settings)
}

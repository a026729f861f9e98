//! `gossamer repo set` and `settings` for what the core keeps: readers, an upstream's login, and caches of images.

use std::path::{Path, PathBuf};

use anyhow::{Context as _, ensure};
use gossamer_server::api::{TryUpstream, calls};
use gossamer_settings::MirrorKind;
use reqwest::{StatusCode, Url};
use serde_json::{Value, json};

use super::settings::{changed, changed_list, find_resource};
use super::writing::{self, Intent, Written};
use super::{images, sources};
use crate::api::Api;
use crate::cli::RepoSet;
use crate::command::answer::items;
use crate::command::guard;
use crate::command::resource::Fields;
use crate::exit::Failure;
use crate::print;

/// The keys of an upstream that a new login replaces.
const LOGIN: [&str; 2] = ["username", "bearer"];

/// `name` is the long one.
pub(super) async fn set(
    api: &Api,
    name: &str,
    change: &RepoSet,
    guard: Option<&guard::Edit<'_>>,
) -> anyhow::Result<Written> {
    let given = read_files(change)?;
    let intent = if change.access.is_empty() { Intent::Settings } else { Intent::Whole };
    ensure!(
        change.destination.is_none() || MirrorKind::of(name) == Some(MirrorKind::Tree),
        "only repositories of mirror take --destination"
    );
    let edit = |fields: &mut Fields| {
        let rest = sources::change_further(fields, change)?;
        sources::refuse_second_login(fields, change, &rest)?;
        let change = &rest;
        let readers = changed_list(&json!(fields), "readers", &change.access.readers, change.remove)?;
        fields.insert("readers".to_owned(), readers.into());
        let mut settings = if name.starts_with("artifacts/") {
            changed(&json!(fields), change)?
        } else {
            images::changed(fields, change)?
        };
        // The core keeps the URL that a mirror has here, unless `upstream` replaces or removes it.
        settings.remove("upstream");
        if change.force && MirrorKind::of(name).is_some() {
            // Otherwise a URL without a path would only say where a login holds.
            settings.extend(change.upstream.as_ref().map(|url| ("upstream".to_owned(), json!(url))));
        }
        fields.insert("settings".to_owned(), settings.into());
        change_servers(fields, change, &given)
    };
    writing::change_with(api, name, writing::Options { intent, force: change.force, guard }, &edit).await
}

/// Makes a format's repository exist, and changes nothing of one that does.
pub(super) async fn create(api: &Api, long_name: &str) -> anyhow::Result<()> {
    writing::change(api, long_name, Intent::Settings, &|_| Ok(())).await.map(drop)
}

/// Whether the catalog has anything of it.
pub(in crate::command) fn is_stored(resource: &Fields) -> bool {
    resource.get("revision").and_then(Value::as_str).and_then(|it| it.split('.').next()) != Some("0")
}

pub(in crate::command) fn is_same_origin(one: &str, other: &str) -> bool {
    let origin = |url: &str| Url::parse(url.trim_start_matches("sparse+")).ok();
    // `Url` has no origin for rsync.
    let origin =
        |url| origin(url).map(|url| (url.scheme().to_owned(), url.host_str().map(str::to_owned), url.port()));
    origin(one) == origin(other)
}

/// Once, because one of them may be standard input.
fn read_files(RepoSet { access, .. }: &RepoSet) -> anyhow::Result<Fields> {
    let mut given = Fields::new();
    let files: [(_, &Option<PathBuf>); 5] = [
        ("secret", &access.upstream_password_file),
        ("secret", &access.upstream_token_file),
        ("client_certificate", &access.upstream_certificate),
        ("client_key", &access.upstream_key),
        ("authority", &access.upstream_authority),
    ];
    for (key, file) in files {
        let Some(file) = file else { continue };
        let text = if file == Path::new("-") {
            gossamer_disk::text::read_from(std::io::stdin().lock())
        } else {
            gossamer_disk::text::read(file)
        };
        let text = text.with_context(|| format!("cannot read {}", file.display()))?;
        ensure!(!text.trim().is_empty(), "{} is empty", file.display());
        // Only a password can end in a space.
        let is_password = key == "secret" && access.upstream_password_file.is_some();
        let text = if is_password { text.trim_matches(['\r', '\n']) } else { text.trim() };
        given.insert(key.to_owned(), text.replace("\r\n", "\n").into());
    }
    given.extend(access.upstream_user.as_ref().map(|user| ("username".to_owned(), json!(user))));
    given.extend(access.upstream_token_file.as_ref().map(|_| ("bearer".to_owned(), json!(true))));
    Ok(given)
}

/// Changes `upstream` and `logins`.
fn change_servers(fields: &mut Fields, change: &RepoSet, given: &Fields) -> anyhow::Result<()> {
    let url_of = |server: &Fields| server.get("url").and_then(Value::as_str).unwrap_or_default().to_owned();
    let mut upstream =
        fields.remove("upstream").and_then(|stored| stored.as_object().cloned()).unwrap_or_default();
    let mut logins: Vec<Fields> =
        fields.remove("logins").map(serde_json::from_value).transpose()?.unwrap_or_default();
    if let Some(url) = &change.upstream {
        if !upstream.is_empty() && !is_same_origin(&url_of(&upstream), url) {
            if upstream.len() > 1 {
                eprintln!(
                    "gossamer: the earlier upstream's login, authority and networks do not hold for this one"
                );
            }
            upstream.clear();
        }
        if let Some(known) = logins.iter().position(|login| is_same_origin(&url_of(login), url)) {
            upstream = logins.remove(known);
        }
        upstream.insert("url".to_owned(), json!(url));
    }
    let other = change.access.login_for.as_ref().filter(|url| !is_same_origin(&url_of(&upstream), url));
    if change.no_upstream || (upstream.is_empty() && other.is_none()) {
        ensure!(!change.access.is_about_upstream(), "the repository has no upstream: add --upstream URL");
    } else if let Some(url) = other {
        let known = logins.iter().position(|login| is_same_origin(&url_of(login), url));
        let login = known.map_or_else(
            || Fields::from_iter([("url".to_owned(), json!(url))]),
            |known| logins.remove(known),
        );
        logins.push(changed_server(login, change, given)?);
    } else {
        upstream = changed_server(upstream, change, given)?;
    }
    if !change.no_upstream {
        fields.extend((!upstream.is_empty()).then(|| ("upstream".to_owned(), upstream.into())));
        fields.extend((!logins.is_empty()).then(|| ("logins".to_owned(), json!(logins))));
    }
    Ok(())
}

fn changed_server(mut upstream: Fields, change: &RepoSet, given: &Fields) -> anyhow::Result<Fields> {
    if change.access.no_upstream_login || LOGIN.iter().any(|key| given.contains_key(*key)) {
        upstream.retain(|key, _| !LOGIN.contains(&key.as_str()));
    }
    if change.access.no_upstream_login {
        upstream.remove("client_certificate");
    }
    if change.access.no_upstream_authority {
        upstream.remove("authority");
    }
    upstream.extend(given.clone());
    let lacks_user = change.access.upstream_password_file.is_some() && !upstream.contains_key("username");
    ensure!(!lacks_user, "a password needs --upstream-user NAME");
    let allow = changed_list(&json!(upstream), "allow", &change.access.upstream_allow, change.remove)?;
    upstream.insert("allow".to_owned(), allow.into());
    Ok(upstream)
}

/// A failure is a warning, because an upstream may be set while it is down. None if it cannot be tried.
pub(super) async fn try_upstream(api: &Api, name: &str) -> Option<Value> {
    let mut call = TryUpstream::default();
    name.clone_into(&mut call.repository);
    match api.ask_with(calls::TRY_UPSTREAM, &call).await {
        Ok(answer) => {
            if let Some(failure) = &answer.typed.failure {
                eprintln!("Warning: the upstream is saved, but does not work: {}", print::visible(failure));
            }
            Some(answer.json)
        }
        // A plugin need not have this call.
        Err(error)
            if matches!(Failure::status_of(&error), Some(StatusCode::NOT_FOUND | StatusCode::FORBIDDEN)) =>
        {
            eprintln!("The upstream is saved, and was not tried.");
            None
        }
        Err(error) => {
            eprintln!("Warning: the upstream is saved, but could not be tried: {error:#}");
            None
        }
    }
}

/// The cache whose prefix covers this repository of images, if the caller may see its settings.
pub(super) async fn cache_above(api: &Api, name: &str) -> anyhow::Result<Option<Fields>> {
    for (end, _) in name.rmatch_indices('/') {
        let found = find_resource(api, name.get(..end).unwrap_or_default()).await?;
        if let Some(cache) = found.filter(|found| found.contains_key("upstream")) {
            return Ok(Some(cache));
        }
    }
    Ok(None)
}

/// Whether these settings of images are those of a cache or a group.
pub(in crate::command) fn is_prefix(resource: &Fields) -> bool {
    resource.contains_key("upstream")
        || resource.get("settings").is_some_and(|it| it.get("includes").is_some())
}

/// The settings of a cache or a group of images are the only ones that reach other names. These rows say so, at both ends.
pub(super) fn reach(resource: &Fields, cache_above: Option<&Value>) -> Fields {
    let mut rows = Fields::new();
    let name = resource.get("name").and_then(Value::as_str).unwrap_or_default();
    if is_prefix(resource) && !name.starts_with("artifacts/") {
        rows.insert("covers".to_owned(), format!("{name}/**").into());
    }
    for (key, row) in [("name", "cache"), ("readers", "cache_readers"), ("keep", "cache_keep")] {
        rows.extend(
            cache_above.and_then(|cache| cache.get(key)).map(|value| (row.to_owned(), value.clone())),
        );
    }
    rows
}

/// What a format's own answer lacks, as settings for people. `of_format` is the upstream in that answer.
pub(super) fn rows(resource: &Fields, of_format: Option<&Value>) -> Fields {
    let mut rows = Fields::new();
    for (key, value) in resource.get("upstream").and_then(Value::as_object).into_iter().flatten() {
        let (key, value) = match key.as_str() {
            "url" if of_format.is_some_and(|url| url != value) => {
                ("upstream_login_for".to_owned(), value.clone())
            }
            "url" => ("upstream".to_owned(), value.clone()),
            "bearer" => ("upstream_token".to_owned(), json!("(set)")),
            "authority" | "client_certificate" => (format!("upstream_{key}"), json!("(set)")),
            _ => (format!("upstream_{key}"), value.clone()),
        };
        rows.insert(key, value);
    }
    rows.extend(resource.get("settings").and_then(Value::as_object).cloned().unwrap_or_default());
    let logins =
        items(&json!(resource), "logins").filter_map(|login| login.get("url").cloned()).collect::<Vec<_>>();
    rows.extend((!logins.is_empty()).then(|| ("logins".to_owned(), logins.into())));
    rows.extend(resource.clone().into_iter().filter(|(key, _)| ["readers", "keep"].contains(&key.as_str())));
    rows
}

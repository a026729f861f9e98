//! `gossamer repo set --destination`: one of the upstreams of a mirrored tree. Pure.

use anyhow::{Context as _, ensure};
use serde_json::{Value, json};

use super::resource::is_same_origin;
use super::settings::changed_options;
use crate::cli::RepoSet;
use crate::command::answer::{items, text};
use crate::command::resource::Fields;

const MORE: &str = "more_upstreams";

/// The options that belong to one upstream.
const OF_SOURCE: [&str; 2] = ["http_url", "exclusions"];

/// A server has one login, so that of one upstream would replace what the others there depend on. `rest` is what
/// [`change_further`] has left of `change`.
pub(super) fn refuse_second_login(resource: &Fields, change: &RepoSet, rest: &RepoSet) -> anyhow::Result<()> {
    let user = &change.access.upstream_user;
    let gives_login = user.is_some() || change.access.upstream_token_file.is_some();
    if change.destination.is_none() || change.access.login_for.is_some() || !gives_login {
        return Ok(());
    }
    let resource = json!(resource);
    let first = resource.get("upstream");
    let url = rest.access.login_for.clone().or_else(|| rest.upstream.clone());
    let url = url.or_else(|| first.map(|first| text(first, "url"))).unwrap_or_default();
    let mut servers = first.into_iter().chain(items(&resource, "logins"));
    let Some(server) = servers.find(|server| is_same_origin(&text(server, "url"), &url)) else {
        return Ok(());
    };
    let is_of_another = server.get("username").is_some_and(|present| *present != json!(user));
    ensure!(
        !is_of_another && server.get("bearer") != Some(&json!(true)),
        "this repository has another login for that server, and only one for each. Use another repository, or change \
         the login of all its upstreams there with --login-for"
    );
    Ok(())
}

/// Applies what the command says about a further upstream to the resource. Returns the rest of the command.
pub(super) fn change_further(resource: &mut Fields, change: &RepoSet) -> anyhow::Result<RepoSet> {
    let mut rest = change.clone();
    let Some(destination) = change.destination.as_deref().map(|directory| directory.trim_matches('/')) else {
        return Ok(rest);
    };
    let has_upstream = resource.contains_key("upstream");
    let settings =
        resource.entry("settings").or_insert(json!({})).as_object_mut().context("settings is no object")?;
    let options =
        settings.entry("options").or_insert(json!({})).as_object_mut().context("options is no object")?;
    let stored = options.get(MORE).and_then(Value::as_str).map(serde_json::from_str).transpose()?;
    let mut further: Vec<Fields> = stored.unwrap_or_default();
    let goes_there = |source: &Fields| {
        source.get("destination").and_then(Value::as_str).unwrap_or_default().trim_matches('/') == destination
    };
    if !has_upstream || goes_there(options) {
        ensure!(
            !change.no_upstream || further.is_empty(),
            "that is the first upstream, with which the others would go: remove those first"
        );
        if !change.no_upstream {
            options.insert("destination".to_owned(), json!(destination));
        }
        return Ok(rest);
    }
    let place = further.iter().position(goes_there);
    ensure!(
        place.is_some() || change.upstream.is_some(),
        "no upstream goes below {destination}: add --upstream URL"
    );
    let mut source = place.map(|place| further.remove(place)).unwrap_or_default();
    source.insert("destination".to_owned(), json!(destination));
    source.extend(rest.upstream.take().map(|url| ("url".to_owned(), json!(url))));
    let is_of_source = |option: &String| OF_SOURCE.contains(&option.split('=').next().unwrap_or_default());
    let mut own = change.clone();
    (own.option, rest.option) = change.option.iter().cloned().partition(is_of_source);
    let mut source = changed_options(source, &own, |text| text.into())?;
    if let Some(Value::String(list)) = source.get("exclusions") {
        let patterns = serde_json::from_str::<Vec<String>>(list)
            .unwrap_or_else(|_| list.split(',').map(str::to_owned).collect());
        source.insert("exclusions".to_owned(), json!(patterns));
    }
    if rest.access.is_about_upstream() && rest.access.login_for.is_none() {
        rest.access.login_for = source.get("url").and_then(Value::as_str).map(str::to_owned);
    }
    if !std::mem::take(&mut rest.no_upstream) {
        further.insert(place.unwrap_or(further.len()), source);
    }
    options.insert(MORE.to_owned(), json!(further).to_string().into());
    Ok(rest)
}

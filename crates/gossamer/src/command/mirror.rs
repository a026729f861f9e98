//! `gossamer mirror`: mirrors of trees of files, with the API of the mirror plugin.

use serde_json::{Map, Value, json};

use super::answer::{items, text};
use super::managed::{Managed, Syncs, safeguard_properties};
use crate::api::Api;
use crate::cli::{Mirror, MirrorSet, Output};
use crate::duration::seconds;
use crate::print;

pub(super) async fn run(command: Mirror, api: &Api, output: Output) -> anyhow::Result<()> {
    match command {
        Mirror::Set(options) => set(options, api, output).await,
        Mirror::Plan { repository } => plan(&syncs(api, &repository).await?.repository, output).await,
        Mirror::Sync { repository, options } => {
            syncs(api, &repository).await?.run_with(options, output).await
        }
        Mirror::Status { repository } => syncs(api, &repository).await?.watch(true, output).await,
    }
}

async fn syncs<'a>(api: &'a Api, given: &str) -> anyhow::Result<Syncs<'a>> {
    let repository = Managed::resolve(api, "mirror", given).await?;
    Ok(Syncs { repository, status: "/sync:status", unit: "files" })
}

async fn set(options: MirrorSet, api: &Api, output: Output) -> anyhow::Result<()> {
    let MirrorSet { repository, url, http_url, destination, exclusions, every, safeguards, force } = options;
    let repository = Managed::resolve(api, "mirror", &repository).await?;
    let destination = destination.unwrap_or_default();
    let present = repository
        .properties()
        .await
        .or_else(|error| if force { Ok(None) } else { Err(error) })?
        .unwrap_or_default();
    let mut configs: Vec<_> = items(&present, "mirror_configs").cloned().collect();
    // A released script stores a login with `repo set` first, which now names the server's root as a source.
    if let [only] = configs.as_slice()
        && !destination.is_empty()
        && is_root_of(only, &url)
        && has_login(api, &repository.name).await
        && repository
            .read("/sync:status")
            .await?
            .pointer("/sync_status/start_time")
            .is_none_or(|time| time == "")
    {
        eprintln!(
            "Warning: {} is no longer a source; to keep it, run `mirror set` for it again.",
            text(only, "url")
        );
        configs.clear();
    }
    let safeguards: Vec<_> = safeguard_properties(safeguards).collect();
    let is_for_safeguards = !safeguards.is_empty() && http_url.is_none() && exclusions.is_empty();
    let new = json!({ "url": url, "http_url": http_url.unwrap_or_default(), "destination": destination, "exclusions": exclusions });
    match configs
        .iter_mut()
        .find(|config| text(config, "destination").trim_matches('/') == destination.trim_matches('/'))
    {
        Some(config) if is_for_safeguards && text(config, "url") == url => {}
        Some(config) => {
            let dropped = items(config, "exclusions")
                .filter_map(Value::as_str)
                .filter(|old| !exclusions.iter().any(|new| new == old));
            dropped.for_each(|pattern| {
                eprintln!("Warning: {pattern} is no longer excluded; to keep that, repeat --exclude.")
            });
            *config = new;
        }
        None => configs.push(new),
    }
    let mut properties =
        Map::from_iter([("mirror".to_owned(), json!(true)), ("mirror_configs".to_owned(), json!(configs))]);
    properties.extend(safeguards);
    if let Some(every) = every {
        properties.insert("sync_every_seconds".to_owned(), seconds(&every)?.into());
    }
    repository.announce(&repository.change(properties.into(), force).await?, output)
}

async fn has_login(api: &Api, name: &str) -> bool {
    let resource = super::resource::Resource::new(api, "repository", name).read().await;
    resource.is_ok_and(|resource| super::repo::resource::is_stored(&resource.typed))
}

/// Whether a source is the root of the server that has `url`, and says nothing else.
fn is_root_of(source: &Value, url: &str) -> bool {
    let root = reqwest::Url::parse(url).and_then(|url| url.join("/"));
    let is_plain = text(source, "destination").is_empty() && items(source, "exclusions").next().is_none();
    is_plain && url.starts_with("http") && root.is_ok() && root == text(source, "url").parse()
}

async fn plan(repository: &Managed<'_>, output: Output) -> anyhow::Result<()> {
    let answer = repository.read("/sync:plan").await?;
    let plan = answer.get("sync_plan").unwrap_or(&Value::Null);
    if output == Output::Json {
        return print::json(plan);
    }
    for (key, sign) in [("add", '+'), ("remove", '-'), ("unreadable", '!')] {
        items(plan, key).filter_map(Value::as_str).for_each(|name| println!("{sign} {name}"));
    }
    eprintln!("{} to add, {} to remove.", items(plan, "add").count(), items(plan, "remove").count());
    Ok(())
}

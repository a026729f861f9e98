//! `gossamer plugin add`: stores a plugin in the catalog, and waits until the agents serve it.

mod archive;
mod build;
mod settings;
mod summary;

use std::path::Path;

use anyhow::{Context as _, ensure};
use gossamer_server::api::{AgentState, PluginResource, PluginSettings, calls};
use serde_json::json;

use self::build::Built;
use self::summary::Summary;
use super::agents::{self, Placement};
use super::logs;
use super::rollout::{self, Rollout};
use crate::api::Api;
use crate::bundled;
use crate::cli::{Output, PluginAdd};
use crate::exit::{Class, Failure};
use crate::print;

pub(in crate::command) async fn run(options: PluginAdd, api: &Api, output: Output) -> anyhow::Result<()> {
    let all_agents = agents::states(api).await?;
    // A build can take minutes, and should not end in a refusal.
    logs::require_right(api).await?;
    let built = match source(&options.plugin, api).await? {
        Some(path) => {
            Some(build::build(path, agents::platform(&all_agents, options.agents.as_deref())).await?)
        }
        None => None,
    };
    let name = built.as_ref().map_or(&options.plugin, |built| &built.name).clone();
    let rollout = Rollout { api, name: &name, output };
    let mut present = rollout::find(api, &name).await?;
    if let Some(interrupted) =
        present.take_if(|it| !options.dry_run && agents::all_serve_next(&all_agents, it))
    {
        present = Some(rollout.finish(&interrupted).await?);
    }
    let is_plain_request = built.is_none() && present.is_none() && !options.has_settings();
    if is_plain_request && (agents::has_in_file(&all_agents, &name) || has_instances(api, &name).await?) {
        let sentence = format!("{name} runs already, without having been added. Nothing was changed.");
        return report(output, &json!({ "plugin": name, "is_changed": false }), &sentence);
    }
    let settings = settings::wanted(&options, present.as_ref(), built.as_ref())?;
    let placement = Placement::of(&name, &settings, &all_agents, options.agents.as_deref())?;
    let summary = Summary::of(api, &name, &settings, built.as_ref(), &placement).await?;
    summary.print(options.canary, output);
    if options.dry_run {
        return report(output, &summary.json(false), "Nothing was changed.");
    }
    let is_changed = match present {
        Some(present) => {
            change(&rollout, present, settings, (built.as_ref(), options.canary), &all_agents).await?
        }
        None => create(&rollout, settings, built.as_ref(), options.canary).await.map(|()| true)?,
    };
    let sentence = match (options.canary, is_changed) {
        (Some(percent), _) => format!(
            "{} serves {percent} % of the repositories. Go on with `gossamer plugin promote {name}` or \
             `gossamer plugin rollback {name}`.",
            summary.title
        ),
        (None, true) if summary.only_subscribes() => format!("{} gets its events.", summary.title),
        (None, true) => format!("{} serves at {}/artifacts/{name}/", summary.title, api.address()),
        (None, false) => format!("{} serves already. Nothing was changed.", summary.title),
    };
    if built.is_none() && Path::new(&name).is_dir() && bundled::find(&name).is_err() {
        eprintln!("gossamer: the directory {name} was not uploaded; for that, write ./{name}");
    }
    report(output, &summary.json(is_changed), &sentence)
}

/// None if the word is the name of a plugin that needs no upload.
async fn source<'a>(word: &'a str, api: &Api) -> anyhow::Result<Option<&'a Path>> {
    let path = Path::new(word);
    let is_name = word.parse::<gossamer_oci::PluginName>().is_ok();
    if is_name && (bundled::find(word).is_ok() || rollout::find(api, word).await?.is_some()) {
        return Ok(None);
    }
    if path.exists() {
        return Ok(Some(path));
    }
    let advice = bundled::find(word).err().and_then(|unknown| unknown.advice).unwrap_or_default();
    let failure = Failure::new(Class::NotFound, format!("{word} is neither a path nor the name of a plugin"));
    Err(failure.advise(advice).into())
}

async fn has_instances(api: &Api, name: &str) -> anyhow::Result<bool> {
    let plugins = api.ask(calls::PLUGINS).await?.typed.plugins;
    Ok(plugins.iter().any(|plugin| plugin.name == name && !plugin.instances.is_empty()))
}

async fn create(
    rollout: &Rollout<'_>,
    settings: PluginSettings,
    built: Option<&Built>,
    canary: Option<u8>,
) -> anyhow::Result<()> {
    ensure!(canary.is_none(), "a canary runs beside an earlier version: add that first, without --canary");
    upload(rollout.api, built).await?;
    rollout.create(settings).await
}

/// Returns whether anything has changed.
async fn change(
    rollout: &Rollout<'_>,
    present: PluginResource,
    settings: PluginSettings,
    (built, canary): (Option<&Built>, Option<u8>),
    agents: &[AgentState],
) -> anyhow::Result<bool> {
    if let Some(percent) = canary
        && present.next.as_ref() == Some(&settings)
        && rollout.has_canary().await?
    {
        return rollout.set_share(&settings, percent).await.map(|()| true);
    }
    let present = rollout.conclude_canary(present).await?;
    if canary.is_none()
        && present.next.is_none()
        && present.settings == settings
        && agents::all_serve(agents, &present)
    {
        return Ok(false);
    }
    upload(rollout.api, built).await?;
    match canary {
        Some(percent) => rollout.begin_canary(&present, settings, percent).await?,
        None => rollout.replace(&present, settings).await?,
    }
    Ok(true)
}

async fn upload(api: &Api, built: Option<&Built>) -> anyhow::Result<()> {
    let Some(built) = built else { return Ok(()) };
    built.packed.upload(api).await.context("cannot upload the plugin")
}

pub(super) fn report(output: Output, json: &serde_json::Value, sentence: &str) -> anyhow::Result<()> {
    match output {
        Output::Json => print::json(json)?,
        Output::Text => println!("{sentence}"),
    }
    Ok(())
}

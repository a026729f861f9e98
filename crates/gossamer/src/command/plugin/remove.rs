//! `gossamer plugin remove`: has the agents stop a plugin of the catalog, and the cores forget any plugin.

use std::time::Duration;

use anyhow::ensure;
use gossamer_server::api::{RemovedPlugin, calls};
use reqwest::StatusCode;
use serde_json::json;
use tokio::time::Instant;

use super::add::report;
use super::agents::{self, Goal, PAUSE};
use crate::api::{Answer, Api, if_found};
use crate::cli::Output;
use crate::exit::{Class, Failure};

/// How long the cores may take to see that a plugin has left.
const LEAVING_MAX: Duration = Duration::from_secs(20);

pub(in crate::command) async fn run(name: &str, api: &Api, output: Output) -> anyhow::Result<()> {
    let removed = format!(
        "Removed {name}, with its routes, its undelivered events and what rules have granted it. Its artifacts stay: see `gossamer ls`."
    );
    if stop(api, name).await? {
        let json = json!({ "removed": name, "unheard": [] });
        if agents::has_in_file(&agents::states(api).await?, name) {
            return report(
                output,
                &json,
                &format!("Removed {name} from the catalog. An agent.toml still runs it."),
            );
        }
        forget_once_gone(api, name).await?;
        return report(output, &json, &removed);
    }
    let answer = forget(api, name).await.map_err(|mut error| {
        if let Some(failure) = error.downcast_mut::<Failure>().filter(|it| it.status == Some(StatusCode::CONFLICT)) {
            failure.advice = Some(format!(
                "It was not added with `plugin add`. If `init` has set it up, run `gossamer format remove DIRECTORY {name}` there."
            ));
        }
        error
    })?;
    answer.print(output, |_| println!("{removed}"))?;
    require_confirmed(&answer.typed)
}

/// Deletes the plugin's resource, and waits until the agents have stopped it. Returns whether there was one.
pub(super) async fn stop(api: &Api, name: &str) -> anyhow::Result<bool> {
    if if_found(api.ask(calls::DELETE_PLUGIN_SETTINGS.of(name)).await)?.is_none() {
        return Ok(false);
    }
    match agents::wait(api, name, Goal::Gone).await? {
        Ok(()) => Ok(true),
        Err(setback) => anyhow::bail!("cannot stop {name}: {}", setback.reason),
    }
}

/// Has the cores forget a plugin that was just stopped. Otherwise its routes would answer 503, and the event log would
/// wait for it.
pub(in crate::command) async fn forget_once_gone(api: &Api, name: &str) -> anyhow::Result<()> {
    let deadline = Instant::now() + LEAVING_MAX;
    loop {
        let error = match forget(api, name).await.and_then(|answer| require_confirmed(&answer.typed)) {
            Ok(()) => return Ok(()),
            Err(error) if Failure::status_of(&error) == Some(StatusCode::NOT_FOUND) => return Ok(()),
            Err(error) => error,
        };
        ensure!(
            Instant::now() < deadline,
            error.context(format!("{name} is out of the catalog, but still runs, perhaps under an agent that is away; once it has stopped, \
                 run this again"))
        );
        tokio::time::sleep(PAUSE).await;
    }
}

async fn forget(api: &Api, name: &str) -> anyhow::Result<Answer<RemovedPlugin>> {
    api.ask(calls::REMOVE_PLUGIN.of(name)).await
}

fn require_confirmed(RemovedPlugin { unheard, .. }: &RemovedPlugin) -> anyhow::Result<()> {
    ensure!(
        unheard.is_empty(),
        Failure::new(
            Class::Unavailable,
            format!("these cores have not confirmed it: {}", unheard.join(", "))
        )
        .advise("Run this again once they answer, are upgraded, and see no instance of the plugin.")
    );
    Ok(())
}

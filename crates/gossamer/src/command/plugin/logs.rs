//! `gossamer plugin logs`: what a plugin's instances have printed, on all agents.

use std::collections::VecDeque;
use std::time::Duration;

use gossamer_oci::escape;
use gossamer_server::api::{PluginLog, PluginLogLine, PluginLogQuery};
use reqwest::Method;

use crate::api::Api;
use crate::cli::Output;
use crate::exit::{Class, Failure};
use crate::print::{self, visible};

const FOLLOW_PAUSE: Duration = Duration::from_millis(500);

/// Enough for the stack traces of two attempts.
const FAILURE_LINES: usize = 30;

/// A program that floods its log must not keep the command from ending.
const FAILURE_PAGES_MAX: usize = 64;

pub(super) async fn run(name: &str, follows: bool, api: &Api, output: Output) -> anyhow::Result<()> {
    let mut log = read(api, name, PluginLogQuery::default()).await?;
    if log.next.is_empty() && log.unheard.is_empty() && !follows {
        let failure = Failure::new(Class::NotFound, format!("no agent has a log of {name}"));
        return Err(failure
            .advise("Only agents with `catalog_plugins = true` show theirs: see `gossamer mesh agents`.")
            .into());
    }
    let mut unheard = Vec::new();
    loop {
        for line in &log.lines {
            match output {
                Output::Json => print::json_line(line)?,
                Output::Text => println!("{}", shown(name, line)),
            }
        }
        let silent = format!("these agents have not answered: {}", log.unheard.join(", "));
        if !follows {
            anyhow::ensure!(log.unheard.is_empty(), Failure::new(Class::Unavailable, silent));
            return Ok(());
        } else if log.unheard != unheard && !log.unheard.is_empty() {
            eprintln!("gossamer: {silent}");
        }
        unheard = log.unheard;
        if log.lines.is_empty() {
            tokio::time::sleep(FOLLOW_PAUSE).await;
        }
        log = after(api, name, log.next).await?;
    }
}

/// Fails unless the caller may change plugins. Their logs need the same right, and reading one changes nothing.
pub(super) async fn require_right(api: &Api) -> anyhow::Result<()> {
    end(api, "static").await.map(drop)
}

/// Where the logs end now.
pub(super) async fn end(api: &Api, name: &str) -> anyhow::Result<String> {
    let mut query = PluginLogQuery::default();
    query.tail_bytes = Some(0);
    Ok(read(api, name, query).await?.next)
}

/// Shows the last that the new version has printed on an agent since `position`. The instances of a canary have the
/// highest numbers, and otherwise the first one is tried first.
pub(super) async fn show_failure(
    api: &Api,
    name: &str,
    (agent, is_canary): (&str, bool),
    mut position: String,
) {
    let mut lines = Vec::new();
    for _ in 0..FAILURE_PAGES_MAX {
        let Ok(log) = after(api, name, position).await else { break };
        if log.lines.is_empty() {
            break;
        }
        lines.extend(log.lines.into_iter().filter(|line| line.agent == agent));
        position = log.next;
    }
    let instances = lines.iter().map(|line| line.instance);
    let instance = if is_canary { instances.max() } else { instances.min() };
    let mut last: VecDeque<_> = lines.iter().filter(|line| Some(line.instance) == instance).collect();
    last.drain(..last.len().saturating_sub(FAILURE_LINES));
    for line in last {
        eprintln!("{}", shown(name, line));
    }
}

async fn after(api: &Api, name: &str, position: String) -> anyhow::Result<PluginLog> {
    let mut query = PluginLogQuery::default();
    query.after = Some(position);
    read(api, name, query).await
}

async fn read(api: &Api, name: &str, query: PluginLogQuery) -> anyhow::Result<PluginLog> {
    let path = format!("/api/v1/plugin-logs/{}", escape::component(name));
    Ok(api.call(api.request(Method::GET, &path).query(&query)).await?.typed)
}

fn shown(name: &str, PluginLogLine { agent, instance, line, .. }: &PluginLogLine) -> String {
    visible(&format!("{agent} {name}.{instance} | {}", line.replace('\t', "    "))).into_owned()
}

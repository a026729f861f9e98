//! `gossamer plugin logs`: what a plugin's instances have printed, on all agents.

use std::time::Duration;

use gossamer_server::api::{PluginLog, PluginLogLine, PluginLogQuery, calls};
use serde::Deserialize;

use crate::api::Api;
use crate::cli::Output;
use crate::exit::{Class, Failure};
use crate::print::{self, visible};

const FOLLOW_PAUSE: Duration = Duration::from_millis(500);

/// Enough for the stack traces of two attempts.
const FAILURE_LINES: usize = 30;

/// A program that floods its log must not keep the command from ending.
const PAGES_MAX: usize = 64;

/// The libraries with which every plugin takes part in the mesh.
const MESH_CRATES: [&str; 3] = ["gossamer_cluster", "gossamer_node", "gossamer_sdk"];

/// A line of Gossamer's own log.
#[derive(Deserialize)]
struct Record {
    level: String,
    target: String,
}

/// Where and why a version has not started.
pub(super) struct Failed<'a> {
    pub(super) agent: &'a str,
    pub(super) reason: &'a str,
    pub(super) is_canary: bool,
}

pub(super) async fn run(name: &str, follows: bool, api: &Api, output: Output) -> anyhow::Result<()> {
    let mut log = read(api, name, PluginLogQuery::default()).await?;
    if log.next.is_empty() && log.unheard.is_empty() && !follows {
        let failure = Failure::new(Class::NotFound, format!("no agent in the mesh has a log of {name}"));
        return Err(failure
            .advise("Only agents with `catalog_plugins = true` show theirs: see `gossamer mesh agents`.")
            .into());
    }
    let mut unheard = Vec::new();
    let mut pages = 1;
    loop {
        for line in &log.lines {
            match output {
                Output::Json => print::json_line(line)?,
                Output::Text if is_routine(line) => {}
                Output::Text => println!("{}", shown(name, line)),
            }
        }
        let silent = format!("these agents have not answered: {}", log.unheard.join(", "));
        if !follows && (log.lines.is_empty() || pages == PAGES_MAX) {
            anyhow::ensure!(log.unheard.is_empty(), Failure::new(Class::Unavailable, silent));
            return Ok(());
        } else if follows && log.unheard != unheard && !log.unheard.is_empty() {
            eprintln!("gossamer: {silent}");
        }
        unheard = log.unheard;
        pages += 1;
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
    Failed { agent, reason, is_canary }: Failed<'_>,
    mut position: String,
) {
    let mut lines = Vec::new();
    for _ in 0..PAGES_MAX {
        let Ok(log) = after(api, name, position).await else { break };
        if log.lines.is_empty() {
            break;
        }
        lines.extend(log.lines.into_iter().filter(|line| line.agent == agent && !is_routine(line)));
        position = log.next;
    }
    let instances = lines.iter().map(|line| line.instance);
    let instance = if is_canary { instances.max() } else { instances.min() };
    lines.retain(|line| Some(line.instance) == instance);
    for line in up_to_failure(&lines, reason) {
        eprintln!("{}", shown(name, line));
    }
}

/// An agent's reason is `INSTANCE: ` and the last words of the failed process.
pub(super) fn last_words(reason: &str) -> &str {
    reason.split_once(": ").map_or(reason, |(_, words)| words)
}

/// The version that still serves writes to the same log, and would push the failure out of its end.
fn up_to_failure<'a>(lines: &'a [PluginLogLine], reason: &str) -> &'a [PluginLogLine] {
    let last_words = last_words(reason);
    let end = lines.iter().rposition(|line| line.line.ends_with(last_words)).map_or(lines.len(), |at| at + 1);
    lines.get(end.saturating_sub(FAILURE_LINES)..end).unwrap_or_default()
}

/// Whether the line is about the mesh going its usual way, such as one for each member that joins.
fn is_routine(line: &PluginLogLine) -> bool {
    let Ok(Record { level, target }) = serde_json::from_str(&line.line) else { return false };
    level == "INFO" && MESH_CRATES.iter().any(|name| target.split("::").next() == Some(name))
}

async fn after(api: &Api, name: &str, position: String) -> anyhow::Result<PluginLog> {
    let mut query = PluginLogQuery::default();
    query.after = Some(position);
    read(api, name, query).await
}

async fn read(api: &Api, name: &str, query: PluginLogQuery) -> anyhow::Result<PluginLog> {
    Ok(api.ask_with(calls::PLUGIN_LOG.of(name), &query).await?.typed)
}

fn shown(name: &str, PluginLogLine { agent, instance, line, .. }: &PluginLogLine) -> String {
    visible(&format!("{agent} {name}.{instance} | {}", line.replace('\t', "    "))).into_owned()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn line(text: &str) -> PluginLogLine {
        serde_json::from_value(json!({ "agent": "depot", "instance": 1, "line": text })).unwrap()
    }

    #[test]
    fn a_failure_is_shown_although_the_earlier_version_fills_the_log() {
        let busy = || (0..100).map(|_| line("PUT /notes 201"));
        let failure = ["SyntaxError", "gossamer: the program exited with 1"].map(line);
        let lines: Vec<_> = busy().chain(failure.clone()).chain(busy()).collect();
        let shown = up_to_failure(&lines, "notes.1: the program exited with 1");
        assert!(shown.len() == FAILURE_LINES && shown.ends_with(&failure));
        assert_eq!(up_to_failure(&lines, "it is not ready in time").len(), FAILURE_LINES);
    }

    #[test]
    fn only_the_usual_lines_of_the_mesh_are_routine() {
        let record = |level: &str, target: &str| json!({ "level": level, "target": target }).to_string();
        assert!(is_routine(&line(&record("INFO", "gossamer_cluster::shell"))));
        for text in [record("WARN", "gossamer_sdk"), record("INFO", "notes"), "INFO gossamer_sdk".to_owned()]
        {
            assert!(!is_routine(&line(&text)), "{text}");
        }
    }
}

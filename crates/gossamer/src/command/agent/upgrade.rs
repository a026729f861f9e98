//! `gossamer agent upgrade`: replaces the processes that changed, and waits until that succeeds or fails.

use std::collections::BTreeSet;
use std::time::Duration;

use serde_json::{Value, json};

use super::client::AgentClient;
use super::seat_name;
use crate::cli::Output;
use crate::command::answer::{items, text};
use crate::exit::{Class, Failure};
use crate::print;

/// The pause between two status requests. There is no timeout, since the agent reports when it gives up.
const PAUSE: Duration = Duration::from_millis(200);

pub(super) async fn run(client: &AgentClient, dry_run: bool, output: Output) -> anyhow::Result<()> {
    let answer = client.post(&format!("/v1/reload?dry_run={dry_run}")).await?;
    if output == Output::Text {
        items(&answer, "steps").for_each(|step| println!("{} {}", text(step, "step"), seat(step)));
    }
    let failed = if dry_run { Vec::new() } else { settled(client, &answer).await? };
    if output == Output::Json {
        print::json(&json!({ "steps": answer.get("steps"), "failed": failed }))?;
    }
    match failed.first() {
        None => Ok(()),
        Some(first) => {
            let reason = format!("cannot upgrade {}: {}", seat_name(first), text(first, "reason"));
            let previous = if text(first, "state") == "outdated" { "keeps running" } else { "does not run" };
            Err(Failure::new(Class::Failed, reason)
                .advise(format!(
                    "The previous process {previous}. See the new one's log with `gossamer agent logs NAME`."
                ))
                .into())
        }
    }
}

/// Waits until every process that changes is up to date or has been given up. Returns those that were given up.
async fn settled(client: &AgentClient, answer: &Value) -> anyhow::Result<Vec<Value>> {
    let changing: BTreeSet<_> =
        items(answer, "steps").filter(|step| text(step, "step") != "remove").map(seat).collect();
    loop {
        let report = client.get_json("/v1/processes").await?;
        let entries: Vec<_> =
            items(&report, "processes").filter(|entry| changing.contains(&seat_name(entry))).collect();
        let is_given_up = |entry: &&&Value| matches!(text(entry, "state").as_str(), "given_up" | "outdated");
        let is_there = |entry: &&&Value| {
            matches!(text(entry, "state").as_str(), "running" | "done" | "stopped")
                && (text(entry, "state") != "running" || entry.get("revision") == entry.get("wanted"))
        };
        if entries.iter().all(|entry| is_there(&entry) || is_given_up(&entry)) {
            return Ok(entries.iter().filter(is_given_up).map(|entry| (*entry).clone()).collect());
        }
        tokio::time::sleep(PAUSE).await;
    }
}

fn seat(step: &Value) -> String {
    step.get("seat").map(seat_name).unwrap_or_default()
}

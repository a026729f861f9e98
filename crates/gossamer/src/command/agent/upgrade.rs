//! `gossamer agent upgrade`: replaces the processes that changed, and waits until that succeeds or fails.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use gossamer_oci::refusal::words;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::client::AgentClient;
use super::seat_name;
use crate::cli::Output;
use crate::command::answer::{items, text};
use crate::exit::{Class, Failure};
use crate::print;

/// The pause between two status requests.
const PAUSE: Duration = Duration::from_millis(200);

/// How long a process may wait for what only others can give it. A core restarts in this time.
const BLOCKED_MAX: Duration = Duration::from_secs(20);

pub(super) async fn run(
    client: &AgentClient,
    dry_run: bool,
    timeout_seconds: u32,
    output: Output,
) -> anyhow::Result<()> {
    let answer = client.post(&format!("/v1/reload?dry_run={dry_run}")).await?;
    if output == Output::Text {
        items(&answer, "steps").for_each(|step| println!("{} {}", text(step, "step"), seat(step)));
        items(&answer, "kept").for_each(|kept| println!("keep {}: {}", seat(kept), text(kept, "reason")));
        for seat in items(&answer, "stateful").map(seat_name) {
            eprintln!(
                "warning: the state of {seat} will lack the events that the new version handles beside it; see `gossamer events replay`"
            );
        }
        for kept in items(&answer, "kept").filter(|kept| kept.get("startable") == Some(&false.into())) {
            eprintln!(
                "warning: the files of {} were replaced, so if it ends, the new version takes its place",
                seat(kept)
            );
        }
    }
    let patience = Duration::from_secs(timeout_seconds.into());
    let failed = if dry_run { Vec::new() } else { settled(client, &answer, patience).await? };
    if output == Output::Json {
        let kept: Vec<_> = items(&answer, "kept").collect();
        print::json(&json!({ "steps": answer.get("steps"), "kept": kept, "failed": failed }))?;
    }
    conclude(&answer, &failed)
}

/// Like [`run`], for a command that reports the result itself.
pub(in crate::command) async fn quietly(client: &AgentClient, patience: Duration) -> anyhow::Result<()> {
    let answer = client.post("/v1/reload?dry_run=false").await?;
    conclude(&answer, &settled(client, &answer, patience).await?)
}

fn conclude(answer: &Value, failed: &[Value]) -> anyhow::Result<()> {
    let Some(first) = failed.first() else { return Ok(()) };
    let reason = first.get("reason").and_then(Value::as_str).unwrap_or("it is not done in time");
    let is_kept = items(answer, "kept").any(|kept| kept.pointer("/seat/process") == first.get("process"));
    let now = match text(first, "state").as_str() {
        "given_up" if !is_kept => "The previous process does not run",
        "given_up" | "outdated" => "The previous process keeps running",
        _ => "The agent keeps trying",
    };
    let failure = Failure::new(Class::Failed, format!("cannot upgrade {}: {reason}", seat_name(first)));
    Err(failure.advise(format!("{now}. See the new one's log with `gossamer agent logs NAME`.")).into())
}

/// Waits until every process that changes is up to date or gone. Returns those that were given up or do not get on.
async fn settled(client: &AgentClient, answer: &Value, patience: Duration) -> anyhow::Result<Vec<Value>> {
    let kept: BTreeSet<_> = items(answer, "kept").map(seat).collect();
    let mut report = client.get_json("/v1/processes").await?;
    let awaited = awaited(answer, &report);
    let (mut progress, mut blocked, mut reasons) = ((usize::MAX, Instant::now()), None, BTreeMap::new());
    loop {
        let is_awaited =
            |entry: &&Value| awaited.contains(&seat_name(entry)) || awaited.contains(&text(entry, "process"));
        let entries = items(&report, "processes").filter(is_awaited).filter(|entry| !is_done(entry));
        let (mut failed, mut open): (Vec<_>, Vec<_>) = entries.cloned().partition(is_given_up);
        open.retain(|entry| !kept.contains(&seat_name(entry)) || failed.is_empty());
        for entry in open.iter().filter(|entry| !kept.contains(&seat_name(entry))) {
            let reason = text(entry, "reason");
            if !reason.is_empty()
                && reasons.insert(seat_name(entry), reason.clone()).as_ref() != Some(&reason)
            {
                eprintln!("{}: {reason}", seat_name(entry));
            }
        }
        if open.len() < progress.0 {
            (progress, blocked) = ((open.len(), Instant::now()), None);
        }
        open.sort_by_key(|entry| !is_blocked(entry));
        let is_stalled = open.first().is_some_and(is_blocked)
            && blocked.get_or_insert_with(Instant::now).elapsed() >= BLOCKED_MAX;
        if open.is_empty() || is_stalled || progress.1.elapsed() >= patience {
            failed.append(&mut open);
            return Ok(failed);
        }
        tokio::time::sleep(PAUSE).await;
        report = client.get_json("/v1/processes").await?;
    }
}

/// The seats and processes that this reload changes or, if there are none, that an earlier one has left unfinished.
fn awaited(answer: &Value, report: &Value) -> BTreeSet<String> {
    let changed = items(answer, "changed").filter_map(Value::as_str).map(str::to_owned);
    let changing: BTreeSet<_> = items(answer, "steps").map(seat).chain(changed).collect();
    if !changing.is_empty() {
        return changing;
    }
    let kept = items(answer, "kept").filter_map(|kept| kept.get("seat"));
    // A process that is down and keeps failing may have nothing to do with an upgrade.
    let is_failing = |entry: &Value| {
        text(entry, "revision").is_empty() && text(entry, "failures") != "0" && !is_blocked(entry)
    };
    let is_open = |entry: &&Value| !is_done(entry) && !is_given_up(entry) && !is_failing(entry);
    let open = items(report, "processes").filter(is_open).map(seat_name);
    kept.map(|seat| text(seat, "process")).chain(open).collect()
}

fn is_done(entry: &Value) -> bool {
    match text(entry, "state").as_str() {
        "running" => entry.get("revision") == entry.get("wanted"),
        state => ["done", "stopped"].contains(&state),
    }
}

fn is_given_up(entry: &Value) -> bool {
    matches!(text(entry, "state").as_str(), "given_up" | "outdated")
}

/// Whether the cores refuse it, or it pauses without having failed, as for a token.
fn is_blocked(entry: &Value) -> bool {
    let reason = text(entry, "reason");
    let is_paused = matches!(text(entry, "state").as_str(), "waiting" | "running") && !reason.is_empty();
    words::is_refused_status(&reason) || (is_paused && entry.get("failures") == Some(&0.into()))
}

fn seat(step: &Value) -> String {
    step.get("seat").map(seat_name).unwrap_or_default()
}

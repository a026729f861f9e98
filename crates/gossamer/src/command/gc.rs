//! `gossamer gc`: deletes what no retention rule keeps and no manifest uses, while pushes go on.

use std::time::Duration;

use reqwest::Method;
use serde_json::{Map, Value, json};

use super::answer::{items, text};
use crate::api::Api;
use crate::cli::{Gc, Output};
use crate::exit::{Class, Failure};
use crate::print;

/// How often a long collection says that it is still running.
const PROGRESS_EVERY: Duration = Duration::from_secs(15);

pub(super) async fn run(options: Gc, api: &Api, output: Output) -> anyhow::Result<()> {
    let Gc { dry_run, force, grace_seconds, orphan_days, undo } = options;
    // Only what was given, because an older core refuses keys that it does not know.
    let given = [
        ("dry_run", json!(dry_run)),
        ("force", json!(force.then_some(true))),
        ("grace_seconds", json!(grace_seconds)),
        ("orphan_days", json!(orphan_days)),
    ];
    let body: Map<_, _> = given
        .into_iter()
        .filter(|(_, value)| !value.is_null())
        .map(|(key, value)| (key.to_owned(), value))
        .collect();
    let path = if undo { "/api/v1/gc/undo" } else { "/api/v1/gc" };
    let mut sent = std::pin::pin!(api.send(api.request(Method::POST, path).json(&body)));
    let answer: Value = loop {
        match tokio::time::timeout(PROGRESS_EVERY, sent.as_mut()).await {
            Ok(response) => break response?.json().await?,
            Err(_) => eprintln!("Still running; the core logs each removal."),
        }
    };
    match output {
        Output::Json => print::json(&answer)?,
        Output::Text if undo => {
            println!("{}Restored {} tags and manifests.", list(&answer), count(&answer, "restored"));
        }
        Output::Text => print!("{}{}", list(&answer), summary(&answer)),
    }
    for warning in items(&answer, "warnings").chain(answer.get("needs_force")).filter_map(Value::as_str) {
        eprintln!("warning: {warning}");
    }
    match count(&answer, "not_restored") {
        0 => Ok(()),
        lost => Err(Failure::new(Class::Failed, format!("cannot restore {lost} tags and manifests"))
            .advise("Their content is gone, or the tag has been pushed again. Take them from a backup.")
            .into()),
    }
}

fn list(answer: &Value) -> String {
    let removals = items(answer, "removals").map(|removal| {
        let item = removal.get("item").and_then(Value::as_object).and_then(|item| item.iter().next());
        let (kind, name) =
            item.map_or(("", ""), |(kind, name)| (kind.as_str(), name.as_str().unwrap_or_default()));
        format!("{}: {kind} {name}: {}\n", text(removal, "repository"), text(removal, "reason"))
    });
    let entries = items(answer, "objects").chain(items(answer, "waiting")).map(|entry| {
        format!("{} ({} bytes): {}\n", text(entry, "location"), count(entry, "bytes"), text(entry, "reason"))
    });
    removals.chain(entries).collect()
}

fn summary(answer: &Value) -> String {
    let count = |key: &str| count(answer, key);
    let would = if answer.get("dry_run") == Some(&Value::Bool(true)) { "Would remove" } else { "Removed" };
    let mut page = format!(
        "{would} {} tags, {} manifests and {} blobs from {} repositories, and {} blobs ({} bytes) from storage.\n",
        count("tags"),
        count("manifests"),
        count("links"),
        count("repositories"),
        count("blobs"),
        count("bytes"),
    );
    for (verb, what, number, bytes) in [
        (would, "orphans", count("orphans"), count("orphan_bytes")),
        (would, "idle uploads", count("uploads"), count("upload_bytes")),
        ("Keeping", "recently found orphans", count("orphans_waiting"), count("orphans_waiting_bytes")),
    ] {
        if number > 0 {
            page.push_str(&format!("{verb} {number} {what} ({bytes} bytes).\n"));
        }
    }
    page
}

fn count(answer: &Value, key: &str) -> u64 {
    answer.get(key).and_then(Value::as_u64).unwrap_or_default()
}

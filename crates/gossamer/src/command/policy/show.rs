//! Versions, rollouts and differences as text.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use serde_json::Value;

use super::super::answer::{items, sentence, text};
use super::super::conflicts;

/// One line per plugin.
pub(super) fn list(answer: &Value) -> String {
    let mut page = String::new();
    for policy in items(answer, "policies") {
        let versions: Vec<String> =
            items(policy, "versions").map(|version| text(version, "version")).collect();
        let _ = writeln!(
            page,
            "{}: active {}, admitted {}",
            text(policy, "name"),
            or_none(text(policy, "active")),
            or_none(versions.join(", "))
        );
        page.push_str(&plan(policy.get("plan").unwrap_or(&Value::Null)));
        not_routed(policy, &mut page);
    }
    page.push_str(&conflicts::describe(answer));
    page
}

pub(super) fn plugin(answer: &Value) -> String {
    let mut page = format!("{}: active {}\n", text(answer, "name"), or_none(text(answer, "active")));
    for version in items(answer, "versions") {
        let _ =
            writeln!(page, "  version {} with policy {}", text(version, "version"), text(version, "policy"));
    }
    page.push_str(&plan(answer.get("plan").unwrap_or(&Value::Null)));
    not_routed(answer, &mut page);
    for who in ["canary", "active"] {
        if let Some(tally) = answer.get("guard").and_then(|guard| guard.get(who)) {
            let _ = writeln!(
                page,
                "  {who}: {} requests, {} failed evaluations, {} 5xx responses",
                text(tally, "requests"),
                text(tally, "evaluation_failures"),
                text(tally, "server_errors")
            );
        }
    }
    for pair in items(answer, "shadows") {
        let _ = writeln!(
            page,
            "  shadow {} compared with {}: {} of {} requests differ",
            text(pair, "shadow"),
            text(pair, "active"),
            text(pair, "different"),
            text(pair, "requests")
        );
        for group in items(pair, "differences") {
            let (from, to) = (text(group, "from"), text(group, "to"));
            let change = if from == to { String::new() } else { format!(" {to} instead of {from}") };
            let _ = writeln!(page, "    {} times{change}:", text(group, "count"));
            difference(group.get("witness").unwrap_or(&Value::Null), &mut page);
        }
    }
    page.push_str(&conflicts::describe(answer));
    page
}

/// The versions that are refused or held back, with the reason.
fn not_routed(plugin: &Value, page: &mut String) {
    for version in items(plugin, "not_routed") {
        let (number, reason) = (text(version, "version"), text(version, "reason"));
        let _ =
            writeln!(page, "  version {number} is {}: {reason}", text(version, "standing").replace('_', " "));
    }
}

/// A rollout plan; empty if there is none.
pub(super) fn plan(plan: &Value) -> String {
    let mut page = String::new();
    for (key, what) in [("pin", "pinned to"), ("shadow", "shadowed by"), ("previous", "previously")] {
        let version = text(plan, key);
        if !version.is_empty() {
            let _ = writeln!(page, "  {what} {version}");
        }
    }
    if let Some(canary) = plan.get("canary") {
        let _ = writeln!(
            page,
            "  canary {} for {} % of the repositories",
            text(canary, "version"),
            text(canary, "percent")
        );
    }
    if let Some(ended) = plan.get("ended") {
        let _ = writeln!(
            page,
            "  canary {} was {}: {}",
            text(ended, "version"),
            text(ended, "verdict").replace('_', " "),
            text(ended, "reason")
        );
    }
    page
}

/// The lines that only one version has, then the requests that they decide differently.
pub(super) fn diff(answer: &Value) -> String {
    let side = |key: &str| answer.get(key).cloned().unwrap_or(Value::Null);
    let (from, to) = (side("from"), side("to"));
    let mut page = format!("--- {}\n+++ {}\n", text(&from, "version"), text(&to, "version"));
    let (old, new) = (text(&from, "module"), text(&to, "module"));
    let (old_lines, new_lines): (BTreeSet<&str>, BTreeSet<&str>) =
        (old.lines().collect(), new.lines().collect());
    for line in old.lines().filter(|line| !new_lines.contains(line)) {
        let _ = writeln!(page, "- {line}");
    }
    for line in new.lines().filter(|line| !old_lines.contains(line)) {
        let _ = writeln!(page, "+ {line}");
    }
    if text(&from, "data") != text(&to, "data") {
        page.push_str("the data documents differ\n");
    }
    let differences: Vec<&Value> = items(answer, "differences").collect();
    let different = answer.get("different").map_or_else(|| differences.len().to_string(), Value::to_string);
    let _ = writeln!(page, "{different} of {} recent requests differ", text(answer, "requests"));
    differences.into_iter().for_each(|one| difference(one, &mut page));
    page
}

fn difference(difference: &Value, page: &mut String) {
    let _ = writeln!(page, "    {} {}", text(difference, "method"), text(difference, "path"));
    let _ = writeln!(page, "      - {}", sentence(difference.get("ours")));
    let theirs = match difference.pointer("/theirs/Err") {
        Some(_) => format!("fails: {}", text(difference.get("theirs").unwrap_or(&Value::Null), "Err")),
        None => sentence(difference.pointer("/theirs/Ok")),
    };
    let _ = writeln!(page, "      + {theirs}");
    for rule in items(difference, "rules") {
        let value = |side: &str| match rule.get(side) {
            None => "missing".to_owned(),
            Some(outcome) => format!("line {}: {}", text(outcome, "line"), or_none(text(outcome, "value"))),
        };
        let _ = writeln!(page, "      rule {}: {} → {}", text(rule, "rule"), value("ours"), value("theirs"));
    }
}

fn or_none(text: String) -> String {
    if text.is_empty() { "none".to_owned() } else { text }
}

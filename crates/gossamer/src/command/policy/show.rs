//! Versions, rollouts and differences as text.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use gossamer_server::api::{
    Diff, Difference, NotRouted, Plan, Policies, Policy, PolicyDetails, RuleValue, Shadow, Tally,
};

use super::super::answer::cell;
use super::super::conflicts;

/// One line per plugin.
pub(super) fn list(answer: &Policies) -> String {
    let mut page = String::new();
    for policy in &answer.policies {
        let versions: Vec<_> = policy.versions.iter().map(|version| version.version.as_str()).collect();
        let _ = writeln!(
            page,
            "{}: active {}, admitted {}",
            policy.name,
            or_none(cell(&policy.active)),
            or_none(versions.join(", "))
        );
        rollout(policy, &mut page);
    }
    page + &conflicts::describe(answer.conflicts.iter().chain(&answer.overlaps))
}

pub(super) fn plugin(PolicyDetails { policy, guard, shadows, overlaps, .. }: &PolicyDetails) -> String {
    let mut page = format!("{}: active {}\n", policy.name, or_none(cell(&policy.active)));
    for version in &policy.versions {
        let _ = writeln!(page, "  version {} with policy {}", version.version, version.policy);
    }
    rollout(policy, &mut page);
    for (who, tally, events) in guard.iter().flat_map(|guard| {
        [("canary", &guard.canary, &guard.canary_events), ("active", &guard.active, &guard.active_events)]
    }) {
        let Tally { requests, evaluation_failures, server_errors, .. } = tally;
        let _ = writeln!(
            page,
            "  {who}: {requests} requests, {evaluation_failures} failed evaluations, {server_errors} 5xx responses"
        );
        if let Some(events) = events.as_ref().filter(|events| events.attempts > 0) {
            let _ =
                writeln!(page, "  {who}: {} attempts at events, {} failed", events.attempts, events.failures);
        }
    }
    for Shadow { shadow, active, different, requests, differences, .. } in shadows {
        let _ = writeln!(
            page,
            "  shadow {shadow} compared with {active}: {different} of {requests} requests differ"
        );
        for group in differences {
            let change = (group.from != group.to).then(|| format!(" {} instead of {}", group.to, group.from));
            let _ = writeln!(page, "    {} times{}:", group.count, cell(&change));
            difference(&group.witness, &mut page);
        }
    }
    page + &conflicts::describe(overlaps)
}

/// The plan, and the versions that are refused or held back.
fn rollout(policy: &Policy, page: &mut String) {
    page.push_str(&plan(&policy.plan));
    for NotRouted { version, standing, reason, .. } in &policy.not_routed {
        let _ = writeln!(page, "  version {version} is {}: {reason}", standing.replace('_', " "));
    }
}

/// A rollout plan; empty if there is none.
pub(super) fn plan(plan: &Plan) -> String {
    let versions = [(&plan.pin, "pinned to"), (&plan.shadow, "shadowed by"), (&plan.previous, "previously")];
    let mut page: String = versions
        .into_iter()
        .filter_map(|(version, what)| Some(format!("  {what} {}\n", version.as_ref()?)))
        .collect();
    if let Some(canary) = &plan.canary {
        let _ = writeln!(page, "  canary {} for {} % of the repositories", canary.version, canary.percent);
    }
    if let Some(ended) = &plan.ended {
        let _ = writeln!(
            page,
            "  canary {} was {}: {}",
            ended.version,
            ended.verdict.replace('_', " "),
            ended.reason
        );
    }
    page
}

/// The lines that only one version has, then the requests that they decide differently.
pub(super) fn diff(Diff { from, to, requests, different, differences, .. }: &Diff) -> String {
    let mut page = format!("--- {}\n+++ {}\n", from.version, to.version);
    for (sign, one, other) in [('-', from, to), ('+', to, from)] {
        let others: BTreeSet<&str> = other.module.lines().collect();
        page.extend(
            one.module.lines().filter(|line| !others.contains(line)).map(|line| format!("{sign} {line}\n")),
        );
    }
    if from.data != to.data {
        page.push_str("the data documents differ\n");
    }
    let _ = writeln!(page, "{} of {requests} recent requests differ", differences.len().max(*different));
    differences.iter().for_each(|one| difference(one, &mut page));
    page
}

fn difference(Difference { method, path, ours, theirs, rules, .. }: &Difference, page: &mut String) {
    let theirs =
        theirs.error.as_ref().map_or_else(|| cell(&theirs.decision), |error| format!("fails: {error}"));
    let _ = writeln!(page, "    {method} {path}\n      - {ours}\n      + {theirs}");
    let shown = |RuleValue { line, value, .. }: &RuleValue| {
        let value =
            value.as_ref().map(|value| value.as_str().map_or_else(|| value.to_string(), str::to_owned));
        format!("line {line}: {}", or_none(cell(&value)))
    };
    for rule in rules {
        let [ours, theirs] =
            [&rule.ours, &rule.theirs].map(|side| side.as_ref().map_or("missing".to_owned(), shown));
        let _ = writeln!(page, "      rule {}: {ours} → {theirs}", rule.rule);
    }
}

fn or_none(text: String) -> String {
    if text.is_empty() { "none".to_owned() } else { text }
}

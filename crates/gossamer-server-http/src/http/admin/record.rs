//! The record of a request, as the admin API shows it.

use gossamer_server_api::{Fields, api, json, text};
use gossamer_server_routing::decisions::{Chosen, Record, Replica, Verdict};
use serde_json::Map;
use time::format_description::well_known::Rfc3339;

pub(super) fn summary(record: &Record) -> api::DecisionSummary {
    Fields::<api::DecisionSummary> {
        id: record.id.to_string(),
        time: record.time.format(&Rfc3339).unwrap_or_default(),
        method: record.method.to_string(),
        target: record.target.clone(),
        principal: record.principal.to_string(),
        plugin: text(record.selected.as_ref().map(|chosen| &chosen.plugin)),
        action: record.decision.get().map(|decision| api::Decision::from(decision).action),
        status: record.status.as_u16(),
        micros: record.micros,
    }
    .build()
}

/// What was recorded, without all that a replay adds.
pub(super) fn explanation(record: &Record) -> api::Explanation {
    let Record {
        id,
        time,
        method,
        target,
        principal,
        client,
        selected,
        decision,
        trail,
        attempt,
        input,
        replicas,
        routes: _,
        detail,
        status,
        failure,
        micros,
    } = record;
    Fields::<api::Explanation> {
        id: id.to_string(),
        time: time.format(&Rfc3339).unwrap_or_default(),
        method: method.to_string(),
        target: target.clone(),
        principal: principal.to_string(),
        client: text(*client),
        selected: selected.as_ref().map(chosen),
        decision: decision.get().map(Into::into),
        trail: trail.as_deref().map(Into::into),
        attempt: attempt.as_ref().map(json),
        input: input.as_ref().map(json),
        replicas: replicas.iter().map(replica).collect(),
        detail: detail.clone(),
        status: status.as_u16(),
        failure: failure.clone(),
        micros: *micros,
        handler: None,
        replay: None,
        passed_over: None,
        why_not: None,
        rules: None,
        bodies: None,
        lines: None,
        prints: None,
        denied_by: None,
        rules_unknown: None,
        more: Map::new(),
    }
    .build()
}

fn chosen(Chosen { plugin, version, policy, because }: &Chosen) -> api::Selected {
    Fields::<api::Selected> {
        plugin: plugin.to_string(),
        version: version.to_string(),
        policy: policy.to_string(),
        because: because.to_string(),
    }
    .build()
}

fn replica(Replica { node, service, version, verdict }: &Replica) -> api::Replica {
    let (verdict, because) = match verdict {
        Verdict::Chosen { because } => ("chosen", because),
        Verdict::Failed { because } => ("failed", because),
        Verdict::NotNeeded { because } => ("not_needed", because),
    };
    Fields::<api::Replica> {
        node: node.to_string(),
        service: service.to_string(),
        version: version.to_string(),
        verdict: Fields::<api::ReplicaVerdict> { verdict: verdict.to_owned(), because: because.to_string() }
            .build(),
    }
    .build()
}

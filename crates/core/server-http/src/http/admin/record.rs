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
        team: None,
        role: None,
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

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use gossamer_oci::Digest;
    use gossamer_policy::{Answer, Decision, How, Input, Lookup, Trail};
    use gossamer_server_routing::decisions::{Decided, Request};
    use http::{Method, StatusCode};
    use semver::Version;
    use serde_json::Value;

    use super::*;

    fn undecided() -> Record {
        let target = "/artifacts/yum?a=b".to_owned();
        Record::begin(Request { method: Method::GET, target, principal: "admin".into(), client: None })
    }

    fn forwarded() -> Record {
        let policy = Digest::sha256(b"policy");
        let input = Arc::new(Input::new("GET", "/artifacts/yum"));
        let lookup = Lookup::Tags { repository: "a/b".parse().unwrap() };
        let trail = Arc::new(Trail {
            policy,
            input: Arc::clone(&input),
            lookups: Arc::new([(lookup, Answer::Manifest(None))]),
            body_read: true,
            decision: Decision::Forward { key: None },
            micros: 7,
            how: How::Isolated,
        });
        let verdicts = [
            Verdict::Failed { because: "it is down".into() },
            Verdict::Chosen { because: "it is next".into() },
            Verdict::NotNeeded { because: "another answered".into() },
        ];
        let replicas = verdicts.map(|verdict| Replica {
            node: "07".repeat(16).parse().unwrap(),
            service: "127.0.0.1:5001".parse().unwrap(),
            version: Version::new(1, 0, 0),
            verdict,
        });
        Record {
            client: Some("[::1]:4000".parse().unwrap()),
            selected: Some(Chosen {
                plugin: "yum".parse().unwrap(),
                version: Version::new(2, 0, 0),
                policy,
                because: "its path".into(),
            }),
            decision: Decided::of(&trail),
            trail: Some(trail),
            input: Some(input),
            replicas: replicas.to_vec(),
            detail: Some("try again".to_owned()),
            status: StatusCode::BAD_GATEWAY,
            failure: Some("the answer broke off".to_owned()),
            micros: 9,
            ..undecided()
        }
    }

    /// Clients of the releases got the JSON of the record itself.
    #[test]
    fn an_explanation_keeps_the_json_of_its_record() {
        for record in [undecided(), forwarded()] {
            let mut expected = json(&record);
            expected["passed_over"] = Value::Null;
            assert_eq!(json(&explanation(&record)), expected);
        }
    }

    #[test]
    fn a_summary_agrees_with_the_json_of_its_record() {
        for record in [undecided(), forwarded()] {
            let whole = json(&record);
            let shown = json(&summary(&record));
            for key in ["id", "time", "method", "target", "principal", "status", "micros"] {
                assert_eq!(shown[key], whole[key], "{key}");
            }
            assert_eq!(shown["plugin"], whole["selected"]["plugin"]);
            assert_eq!(shown["action"], whole["decision"]["action"]);
        }
    }
}

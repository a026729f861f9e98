//! Clients of the releases got the JSON of the core's own types. The API's types must give them the same.

use std::sync::Arc;

use gossamer_cluster::diagnosis::{Cause, Finding};
use gossamer_oci::Digest;
use gossamer_policy::rollout::{Canary, Command, Ended, Guard, Plan, Verdict};
use gossamer_policy::{
    Answer, BodyOutcome, BodyVerdict, Conflict, Decision, Difference, How, Input, Lookup, Overlap, Owners,
    RuleDifference, RuleOutcome, Side, Trail, Witness,
};
use gossamer_registry::{Collection, Item, Removal, UndoReport};
use serde::Serialize;
use serde_json::json;

use super::*;
use crate::api;

#[track_caller]
fn assert_same_json<'a, Shown: From<&'a Own> + Serialize, Own: Serialize>(own: &'a Own) {
    assert_eq!(json(&Shown::from(own)), json(own));
}

#[track_caller]
fn assert_same_conflict<'a, Own: Serialize + ToString>(own: &'a Own)
where
    api::Conflict: From<&'a Own>,
{
    let mut expected = json(own);
    expected["summary"] = own.to_string().into();
    assert_eq!(json(&api::Conflict::from(own)), expected);
}

fn digest() -> Digest {
    Digest::sha256(b"content")
}

fn decisions() -> [Decision; 5] {
    let repository = "artifacts/yum/epel".parse().unwrap();
    [
        Decision::Blob { repository, digest: digest(), media_type: "a/b".parse().ok(), cache_control: None },
        Decision::Redirect { location: "/elsewhere".to_owned() },
        Decision::Forward { key: None },
        Decision::Deny { status: 403, reason: "no".to_owned() },
        Decision::NotFound { reason: "gone".to_owned() },
    ]
}

#[test]
fn decisions_and_their_trails_keep_their_json() {
    for decision in decisions() {
        assert_same_json::<api::Decision, _>(&decision);
        let lookup = Lookup::Tags { repository: "a/b".parse().unwrap() };
        assert_same_json::<api::Trail, _>(&Trail {
            policy: digest(),
            input: Arc::new(Input::new("GET", "/artifacts/yum")),
            lookups: Arc::new([(lookup, Answer::Manifest(None))]),
            body_read: true,
            decision,
            micros: 7,
            how: How::Isolated,
        });
    }
    let verdicts = [
        BodyVerdict::Held,
        BodyVerdict::Failed { line: 4, condition: "a == b".to_owned() },
        BodyVerdict::NotReached { held: 2 },
        BodyVerdict::Unknown { because: "unread".to_owned() },
    ];
    for verdict in verdicts {
        assert_same_json::<api::RuleBody, _>(&BodyOutcome { rule: "allow".to_owned(), line: 3, verdict });
    }
}

#[test]
fn conflicts_keep_their_json_and_gain_a_summary() {
    let plugin = || "yum".parse().unwrap();
    let media_type = || "a/b".parse().unwrap();
    let side = |line| {
        let decision = Decision::Forward { key: Some("a/b".to_owned()) };
        Box::new(Side {
            plugin: plugin(),
            policy: digest(),
            decision,
            rules: vec![("output".to_owned(), line)],
        })
    };
    let witness = |accept| Witness { method: "GET".to_owned(), path: "/a".to_owned(), accept };
    assert_same_conflict(&Conflict::MediaType { media_type: media_type(), plugins: [plugin()].into() });
    let version = "1.0.0".parse().unwrap();
    assert_same_conflict(&Conflict::Version { plugin: plugin(), version, policies: [digest()].into() });
    assert_same_conflict(&Overlap::Ambiguous {
        first: side(1),
        second: side(2),
        witness: witness(Vec::new()),
    });
    assert_same_conflict(&Overlap::Claimed {
        media_type: media_type(),
        first: side(1),
        second: side(2),
        witness: witness(vec![media_type()]),
    });
    assert_same_conflict(&Overlap::Trespass {
        by: side(1),
        repository: "a/b".parse().unwrap(),
        owner: plugin(),
        owners: Owners::Rule { side: side(2), witness: witness(Vec::new()) },
        witness: witness(Vec::new()),
    });
}

#[test]
fn plans_and_differences_keep_their_json() {
    let version = |text: &str| text.parse::<semver::Version>().unwrap();
    assert_same_json::<api::Plan, _>(&Plan::default());
    for (verdict, counts_anonymous) in [(Verdict::Promoted, false), (Verdict::RolledBack, true)] {
        let guard =
            Guard { counts_anonymous, promote_after_ms: counts_anonymous.then_some(9), ..Guard::default() };
        assert_same_json::<api::Plan, _>(&Plan {
            pin: Some(version("1.0.0")),
            previous: Some(version("0.9.0")),
            shadow: Some(version("3.0.0")),
            canary: Some(Canary { version: version("2.0.0"), percent: 5.try_into().unwrap(), guard }),
            ended: Some(Ended { version: version("1.5.0"), verdict, reason: "why".to_owned() }),
        });
    }
    let [ours, theirs, ..] = decisions();
    for theirs in [Ok(theirs), Err("it failed".to_owned())] {
        let outcome = RuleOutcome { name: "file".to_owned(), line: 2, value: Some(json!(1)) };
        assert_same_json::<api::Difference, _>(&Difference {
            method: "GET".to_owned(),
            path: "/a".to_owned(),
            ours: ours.clone(),
            theirs,
            rules: vec![RuleDifference { rule: "file".to_owned(), ours: Some(outcome), theirs: None }],
        });
    }
}

#[test]
fn reports_keep_their_json() {
    let items = [Item::Tag("latest".parse().unwrap()), Item::Manifest(digest()), Item::Blob(digest())];
    let removals = items.map(|item| Removal { repository: "a/b".parse().unwrap(), item, reason: "old" });
    let mut collection = Collection::default();
    collection.report.removals = removals.to_vec();
    collection.orphan_bytes = 1;
    collection.orphans_waiting = 2;
    collection.orphans_waiting_bytes = 3;
    collection.uploads = 4;
    collection.upload_bytes = 5;
    assert_eq!(json(&api::Collection::from(collection.clone())), json(&collection));
    let mut undone = UndoReport::default();
    undone.removals = removals.to_vec();
    assert_eq!(json(&api::Restored::from(undone.clone())), json(&undone));
    assert_same_json::<api::Finding, _>(&Finding {
        cause: Cause::OneWayLink,
        confidence: 90,
        nodes: vec!["07".repeat(16).parse().unwrap()],
        evidence: vec!["seen".to_owned()],
        advice: "look".to_owned(),
    });
}

#[test]
fn a_command_gets_the_defaults_of_its_guard_and_names_an_invalid_field() {
    let canary = |version: &str, percent| {
        let guard = api::Guard { requests_min: Some(3), ..api::Guard::default() };
        Command::try_from(api::PolicyCommand::Canary { version: version.to_owned(), percent, guard })
    };
    let Ok(Command::Canary(valid)) = canary("1.0.0", 5) else { panic!("not a canary") };
    assert_eq!(valid.guard, Guard { requests_min: 3, ..Guard::default() });
    assert!(canary("one", 5).unwrap_err().starts_with("version: "));
    assert!(canary("1.0.0", 101).unwrap_err().starts_with("percent: "));
}

//! Tests of the `mesh` section of a manifest, and of the errors for invalid ones.

use std::path::Path;

use gossamer_events::subscription::Subscription;
use serde_json::{Value, json};

use super::{MeshConfig, MeshDocument};

fn read(document: Value, directory: &Path) -> Result<MeshConfig, String> {
    let document: MeshDocument = serde_json::from_value(document).map_err(|error| error.to_string())?;
    MeshConfig::read(document, "notes", directory).map_err(|error| error.to_string())
}

#[test]
fn a_version_is_enough_and_everything_is_forwarded_then() {
    let mesh_config = read(json!({"version": "1.2.0"}), Path::new("/")).unwrap();
    assert_eq!(mesh_config.declaration.name.as_str(), "notes");
    assert!(mesh_config.declaration.policy.module.contains("\"found\": true"));
    assert!(mesh_config.events.is_none() && mesh_config.address.is_none());
}

#[test]
fn policy_and_media_types_come_from_files_beside_the_manifest() {
    let home = tempfile::tempdir().unwrap();
    std::fs::write(home.path().join("types"), "# ours\napplication/vnd.note.v1+json\n\n").unwrap();
    std::fs::write(home.path().join("notes.rego"), "package router\n").unwrap();
    let document = json!({"version": "1.0.0", "media_types": "types", "policy": "notes.rego"});
    let mesh_config = read(document, home.path()).unwrap();
    let media_types: Vec<_> = mesh_config.declaration.media_types.iter().map(ToString::to_string).collect();
    assert_eq!(media_types, ["application/vnd.note.v1+json"]);
    assert_eq!(mesh_config.declaration.policy.module, "package router\n");
}

#[test]
fn what_is_wrong_is_said_with_its_key() {
    for (document, says) in [
        (json!({"version": "one"}), "mesh.version: \"one\""),
        (json!({"version": "1.0.0", "plugin": "Notes"}), "mesh.plugin: \"Notes\""),
        (json!({"version": "1.0.0", "media_types": ["x"]}), "mesh.media_types: \"x\""),
        (json!({"version": "1.0.0", "policy": "gone.rego"}), "mesh.policy: cannot read /nowhere/gone.rego"),
        (
            json!({"version": "1.0.0", "events": "events"}),
            "mesh.events: \"events\": a path must begin with a slash",
        ),
        (
            json!({"version": "1.0.0", "events": {"path": "/", "concurrency": 0}}),
            "mesh.events.concurrency: 0 is not",
        ),
        (json!({"version": "1.0.0", "events": {"path": "/", "concurrency": 65}}), "from 1 to 64"),
        (json!({"version": "1.0.0", "events": {"path": "/", "from": "today"}}), "expected `log` or `now`"),
        (json!({"version": "1.0.0", "address": "10.0.0.1:80"}), "not on the loopback interface"),
        (json!({"version": "1.0.0", "medai_types": []}), "unknown field `medai_types`"),
    ] {
        let error = read(document, Path::new("/nowhere")).unwrap_err();
        assert!(error.contains(says), "{error}");
    }
}

#[test]
fn a_format_decides_media_types_and_policy() {
    let with = |key: &str, value: Value| {
        let mut document = json!({"version": "1.0.0", "format": {}});
        document[key] = value;
        read(document, Path::new("/nowhere"))
    };
    let declaration = with("plugin", json!("charts")).unwrap().declaration;
    assert_eq!(declaration.media_types[0].as_str(), "application/vnd.gossamer.charts.file.v1");
    assert!(declaration.policy.data.contains("charts"));
    for (keys, value) in [
        (&["media_types", "policy", "policy_data", "events"][..], json!("/a")),
        (&["media_types", "repositories", "kinds"], json!(["a/b"])),
        (&["backfill"], json!(true)),
    ] {
        for key in keys {
            assert!(with(key, value.clone()).unwrap_err().starts_with(&format!("mesh.{key}: with `format`")));
        }
    }
    for (format, says) in [
        (json!(true), "format: expected a table"),
        (json!({"name": "other"}), "format.name"),
        (json!({"lable": ""}), "unknown field `lable`"),
        (json!({"checksums": ["crc"]}), "mesh.format: the checksum"),
        (json!({"answer_seconds": 0}), "format.answer_seconds"),
        (json!({"unpack": [{"paths": ["/*.tgz"], "archive": "tar"}]}), "must begin with neither"),
        (json!({"unpack": [{"paths": ["*"], "archive": "rar"}]}), "format.unpack: unknown variant"),
    ] {
        let error = with("format", format).unwrap_err();
        assert!(error.contains(says), "{error}");
    }
}

#[test]
fn a_subscription_joins_the_data_of_the_policy_and_claims_nothing() {
    let home = tempfile::tempdir().unwrap();
    std::fs::write(home.path().join("data.json"), r#"{"own": 1}"#).unwrap();
    let document = json!({
        "version": "1.0.0", "events": "/events", "policy_data": "data.json",
        "subscribe": {"repositories": ["npm/**"], "derived": false},
    });
    let declaration = read(document, home.path()).unwrap().declaration;
    assert!(declaration.media_types.is_empty() && declaration.repositories.is_empty());
    let subscription = json!({"media_types": [], "repositories": ["npm/**"], "derived": false});
    let data: Value = serde_json::from_str(&declaration.policy.data).unwrap();
    assert_eq!(data, json!({"own": 1, "dev.gossamer.subscribe": subscription}));
}

#[test]
fn an_empty_subscription_is_for_everything_and_a_missing_one_for_nothing() {
    let subscription = |document: Value| {
        let declaration = read(document, Path::new("/nowhere")).unwrap().declaration;
        Subscription::of_data(&declaration.policy.data).unwrap()
    };
    let empty = json!({"version": "1.0.0", "events": "/events", "subscribe": {}});
    assert_eq!(subscription(empty), Some(Subscription::default()));
    assert_eq!(subscription(json!({"version": "1.0.0", "events": "/events"})), None);
}

#[test]
fn a_subscription_that_cannot_work_is_refused_with_a_reason() {
    let home = tempfile::tempdir().unwrap();
    std::fs::write(home.path().join("list.json"), "[]").unwrap();
    std::fs::write(home.path().join("twice.json"), r#"{"dev.gossamer.subscribe": {}}"#).unwrap();
    let too_many = vec!["team/a"; 65];
    for (key, value, says) in [
        ("events", Value::Null, "mesh.subscribe: set `mesh.events`"),
        ("subscribe", json!({"repositories": ["Team"]}), "\"Team\": a pattern is a repository name"),
        ("subscribe", json!({"media_types": ["text"]}), "\"text\": a media type must have"),
        ("subscribe", json!({"repositoris": []}), "unknown field `repositoris`"),
        ("subscribe", json!(true), "a table with media_types, repositories or derived"),
        ("subscribe", json!({"repositories": too_many}), "mesh.subscribe: a subscription has at most 64"),
        ("policy_data", json!("list.json"), "mesh.subscribe: the policy's data must be a JSON object"),
        ("policy_data", json!("twice.json"), "keep only one of the two"),
    ] {
        let mut document = json!({"version": "1.0.0", "events": "/events", "subscribe": {}});
        document[key] = value;
        let error = read(document, home.path()).unwrap_err();
        assert!(error.contains(says), "{error}");
    }
    let error = read(json!({"version": "1.0.0", "format": {}, "subscribe": {}}), home.path()).unwrap_err();
    assert!(error.starts_with("mesh.subscribe: with `format`"), "{error}");
}

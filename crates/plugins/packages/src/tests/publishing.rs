//! What the host does with a repository's own packages: concurrent uploads, promotion, retention and settings.

use std::time::Duration;

use futures::future::join_all;
use gossamer_sdk::Digest;
use gossamer_test_stores::packages::npm_tarball;
use serde_json::json;

use super::npm::{publish, publish_as, versions};
use super::{Instance, as_time_passes};
use crate::Npm;

/// In `test`, `app` has 1.2.0 with the tag `lts`, 1.8.0, 1.9.0 and 1.10.0.
async fn with_versions() -> Instance {
    let npm = Instance::start::<Npm>().await;
    publish_as(&npm, "test/app", "1.2.0", "", "lts").await.ok();
    for version in ["1.8.0", "1.9.0", "1.10.0"] {
        publish(&npm, "test/app", version, "apples").await.ok();
    }
    npm
}

#[tokio::test(start_paused = true)]
async fn concurrent_publishes_at_two_instances_lose_nothing() {
    let first = Instance::start::<Npm>().await;
    let second = Instance::start_on::<Npm>(&first.registry).await;
    let instances = || [&first, &second].into_iter().cycle();
    let all = Vec::from_iter((1..=40).map(|number| format!("1.0.{number}")));
    let publishes = instances().zip(&all).map(|(npm, version)| publish(npm, "team/many", version, ""));
    for answer in as_time_passes(join_all(publishes)).await {
        answer.ok();
    }
    let third = Instance::start_on::<Npm>(&first.registry).await;
    for npm in [&first, &second, &third] {
        assert_eq!(versions(npm, "team/many").await, all);
    }

    let notes = ["a", "b", "c", "d", "e", "f", "g", "h"];
    let race = instances().zip(notes).map(|(npm, note)| publish(npm, "team/race", "1.0.0", note));
    let answers = as_time_passes(join_all(race)).await;
    let winners = Vec::from_iter(notes.iter().zip(answers).filter(|(_, answer)| answer.status != 409));
    let [(note, answer)] = winners.as_slice() else { panic!("{} were not refused", winners.len()) };
    answer.ok();
    assert_eq!(third.get("team/race/-/race-1.0.0.tgz").await.ok(), npm_tarball("race", "1.0.0", note));
}

#[tokio::test(start_paused = true)]
async fn an_index_is_revalidated_until_it_changes() {
    let npm = with_versions().await;
    let first = npm.get("test/app").await;
    let known = [("if-none-match", first.header("etag"))];
    assert_eq!(npm.send("GET", "test/app", &known, "").await.status, 304);
    publish(&npm, "test/app", "2.0.0", "").await.ok();
    assert_eq!(npm.send("GET", "test/app", &known, "").await.status, 200);
}

#[tokio::test(start_paused = true)]
async fn the_content_of_a_refused_upload_is_not_stored() {
    let npm = with_versions().await;
    publish(&npm, "test/app", "1.8.0", "other").await.is_refused(409, "never changes");
    let part = "artifacts/npm/test/files".parse().unwrap();
    for (note, is_stored) in [("apples", true), ("other", false)] {
        let digest = Digest::sha256(&npm_tarball("app", "1.8.0", note));
        assert_eq!(npm.registry.client().blob(&part, &digest).await.unwrap().is_some(), is_stored, "{note}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_promotion_is_refused_as_a_whole_where_an_upload_would_be() {
    let npm = with_versions().await;
    publish(&npm, "test/lib", "1.0.0", "").await.ok();
    publish(&npm, "stable/lib", "1.0.0", "other").await.ok();
    npm.promote("test", "stable", &[]).await.is_refused(409, "never changes");
    npm.get("stable/app").await.is_refused(404, "");
    npm.promote("test", "stable", &["app@3.0.0"]).await.is_refused(404, "app@3.0.0");

    npm.delete("stable", json!({ "package": "lib" })).await.ok();
    npm.promote("test", "stable", &["lib"]).await.is_refused(409, "was published and deleted");
    npm.delete("stable", json!({ "package": "lib", "forget": true })).await.ok();
    npm.promote("test", "stable", &["lib", "app@1.[89].*"]).await.ok();
    assert_eq!(versions(&npm, "stable/app").await, ["1.8.0", "1.9.0"]);
}

#[tokio::test(start_paused = true)]
async fn retention_spares_a_tagged_version_and_follows_each_upload() {
    let npm = with_versions().await;
    npm.keep("test", 2).await;
    assert_eq!(versions(&npm, "test/app").await, ["1.2.0", "1.9.0", "1.10.0"]);
    publish_as(&npm, "test/app", "1.8.0", "other", "old").await.is_refused(409, "cannot be used again");

    assert_eq!(npm.plugin.own("artifacts/npm/test", 1).await, 200);
    npm.registry.tell(npm.plugin.service());
    publish(&npm, "test/app", "1.11.0", "Pears").await.ok();
    npm.plugin.handled(npm.registry.head()).await.unwrap();
    assert_eq!(versions(&npm, "test/app").await, ["1.2.0", "1.9.0", "1.10.0", "1.11.0"]);
    let trimmed = async {
        while versions(&npm, "test/app").await != ["1.2.0", "1.10.0", "1.11.0"] {
            tokio::time::sleep(Duration::from_millis(500)).await;
        }
    };
    as_time_passes(tokio::time::timeout(Duration::from_secs(120), trimmed)).await.unwrap();

    let found = npm.call("GET", "packages", "test", json!({ "words": "pears" })).await.json();
    assert_eq!(found["total"], 1);
    assert_eq!(found["packages"][0]["name"], "app");
}

#[tokio::test(start_paused = true)]
async fn a_promotion_changes_no_version_of_the_target_and_is_incomplete_only_on_request() {
    let npm = with_versions().await;
    npm.promote("test", "stable", &["app@1.[89].*", "app@1.10.0"]).await.ok();
    npm.put("stable/app", r#"{"versions": {"1.10.0": {"deprecated": "no"}}}"#).await.ok();
    publish(&npm, "test/app", "1.11.0", "").await.ok();
    npm.keep("test", 2).await;

    let fields = json!({ "from": "artifacts/npm/stable", "allow_incomplete": true });
    let warning = npm.call("POST", "promote", "test", fields).await.json()["warning"].to_string();
    for part in ["app@1.8.0 was deleted", "app@1.10.0 keeps its other state", "latest stays at 1.11.0"] {
        assert!(warning.contains(part), "{warning}");
        npm.promote("stable", "test", &[]).await.is_refused(409, part);
    }
    npm.promote("stable", "test", &["app@1.8.0"]).await.is_refused(409, "not among the 2 highest");
    npm.keep("test", 9).await;
    npm.promote("stable", "test", &["app@1.8.0"]).await.ok();
    assert_eq!(versions(&npm, "test/app").await, ["1.2.0", "1.8.0", "1.10.0", "1.11.0"]);
    assert_eq!(npm.get("test/app/latest").await.json()["version"], "1.11.0");
    npm.keep("test", 2).await;
    assert_eq!(versions(&npm, "test/app").await, ["1.2.0", "1.10.0", "1.11.0"]);
}

#[tokio::test(start_paused = true)]
async fn a_setting_without_effect_is_refused() {
    let npm = Instance::start::<Npm>().await;
    for (settings, cause) in [
        (json!({ "options": { "colour": "red" } }), "no option"),
        (json!({ "reserved": ["app@1"] }), "only whole packages"),
    ] {
        npm.call("PUT", "settings", "team", json!({ "settings": settings })).await.is_refused(400, cause);
    }
}

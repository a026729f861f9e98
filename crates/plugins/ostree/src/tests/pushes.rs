//! A push publishes its refs with their objects, deltas and signatures, or nothing.

use std::time::Duration;

use axum::http::Method;
use gossamer_sdk::budget::UPLOADS;
use serde_json::json;
use tokio::time::Instant;

use super::{Archive, BUDGET, Instance, PLUGIN_KEY, UPSTREAM_KEY, assert_refused, assert_warns, outcome};
use crate::summaries::{SIGNATURE, SUMMARY};

#[tokio::test(start_paused = true)]
async fn no_push_takes_the_signature_from_a_summary() {
    let depot = Instance::start().await;
    let signed = Archive::of(&["main"]);
    let mut unsigned = signed.clone();
    unsigned.files.remove(SIGNATURE);
    depot.push("os", &unsigned).await.unwrap();
    depot.assert_is_copy("os", &unsigned).await;
    depot.push("os", &signed).await.unwrap();

    let mut more = signed.clone();
    more.commit("unlisted");
    more.files.extend(signed.files.clone());
    assert_refused(depot.push("os", &more).await, "no key to sign");
    more.files.remove(SIGNATURE);
    assert_refused(depot.push("os", &more).await, "has a signed summary");
    let mut stale = signed.clone();
    stale.commit("main");
    stale.files.insert(SIGNATURE.to_owned(), signed.files[SIGNATURE].clone());
    assert_refused(depot.push("os", &stale).await, "belongs to another summary");
    depot.assert_is_copy("os", &signed).await;

    depot.upload("os", "refs/heads/unlisted", &more.files["refs/heads/unlisted"]).await;
    assert_refused(depot.push("os", &more).await, "no key to sign");
    depot.assert_finding("signed-summary-outdated", "ostree/os");
}

#[tokio::test(start_paused = true)]
async fn a_push_that_lacks_an_object_or_a_part_of_a_delta_moves_no_ref() {
    let depot = Instance::start().await;
    let before = Archive::of(&["main"]);
    depot.push("os", &before).await.unwrap();
    let mut after = before.clone();
    after.commit("main");
    for (repository, ending, cause) in
        [("fresh", "/0", "static delta"), ("os", ".filez", ".filez, which is missing")]
    {
        let mut lacking = after.clone();
        lacking.files.remove(&after.path_of("main", ending));
        assert_refused(depot.push(repository, &lacking).await, cause);
    }
    assert_eq!(depot.file("fresh", SUMMARY).await, None);
    depot.assert_is_copy("os", &before).await;
}

#[tokio::test(start_paused = true)]
async fn a_ref_that_was_uploaded_without_its_objects_is_left_out_of_the_summary() {
    let depot = Instance::start().await;
    let archive = Archive::of(&["old"]);
    depot.push("keyed", &Archive::of(&["main"])).await.unwrap();
    let hollow = Archive::of(&["hollow"]);
    for path in [&hollow.path_of("hollow", ".commit"), "refs/heads/hollow"] {
        depot.upload("keyed", path, &hollow.files[path]).await;
    }
    assert_warns(depot.push("keyed", &archive).await, "left out: hollow");
    depot.assert_serves("keyed", &archive, "old").await;
    assert!(depot.is_signed_by("keyed", PLUGIN_KEY).await);
}

#[tokio::test(start_paused = true)]
async fn an_unusable_key_stops_a_push_that_needs_a_new_summary_and_is_reported() {
    let depot = Instance::start().await;
    let archive = Archive::of(&["main"]);
    depot.push("keyed", &archive).await.unwrap();
    depot.give_key("keyed", "broken");
    assert_refused(depot.push("keyed", &Archive::of(&["old"])).await, "lacks a usable signing key");
    depot.assert_finding("signing-key-missing", "keyed.asc");
    depot.assert_is_copy("keyed", &archive).await;
}

#[tokio::test(start_paused = true)]
async fn flatpaks_of_another_build_need_a_key_and_the_same_collection() {
    let depot = Instance::start().await;
    let build = |name: &str, collection| {
        let mut archive = Archive::of(&[&format!("runtime/org.example.{name}/x86_64/stable")]);
        archive.collection = Some(collection);
        archive.summarise(UPSTREAM_KEY);
        archive.index();
        archive
    };
    let base = build("Base", "org.example.Apps");
    for repository in ["apps", "keyed"] {
        depot.push(repository, &base).await.unwrap();
    }
    assert_refused(depot.push("apps", &build("More", "org.example.Apps")).await, "no key to sign");
    let refs = depot.call(Method::GET, "/refs", "apps", json!({})).await.unwrap();
    assert!(!refs.to_string().contains("More"), "{refs}");
    depot.assert_is_copy("apps", &base).await;
    let foreign = build("Foreign", "org.example.Foreign");
    assert_refused(depot.push("keyed", &foreign).await, "collection org.example.Foreign");
}

#[tokio::test(start_paused = true)]
async fn while_the_budget_of_memory_is_used_up_a_call_waits_and_then_gets_503() {
    let _alone = BUDGET.write().await;
    let depot = Instance::start_with(None).await;
    let before = Archive::of(&["main"]);
    depot.push("os", &before).await.unwrap();
    let mut after = before.clone();
    after.commit("main");

    let others = [UPLOADS.reserve(320 << 20).await, UPLOADS.reserve(320 << 20).await];
    let began = Instant::now();
    let answer = depot.ask(Method::GET, "api/v1/repository/refs?repository=artifacts/ostree/os", "").await;
    assert!(began.elapsed() >= Duration::from_secs(20));
    assert_eq!(answer.status(), 503);
    assert_eq!(answer.headers()["retry-after"], "1");
    assert_refused(outcome(answer).await, "too many large files of metadata");
    assert_refused(depot.push("os", &after).await, "too many large files of metadata");
    depot.assert_is_copy("os", &before).await;

    drop(others);
    depot.push("os", &after).await.unwrap();
    depot.assert_is_copy("os", &after).await;
}

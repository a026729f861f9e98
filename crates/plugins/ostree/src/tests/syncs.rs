//! A sync publishes a verified state of the upstream, or nothing.

use axum::http::Method;
use gossamer_test_stores::Reply;
use serde_json::json;

use super::{Archive, Instance, PLUGIN_KEY, UPSTREAM_KEY, assert_refused, assert_warns};
use crate::delta::Delta;
use crate::summaries::SIGNATURE;

const APP: &str = "app/org.example.App/x86_64/stable";
const OLD: &str = "runtime/org.example.Old/x86_64/stable";

#[tokio::test(start_paused = true)]
async fn a_sync_begins_again_if_the_upstream_deletes_what_it_is_downloading() {
    let depot = Instance::start().await;
    let next = Archive::of(&["x", "y"]);
    depot.offer(&Archive::of(&["pruned"]));
    depot.upstream.put_all_at(".dirtree", next.replies());
    depot.mirror("os", json!({ "max_delete_percent": 40 })).await.unwrap();
    depot.assert_is_copy("os", &next).await;
    assert_eq!(depot.file("os", "refs/heads/pruned").await, None);
}

#[tokio::test(start_paused = true)]
async fn a_sync_publishes_one_state_of_an_unreliable_upstream() {
    let depot = Instance::start().await;
    let older = Archive::of(&["main"]);
    let mut newer = older.clone();
    newer.commit("main");
    for seed in 1..=6 {
        let repository = format!("seed-{seed}");
        depot.upstream.be_unreliable(seed);
        depot.offer(&older);
        depot.upstream.put_all_at(".filez", newer.replies());
        depot.follow(&repository, json!({ "no_gpg_verify": true })).await;
        depot.sync(&repository, json!({})).await.unwrap_or_else(|error| panic!("seed {seed}: {error}"));
        depot.assert_is_copy(&repository, &older).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_refused_signature_stops_a_sync_and_one_damaged_download_does_not() {
    let depot = Instance::start().await;
    let archive = Archive::of(&["main"]);
    depot.offer(&archive);
    depot.upstream.put_reply(SIGNATURE, Reply::status(403));
    assert_refused(depot.mirror("os", json!({})).await, "403 Forbidden for summary.sig");

    let object = archive.path_of("main", ".filez");
    let mut damaged = archive.replies();
    damaged.insert(object.clone(), Reply::ok("<html>Sorry</html>"));
    depot.offer(&archive);
    depot.upstream.put_all_at(".filez", damaged);
    depot.upstream.put_all_at(".filez", archive.replies());
    depot.sync("os", json!({})).await.unwrap();
    assert_eq!(depot.upstream.count(&object), 2);
    depot.assert_is_copy("os", &archive).await;
}

#[tokio::test(start_paused = true)]
async fn a_damaged_or_unsigned_commit_moves_no_ref_and_a_sync_changes_no_copy() {
    let depot = Instance::start().await;
    let mut before = Archive::of(&["main"]);
    before.commit("main");
    depot.offer(&before);
    depot.mirror("os", json!({ "depth": -1 })).await.unwrap();
    depot.promote("os", "stable", json!({})).await.unwrap();
    depot.snapshot("os", "then").await;

    let mut after = before.clone();
    after.commit("main");
    depot.offer(&after);
    depot.upstream.remove(&after.path_of("main", ".commitmeta"));
    assert_refused(depot.sync("os", json!({})).await, "is refused");
    depot.offer(&after);
    let object = after.path_of("main", ".filez");
    let content = &after.files[&object];
    depot.upstream.put(&object, &content[..content.len() - 4]);
    assert_refused(depot.sync("os", json!({})).await, "does not match its checksum");
    depot.assert_is_copy("os", &before).await;

    depot.offer(&after);
    depot.sync("os", json!({})).await.unwrap();
    for (repository, archive) in [("os", &after), ("stable", &before), ("then", &before)] {
        depot.assert_is_copy(repository, archive).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_mirror_with_a_verified_summary_takes_none_with_a_wrong_signature_or_without_one() {
    let depot = Instance::start().await;
    let before = Archive::of(&["x"]);
    depot.offer(&before);
    depot.push("keyed", &Archive::of(&["own"])).await.unwrap();
    for repository in ["os", "keyed"] {
        depot.mirror(repository, json!({})).await.unwrap();
    }

    let mut after = before.clone();
    after.commit("x");
    depot.offer(&after);
    depot.upstream.put(SIGNATURE, &before.files[SIGNATURE]);
    assert_refused(depot.sync("os", json!({})).await, "summary.sig is refused");
    depot.upstream.remove(SIGNATURE);
    assert_refused(depot.sync("os", json!({})).await, "has a signed summary");
    assert_refused(depot.sync("keyed", json!({})).await, "no longer signed with a trusted key");
    depot.assert_is_copy("os", &before).await;
    depot.assert_serves("keyed", &before, "x").await;
}

#[tokio::test(start_paused = true)]
async fn a_mirror_of_some_refs_has_no_signature_without_a_key_and_says_so() {
    let depot = Instance::start().await;
    let archive = Archive::of(&["x", "y"]);
    depot.offer(&archive);
    assert_warns(depot.mirror("part", json!({ "refs": ["x"] })).await, "is not signed");
    depot.assert_serves("part", &archive, "x").await;
    assert_eq!(depot.file("part", SIGNATURE).await, None);
    depot.assert_finding("summary-incomplete", "ostree/part: The new summary is not signed");
}

#[tokio::test(start_paused = true)]
async fn the_plugin_signs_no_ref_from_a_summary_that_a_sync_could_not_verify() {
    let depot = Instance::start().await;
    let own = Archive::of(&["own"]);
    let mut archive = Archive::of(&["x", "y"]);
    archive.summarise(PLUGIN_KEY);
    depot.offer(&archive);
    depot.give_key("doubt", PLUGIN_KEY);
    assert_warns(depot.mirror("doubt", json!({ "refs": ["x"] })).await, "its summary is not");
    assert_warns(depot.push("doubt", &own).await, "could not verify");
    assert_eq!(depot.file("doubt", SIGNATURE).await, None);

    depot.push("keyed", &own).await.unwrap();
    assert_refused(depot.promote("doubt", "keyed", json!({ "names": ["x"] })).await, "could not verify");
}

#[tokio::test(start_paused = true)]
async fn static_deltas_follow_the_upstream_and_a_damaged_one_is_left_out() {
    let depot = Instance::start().await;
    let mut archive = Archive::of(&["x", "y", "z"]);
    depot.offer(&archive);
    depot.mirror("os", json!({})).await.unwrap();
    archive.put_delta(Delta { from: None, to: archive.refs["z"] }, true);
    depot.offer(&archive);
    depot.sync("os", json!({})).await.unwrap();
    depot.assert_is_copy("os", &archive).await;

    archive.has_deltas_only_in_indexes = true;
    archive.commit("x");
    depot.offer(&archive);
    let superblock = archive.path_of("x", "/superblock");
    depot.upstream.put(&archive.path_of("x", "/0"), "damaged");
    let status = depot.sync("os", json!({})).await.unwrap();
    assert!(status["skipped"].to_string().contains("/0 does not match its checksum"), "{status}");
    assert_eq!(depot.file("os", &superblock).await, None);
    assert_eq!(depot.file("os", "refs/heads/x").await.as_ref(), archive.files.get("refs/heads/x"));
    let status = depot.mirror("lean", json!({ "no_static_deltas": true })).await.unwrap();
    assert_eq!(status.get("skipped"), None);
    assert_eq!(depot.file("lean", &archive.path_of("y", "/superblock")).await, None);

    archive.put_delta(Delta { from: None, to: archive.refs["y"] }, true);
    depot.offer(&archive);
    depot.sync("os", json!({})).await.unwrap();
    depot.assert_is_copy("os", &archive).await;
}

#[tokio::test(start_paused = true)]
async fn a_sync_asks_before_it_deletes_many_refs_and_deletes_none_that_were_pushed() {
    let depot = Instance::start().await;
    let own = Archive::of(&["own"]);
    let before = Archive::of(&["x", "y", "z"]);
    depot.offer(&before);
    depot.push("keyed", &own).await.unwrap();
    for repository in ["os", "keyed"] {
        depot.mirror(repository, json!({})).await.unwrap();
    }

    let mut after = before.clone();
    after.delete("y");
    after.delete("z");
    depot.offer(&after);
    let refused = depot.sync("os", json!({ "max_delete_percent": 40 })).await;
    assert_refused(refused, "refs y, z: the sync would delete 2 of 3");
    depot.assert_is_copy("os", &before).await;
    for repository in ["os", "keyed"] {
        depot.sync(repository, json!({ "max_delete_percent": 40, "allow_deletions": true })).await.unwrap();
        assert_eq!(depot.file(repository, "refs/heads/z").await, None);
    }
    depot.assert_is_copy("os", &after).await;
    depot.assert_serves("keyed", &own, "own").await;
    assert!(depot.is_signed_by("keyed", PLUGIN_KEY).await);
}

#[tokio::test(start_paused = true)]
async fn flatpaks_index_goes_with_the_refs_through_syncs_promotions_and_snapshots() {
    let depot = Instance::start().await;
    let mut first = Archive::of(&[APP, OLD]);
    first.index();
    depot.offer(&first);
    depot.mirror("apps", json!({})).await.unwrap();
    depot.snapshot("apps", "then").await;
    depot.promote("apps", "stable", json!({})).await.unwrap();
    depot.assert_is_copy("stable", &first).await;

    let mut second = first.clone();
    second.delete(OLD);
    second.commit(APP);
    second.index();
    depot.offer(&second);
    depot.sync("apps", json!({})).await.unwrap();
    let refs = depot.call(Method::GET, "/refs", "apps", json!({})).await.unwrap();
    assert_eq!(refs["refs"], json!([{ "name": APP, "commit": second.refs[APP].hex() }]));
    assert_refused(depot.promote("apps", "stable", json!({})).await, "--allow-deletions");
    let promoted = depot.promote("apps", "stable", json!({ "allow_deletions": true })).await.unwrap();
    assert_eq!(promoted["deleted"], json!([format!("refs/heads/{OLD}")]));
    for (repository, archive) in [("apps", &second), ("stable", &second), ("then", &first)] {
        depot.assert_is_copy(repository, archive).await;
    }
    assert!(depot.is_signed_by("stable", UPSTREAM_KEY).await);
}

#[tokio::test(start_paused = true)]
async fn flatpaks_are_not_mirrored_without_a_signature_or_without_a_part_of_their_index() {
    let depot = Instance::start().await;
    let mut archive = Archive::of(&[APP, OLD]);
    archive.index();
    depot.offer(&archive);
    assert_refused(depot.mirror("some", json!({ "refs": [APP] })).await, &format!("also lists {OLD}"));

    archive.files.retain(|path, _| !path.ends_with(".gz"));
    depot.offer(&archive);
    assert_refused(depot.mirror("torn", json!({})).await, "--skip-unreadable");
}

//! Which of an upstream's packages the host withholds: local and reserved names, and young versions.

use std::time::Duration;

use futures::future::join_all;
use serde_json::json;

use super::npm::{offer, public, publish, versions, with_upstream};
use super::{DAY, HOUR, Instance, as_time_passes, assert_never_asked, grow_a_second_older};
use crate::Npm;

#[tokio::test(start_paused = true)]
async fn a_minimum_age_holds_for_what_was_fetched_before_and_in_an_outage() {
    let (npm, upstream) = with_upstream().await;
    offer(&upstream, "pad", &[("1.1.0", 9 * DAY), ("1.2.0", 2 * DAY), ("1.3.0", DAY)]);
    let rules = json!({
        "minimum_age_seconds": (3 * DAY).as_secs(), "age_exceptions": ["pad@1.3.0"], "reserved": ["@acme/*"],
    });
    npm.set("team", rules).await;
    assert_eq!(versions(&npm, "team/pad").await, ["1.1.0", "1.3.0"]);
    npm.get("team/pad/-/pad-1.2.0.tgz").await.is_refused(403, "minimum age");
    npm.get("team/@acme/ui").await.is_refused(404, "local or reserved");
    for version in ["1.1.0", "1.3.0"] {
        assert_eq!(npm.get(&format!("team/pad/-/pad-{version}.tgz")).await.ok(), public("pad", version));
    }
    assert_never_asked(&upstream, &["acme", "1.2.0"]);

    upstream.go_down();
    npm.set("team", json!({ "age_exceptions": [] })).await;
    let empty = Instance::start_on::<Npm>(&npm.registry).await;
    assert_eq!(as_time_passes(versions(&empty, "team/pad")).await, ["1.1.0"]);
    assert_eq!(empty.get("team/pad/-/pad-1.1.0.tgz").await.ok(), public("pad", "1.1.0"));
    empty.get("team/pad/-/pad-1.3.0.tgz").await.is_refused(403, "minimum age");
}

#[tokio::test(start_paused = true)]
async fn a_local_name_hides_what_was_fetched_unless_it_is_merged() {
    let (npm, upstream) = with_upstream().await;
    offer(&upstream, "fork", &[("1.0.0", DAY), ("2.0.0", DAY)]);
    let theirs = "team/fork/-/fork-2.0.0.tgz";
    npm.get(theirs).await.ok();
    npm.set("team", json!({ "hiding_uploads": "warn" })).await;
    publish(&npm, "team/fork", "1.0.0", "own").await.ok();
    npm.delete("team", json!({ "package": "fork" })).await.ok();
    npm.get(theirs).await.is_refused(404, "");

    publish(&npm, "team/fork", "1.5.0", "own").await.ok();
    npm.set("team", json!({ "merged": ["fork"] })).await;
    npm.get(theirs).await.ok();
    assert_eq!(versions(&npm, "team/fork").await, ["1.5.0", "2.0.0"]);
    npm.get("team/fork/-/fork-1.0.0.tgz").await.is_refused(404, "");
}

#[tokio::test(start_paused = true)]
async fn a_version_that_the_cached_index_lacks_is_fetched_once_for_all_who_name_it() {
    let (npm, upstream) = with_upstream().await;
    npm.set("team", json!({ "refresh_seconds": 300 })).await;
    offer(&upstream, "a", &[("1.0.0", DAY)]);
    assert_eq!(versions(&npm, "team/a").await, ["1.0.0"]);
    offer(&upstream, "a", &[("1.0.0", DAY), ("2.0.0", DAY)]);
    assert_eq!(versions(&npm, "team/a").await, ["1.0.0"]);

    for answer in join_all([(); 4].map(|()| npm.get("team/a/-/a-2.0.0.tgz"))).await {
        assert_eq!(answer.ok(), public("a", "2.0.0"));
    }
    assert_eq!(upstream.count("a-2.0.0.tgz"), 1);
}

#[tokio::test(start_paused = true)]
async fn a_version_keeps_its_earliest_time_and_is_released_as_it_grows_older() {
    let (npm, upstream) = with_upstream().await;
    let offer_without_times = |name: &str| {
        let mut packument = offer(&upstream, name, &[("1.0.0", DAY)]);
        packument.as_object_mut().unwrap().remove("time");
        upstream.put(name, packument.to_string());
    };
    offer(&upstream, "dated", &[("1.0.0", DAY)]);
    npm.get("team/dated").await.ok();
    npm.set("team", json!({ "minimum_age_seconds": HOUR.as_secs() })).await;
    offer_without_times("dated");
    assert_eq!(versions(&npm, "team/dated").await, ["1.0.0"]);

    offer_without_times("undated");
    let refusal = npm.get("team/undated").await;
    refusal.is_refused(403, "withheld until 20");
    offer(&upstream, "soon", &[("1.0.0", DAY), ("2.0.0", HOUR - Duration::from_secs(1))]);
    let before = npm.get("team/soon").await;

    grow_a_second_older();
    npm.purge("team", "undated").await;
    assert_eq!(npm.get("team/undated").await.body, refusal.body);
    offer(&upstream, "undated", &[("1.0.0", DAY)]);
    assert_eq!(versions(&npm, "team/undated").await, ["1.0.0"]);
    // On a busy machine the first answer may be late enough to have the version.
    let after = npm.send("GET", "team/soon", &[("if-none-match", before.header("etag"))], "").await;
    let current = if after.status == 304 { before } else { after };
    assert!(current.text().contains("soon-2.0.0.tgz"));
}

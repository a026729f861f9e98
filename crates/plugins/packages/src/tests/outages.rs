//! What clients get from the host while an upstream is down, slow, flaky or wrong.

use std::collections::HashMap;
use std::time::Duration;

use gossamer_test_stores::packages::npm_tarball;
use gossamer_test_stores::{Reply, Upstream};
use serde_json::json;
use tokio::time::advance;

use super::npm::{offer, public, versions, with_upstream};
use super::{DAY, as_time_passes, checksum};

const TWO_VERSIONS: [(&str, Duration); 2] = [("1.0.0", DAY), ("2.0.0", DAY)];

/// Lets a little more than `seconds` pass while `request` waits for the upstream's answer about `path`.
async fn after_waiting<T>(
    seconds: u64,
    upstream: &Upstream,
    path: &str,
    request: impl Future<Output = T>,
) -> T {
    upstream.take_requests();
    let wait = async {
        upstream.until_asked(path, 1).await;
        advance(Duration::from_millis(seconds * 1000 + 10)).await;
    };
    tokio::join!(request, wait).0
}

#[tokio::test(start_paused = true)]
async fn in_an_outage_clients_get_what_is_stored_and_never_404() {
    let (npm, upstream) = with_upstream().await;
    for name in ["a", "b"] {
        offer(&upstream, name, &TWO_VERSIONS);
        npm.get(&format!("team/{name}/-/{name}-1.0.0.tgz")).await.ok();
    }
    assert_eq!(npm.findings().await, "[]");

    upstream.handle(|_, _| Reply::status(503));
    assert_eq!(as_time_passes(versions(&npm, "team/a")).await, ["1.0.0", "2.0.0"]);
    assert_eq!(npm.get("team/a/-/a-1.0.0.tgz").await.ok(), public("a", "1.0.0"));
    as_time_passes(npm.get("team/never")).await.is_refused(502, "503");
    let unknown = as_time_passes(npm.get("team/a/-/a-9.0.0.tgz")).await;
    assert!(matches!(unknown.status, 502 | 503), "{}", unknown.status);
    assert!(npm.findings().await.contains("upstream-failing"));

    npm.purge("team", "a").await;
    as_time_passes(npm.get("team/a/-/a-1.0.0.tgz")).await.is_refused(502, "");
    npm.get("team/b/-/b-1.0.0.tgz").await.ok();
}

#[tokio::test(start_paused = true)]
async fn a_fault_that_passes_costs_only_time() {
    let (npm, upstream) = with_upstream().await;
    let faults: [fn(Reply) -> Reply; 5] = [
        |_| Reply::status(503),
        |_| Reply::status(429),
        |_| Reply::status(429).header("retry-after", "1"),
        Reply::close,
        |usual| usual.cut_after(50),
    ];
    for (name, fault) in ["busy", "limited", "later", "closed", "cut"].into_iter().zip(faults) {
        offer(&upstream, name, &TWO_VERSIONS);
        let mut attempts = HashMap::<String, u32>::new();
        upstream.handle(move |asked, usual| {
            let attempt = attempts.entry(asked.path.clone()).or_default();
            *attempt += 1;
            if *attempt < 3 { fault(usual) } else { usual }
        });
        assert_eq!(as_time_passes(versions(&npm, &format!("team/{name}"))).await, ["1.0.0", "2.0.0"]);
        let file = as_time_passes(npm.get(&format!("team/{name}/-/{name}-1.0.0.tgz"))).await;
        assert_eq!(file.ok(), public(name, "1.0.0"));
        assert_eq!(upstream.count(&format!("{name}-1.0.0.tgz")), 3, "{name}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_client_is_redirected_while_a_slow_download_goes_on() {
    let (npm, upstream) = with_upstream().await;
    offer(&upstream, "slow", &TWO_VERSIONS);
    upstream.handle(|asked, usual| if asked.path.ends_with(".tgz") { usual.hang() } else { usual });
    let path = "team/slow/-/slow-1.0.0.tgz";
    let redirect = after_waiting(20, &upstream, "slow-1.0.0.tgz", npm.get(path)).await;
    assert_eq!(redirect.status, 307);
    assert_eq!(redirect.header("location"), format!("/artifacts/npm/{path}?waited=1"));

    upstream.recover();
    assert_eq!(npm.get(&format!("{path}?waited=1")).await.ok(), public("slow", "1.0.0"));
    assert_eq!(upstream.count("slow-1.0.0.tgz"), 1);
}

#[tokio::test(start_paused = true)]
async fn a_hanging_upstream_delays_a_stored_index_by_3_seconds_and_another_by_25() {
    let (npm, upstream) = with_upstream().await;
    offer(&upstream, "stored", &TWO_VERSIONS);
    npm.get("team/stored").await.ok();
    upstream.handle(|_, usual| usual.hang());
    assert_eq!(
        after_waiting(3, &upstream, "stored", versions(&npm, "team/stored")).await,
        ["1.0.0", "2.0.0"]
    );
    after_waiting(25, &upstream, "cold", npm.get("team/cold")).await.is_refused(503, "the upstream is slow");
}

#[tokio::test(start_paused = true)]
async fn a_wrong_answer_replaces_nothing_and_is_not_passed_on() {
    let (npm, upstream) = with_upstream().await;
    let packument = offer(&upstream, "a", &TWO_VERSIONS);
    npm.get("team/a/-/a-1.0.0.tgz").await.ok();
    for path in ["a", "page", "a-1.0.0.tgz", "a-2.0.0.tgz"] {
        upstream.put(path, "<html>Log in");
    }
    assert_eq!(versions(&npm, "team/a").await, ["1.0.0", "2.0.0"]);
    assert_eq!(npm.get("team/a/latest").await.json()["version"], "2.0.0");
    assert_eq!(npm.get("team/a/-/a-1.0.0.tgz").await.ok(), public("a", "1.0.0"));
    npm.get("team/a/-/a-2.0.0.tgz").await.is_refused(502, "does not match its sha1");
    npm.get("team/page").await.is_refused(502, "");
    upstream.put("A", packument.to_string());
    npm.get("team/A").await.is_refused(502, "no packument of A");
}

#[tokio::test(start_paused = true)]
async fn an_index_stays_true_to_what_was_fetched_until_a_purge() {
    let (npm, upstream) = with_upstream().await;
    let mut packument = offer(&upstream, "a", &TWO_VERSIONS);
    let assert_serves = async |tarball: &[u8]| {
        assert_eq!(npm.get("team/a/1.0.0").await.json()["dist"]["shasum"], checksum("sha1", tarball));
        assert_eq!(npm.get("team/a/-/a-1.0.0.tgz").await.ok(), tarball);
    };
    assert_serves(&public("a", "1.0.0")).await;

    let changed = npm_tarball("a", "1.0.0", "changed");
    packument["versions"]["1.0.0"]["dist"]["shasum"] = json!(checksum("sha1", &changed));
    upstream.put("a", packument.to_string());
    upstream.put("a-1.0.0.tgz", &changed);
    assert_serves(&public("a", "1.0.0")).await;
    assert!(npm.findings().await.contains("the upstream has changed it"));
    npm.purge("team", "a").await;
    assert_serves(&changed).await;

    upstream.remove("a");
    assert_eq!(versions(&npm, "team/a").await, ["1.0.0", "2.0.0"]);
    npm.purge("team", "a").await;
    npm.get("team/a").await.is_refused(404, "");
}

#[tokio::test(start_paused = true)]
async fn only_not_found_is_a_miss() {
    let (npm, upstream) = with_upstream().await;
    for (theirs, ours) in [(404, 404), (410, 404), (451, 404), (401, 502), (429, 502)] {
        upstream.put_reply("new", Reply::status(theirs));
        as_time_passes(npm.get("team/new")).await.is_refused(ours, "");
    }
}

#[tokio::test(start_paused = true)]
async fn a_miss_is_remembered_until_the_refresh_and_for_30_seconds_at_most() {
    let (npm, upstream) = with_upstream().await;
    for (name, refresh, remembered) in [("a", 1, 1), ("b", 300, 30)] {
        npm.set("team", json!({ "refresh_seconds": refresh })).await;
        let path = format!("team/{name}");
        npm.get(&path).await.is_refused(404, "");
        offer(&upstream, name, &TWO_VERSIONS);
        advance(Duration::from_millis(remembered * 1000 - 1)).await;
        npm.get(&path).await.is_refused(404, "");
        advance(Duration::from_millis(1)).await;
        npm.get(&path).await.ok();
    }
}

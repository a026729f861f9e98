//! What clients get from the host while an upstream is down, slow, flaky or wrong.

use std::collections::HashMap;
use std::time::Duration;

use gossamer_test_stores::packages::npm_tarball;
use gossamer_test_stores::{Reply, Upstream};
use serde_json::json;
use tokio::time::advance;

use super::npm::{offer, public, versions, with_upstream};
use super::{DAY, Instance, as_time_passes, checksum};
use crate::Npm;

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
async fn a_hanging_upstream_delays_a_stored_index_by_3_seconds_and_no_further_one() {
    let (npm, upstream) = with_upstream().await;
    for name in ["stored", "next"] {
        offer(&upstream, name, &TWO_VERSIONS);
        npm.get(&format!("team/{name}")).await.ok();
    }
    upstream.handle(|_, usual| usual.hang());
    assert_eq!(
        after_waiting(3, &upstream, "stored", versions(&npm, "team/stored")).await,
        ["1.0.0", "2.0.0"]
    );
    assert_eq!(versions(&npm, "team/next").await, ["1.0.0", "2.0.0"]);
    assert_eq!(upstream.count("next"), 0);
}

#[tokio::test(start_paused = true)]
async fn an_upstream_may_take_a_minute_for_an_index_that_is_not_stored() {
    let (npm, upstream) = with_upstream().await;
    npm.set("team", json!({ "refresh_seconds": 300 })).await;
    offer(&upstream, "cold", &TWO_VERSIONS);
    upstream.handle(|_, usual| usual.hang());
    assert_eq!(after_waiting(60, &upstream, "cold", npm.get("team/cold")).await.status, 307);
    upstream.recover();
    assert_eq!(versions(&npm, "team/cold?waited=1").await, ["1.0.0", "2.0.0"]);
    assert_eq!(upstream.count("cold"), 1);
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
    for (theirs, ours) in [(404, 404), (410, 404), (451, 404), (401, 502), (403, 502), (429, 429)] {
        upstream.put_reply(&format!("a{theirs}"), Reply::status(theirs));
        as_time_passes(npm.get(&format!("team/a{theirs}"))).await.is_refused(ours, "");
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

#[tokio::test(start_paused = true)]
async fn in_an_outage_no_time_passes_even_at_a_new_instance_and_one_probe_ends_it() {
    let (npm, upstream) = with_upstream().await;
    let names = ["a", "b", "c"];
    for name in names {
        offer(&upstream, name, &TWO_VERSIONS);
        npm.get(&format!("team/{name}")).await.ok();
    }
    npm.get("team/absent").await.is_refused(404, "");
    let npm = Instance::start_on::<Npm>(&npm.registry).await;
    let state =
        async || npm.call("GET", "last-sync", "team", json!({})).await.json()["sync_status"]["state"].take();
    upstream.handle(|_, _| Reply::status(503));
    upstream.take_requests();
    let began = tokio::time::Instant::now();
    for name in names {
        assert_eq!(versions(&npm, &format!("team/{name}")).await, ["1.0.0", "2.0.0"]);
    }
    npm.send("POST", "team/-/npm/v1/security/advisories/bulk", &[], r#"{"a":["1.0.0"]}"#)
        .await
        .is_refused(503, "failing");
    assert_eq!((began.elapsed(), upstream.requests().len()), (Duration::ZERO, 1));
    assert_eq!(state().await, "failing");
    assert!(npm.findings().await.contains("503"));
    as_time_passes(npm.get("team/never")).await.is_refused(502, "503");
    npm.get("team/absent").await.is_refused(404, "when the upstream last answered");

    upstream.recover();
    advance(Duration::from_secs(2)).await;
    offer(&upstream, "absent", &TWO_VERSIONS);
    npm.get("team/b").await.ok();
    while state().await != "up" {
        tokio::task::yield_now().await;
    }
    npm.get("team/absent").await.ok();
}

#[tokio::test(start_paused = true)]
async fn an_offline_repository_asks_nothing_and_a_mirror_gets_the_cache_only_on_request() {
    let (npm, upstream) = with_upstream().await;
    offer(&upstream, "a", &TWO_VERSIONS);
    npm.get("team/a/-/a-1.0.0.tgz").await.ok();
    npm.get("team/absent").await.is_refused(404, "");
    let mirror = Upstream::start();
    npm.set("team", json!({ "upstream": mirror.url(""), "offline": true })).await;
    npm.get("team/a").await.is_refused(503, "offline");
    npm.set("team", json!({ "cache_of": upstream.url("") })).await;
    upstream.take_requests();
    assert_eq!(versions(&npm, "team/a").await, ["1.0.0", "2.0.0"]);
    npm.get("team/a/-/a-1.0.0.tgz").await.ok();
    npm.get("team/a/-/a-2.0.0.tgz").await.is_refused(503, "--online");
    npm.get("team/absent").await.is_refused(404, "");
    assert!(mirror.requests().is_empty() && npm.findings().await == "[]");

    npm.set("team", json!({ "frozen": true })).await;
    assert_eq!(versions(&npm, "team/a").await, ["1.0.0"]);
    npm.get("team/b").await.is_refused(404, "snapshot");

    offer(&mirror, "a", &TWO_VERSIONS);
    mirror.put("a", "broken");
    npm.set("team", json!({ "offline": false, "frozen": false })).await;
    npm.get("team/a/-/a-2.0.0.tgz").await.ok();
    assert!(upstream.requests().is_empty());
}

#[tokio::test(start_paused = true)]
async fn an_empty_index_replaces_nothing_and_a_bad_version_is_left_out() {
    let (npm, upstream) = with_upstream().await;
    let mut packument = offer(&upstream, "a", &TWO_VERSIONS);
    packument["versions"]["3.0.0"] = json!("no object");
    for listed in [packument["versions"].take(), json!({}), json!({ "2.0.0": 7 })] {
        packument["versions"] = listed;
        upstream.put("a", packument.to_string());
        assert_eq!(versions(&npm, "team/a").await, ["1.0.0", "2.0.0"]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_rate_limit_reaches_the_client_and_holds_further_requests_back() {
    for (limit, seconds) in
        [(Reply::status(429).header("retry-after", "120"), 118..=120), (Reply::status(429), 4..=5)]
    {
        let (npm, upstream) = with_upstream().await;
        upstream.put_reply("first", limit);
        for answer in [as_time_passes(npm.get("team/first")).await, npm.get("team/next").await] {
            answer.is_refused(429, "");
            assert!(seconds.contains(&answer.header("retry-after").parse::<u32>().unwrap()));
        }
        assert_eq!(upstream.count("next"), 0);
    }
}

#[tokio::test(start_paused = true)]
async fn the_reason_of_the_upstream_reaches_the_client_unless_it_is_about_a_login() {
    let (npm, upstream) = with_upstream().await;
    for (theirs, body, ours, is_shown) in [
        (403, "it is\nblocked\n", 502, true),
        (410, r#"{"error": "it is blocked"}"#, 404, true),
        (401, "it is blocked", 502, false),
        (403, "<Error><Code>AccessDenied</Code>it is blocked</Error>", 404, false),
        (403, "<Error><Code>ExpiredToken</Code></Error>", 502, false),
    ] {
        upstream.put_reply(&format!("a{}", body.len()), Reply::status(theirs).body(body));
        let answer = npm.get(&format!("team/a{}", body.len())).await;
        answer.is_refused(ours, &theirs.to_string());
        assert_eq!(answer.header("gossamer-reason").contains("it is blocked"), is_shown, "{body}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_fetched_version_that_is_taken_down_is_reported_until_it_returns_or_is_purged() {
    let (npm, upstream) = with_upstream().await;
    let withdrawn = async |npm: &Instance, offered: &[(&str, Duration)]| {
        offer(&upstream, "a", offered);
        npm.get("team/a").await.ok();
        let is_reported = npm.findings().await.contains("npm/team: a@1.0.0");
        let status = npm.call("GET", "last-sync", "team", json!({})).await.json();
        assert_eq!(
            status["sync_status"]["withdrawn"],
            if is_reported { json!(["a@1.0.0"]) } else { json!([]) }
        );
        is_reported
    };
    assert!(!withdrawn(&npm, &TWO_VERSIONS).await);
    npm.get("team/a/-/a-1.0.0.tgz").await.ok();
    assert!(withdrawn(&npm, &[("3.0.0", DAY)]).await);
    assert!(!withdrawn(&npm, &TWO_VERSIONS).await);
    assert!(withdrawn(&npm, &[("3.0.0", DAY)]).await);
    let npm = Instance::start_on::<Npm>(&npm.registry).await;
    npm.until_found("npm/team: a@1.0.0").await;
    assert!(withdrawn(&npm, &[("3.0.0", DAY)]).await);
    npm.purge("team", "a").await;
    assert!(!withdrawn(&npm, &[("3.0.0", DAY)]).await);
}

#[tokio::test(start_paused = true)]
async fn one_failed_attempt_brings_no_remembered_miss_back() {
    let (npm, upstream) = with_upstream().await;
    npm.get("team/new").await.is_refused(404, "");
    offer(&upstream, "new", &TWO_VERSIONS);
    upstream.fail_next(1, 502);
    as_time_passes(npm.get("team/new")).await.ok();
}

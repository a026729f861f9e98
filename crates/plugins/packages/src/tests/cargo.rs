//! cargo on the host, with a sparse index as its upstream.

use std::time::Duration;

use gossamer_test_stores::packages::{cargo_publish, crate_archive, endless_tgz, tgz};
use gossamer_test_stores::{Reply, Upstream};
use serde_json::{Value, json};

use super::{DAY, Instance, ago, as_time_passes, assert_never_asked, checksum};
use crate::Cargo;

const OLD: Option<Duration> = Some(Duration::from_secs(9 * DAY.as_secs()));

async fn with_upstream() -> (Instance, Upstream) {
    let cargo = Instance::start::<Cargo>().await;
    let upstream = Upstream::start();
    let config = json!({ "dl": upstream.url("files/{crate}-{version}.crate"), "api": upstream.url("") });
    upstream.put("index/config.json", config.to_string());
    let settings = json!({
        "upstream": upstream.url("index"), "reserved": ["acme-*"], "refresh_seconds": 0,
        "minimum_age_seconds": (3 * DAY).as_secs(),
    });
    cargo.set("team", settings).await;
    (cargo, upstream)
}

/// Gives the upstream a crate with these versions and, if its index tells them, their ages. Returns the index.
fn offer(upstream: &Upstream, name: &str, versions: &[(&str, Option<Duration>)]) -> String {
    let mut lines = String::new();
    for &(version, age) in versions {
        let archive = crate_archive(name, version, "public");
        let line = json!({
            "name": name, "vers": version, "deps": [], "features": {}, "cksum": checksum("sha256", &archive),
            "yanked": false, "rust_version": "1.60", "pubtime": age.map(ago),
        });
        lines += &format!("{line}\n");
        upstream.put(&format!("files/{name}-{version}.crate"), archive);
    }
    upstream.put(&index(name), &lines);
    lines
}

fn index(name: &str) -> String {
    format!("index/{}/{}/{name}", &name[..2], &name[2..4]).to_lowercase()
}

fn download(name: &str, version: &str) -> String {
    format!("team/api/v1/crates/{name}/{version}/download")
}

async fn versions(cargo: &Instance, name: &str) -> Vec<Value> {
    let lines = cargo.get(&format!("team/{}", index(name))).await.text();
    lines.lines().map(|line| line.parse::<Value>().unwrap()["vers"].take()).collect()
}

#[tokio::test(start_paused = true)]
async fn a_bad_archive_leaves_nothing_and_its_reason_is_where_cargo_looks() {
    let cargo = Instance::start::<Cargo>().await;
    let good = crate_archive("broken", "1.0.0", "");
    let other = "[package]\nname = 'other'\nversion = '1.0.0'";
    for (archive, cause) in [
        (good[..good.len() - 9].to_vec(), "cut off"),
        (tgz("broken-1.0.0/Cargo.toml", other), "is that of other 1.0.0"),
        (endless_tgz(&good), "inflates too much"),
    ] {
        let answer = cargo.put("team/api/v1/crates/new", cargo_publish("broken", "1.0.0", &archive)).await;
        let refusal: Value = serde_json::from_slice(&answer.body).unwrap();
        assert!(refusal["errors"][0]["detail"].as_str().unwrap().contains(cause), "{refusal}");
    }
    cargo.get(&format!("team/{}", index("broken"))).await.is_refused(404, "");
}

#[tokio::test(start_paused = true)]
async fn the_lines_of_the_upstream_pass_unchanged_without_a_call_of_its_api() {
    let (cargo, upstream) = with_upstream().await;
    let path = format!("team/{}", index("other"));
    let lines = offer(&upstream, "other", &[("1.0.0", OLD), ("1.1.0", OLD)]);
    assert_eq!(cargo.get(&path).await.text(), lines);
    let yanked = lines.replacen("false", "true", 1);
    upstream.put(&index("other"), &yanked);
    assert_eq!(cargo.get(&path).await.text(), yanked);

    assert_never_asked(&upstream, &["api/"]);
    assert!(
        upstream.requests().iter().all(|asked| asked.header("user-agent").unwrap().starts_with("gossamer"))
    );
    cargo.get(&format!("team/{}", index("missing"))).await.is_refused(404, "");
}

#[tokio::test(start_paused = true)]
async fn a_version_is_dated_by_the_index_or_else_by_an_api_that_answers() {
    let (cargo, upstream) = with_upstream().await;
    let young = Some(Duration::ZERO);
    offer(&upstream, "other", &[("1.0.0", OLD), ("1.2.0", None), ("1.3.0", None), ("1.4.0", young)]);
    let times = json!({ "versions": [{ "num": "1.2.0", "created_at": OLD.map(ago) }] });
    upstream.put("api/v1/crates/other/versions", times.to_string());
    assert_eq!(versions(&cargo, "other").await, ["1.0.0", "1.2.0"]);
    cargo.get(&download("other", "1.4.0")).await.is_refused(403, "minimum age");

    // This index leaves the downloads to the first host.
    let split = Upstream::start();
    let config = json!({ "dl": upstream.url("files/{crate}-{version}.crate"), "api": split.url("") });
    split.put("index/config.json", config.to_string());
    offer(&split, "other", &[("1.0.0", OLD), ("1.3.0", None)]);
    split.handle(|asked, usual| if asked.path.starts_with("api/") { Reply::status(403) } else { usual });
    cargo.set("team", json!({ "upstream": split.url("index") })).await;
    cargo.get(&download("other", "1.0.0")).await.ok();
    cargo.get(&download("other", "1.3.0")).await.is_refused(403, "minimum age");
    assert_never_asked(&split, &["files/"]);
}

#[tokio::test(start_paused = true)]
async fn no_spelling_of_an_own_or_reserved_name_reaches_the_upstream() {
    let (cargo, upstream) = with_upstream().await;
    let body = cargo_publish("in-house", "1.0.0", &crate_archive("in-house", "1.0.0", ""));
    cargo.put("team/api/v1/crates/new", body).await.ok();
    for name in ["in-house", "In_House", "acme_secret"] {
        offer(&upstream, name, &[("9.0.0", OLD)]);
        cargo.get(&download(name, "9.0.0")).await.is_refused(404, "");
    }
    assert_eq!(versions(&cargo, "in-house").await, ["1.0.0"]);
    for name in ["in_house", "acme_secret"] {
        cargo.get(&format!("team/{}", index(name))).await.is_refused(404, "");
    }
    assert!(upstream.requests().is_empty());

    cargo.set("team", json!({ "merged": ["in_house"] })).await;
    assert_eq!(versions(&cargo, "in-house").await, ["1.0.0", "9.0.0"]);
}

#[tokio::test(start_paused = true)]
async fn a_changed_archive_is_refused_and_a_failing_index_is_outlived() {
    let (cargo, upstream) = with_upstream().await;
    offer(&upstream, "Changed", &[("1.0.0+a", OLD), ("2.0.0+a", OLD)]);
    upstream.put("files/Changed-1.0.0+a.crate", crate_archive("Changed", "1.0.0+a", "changed"));
    cargo.get(&download("Changed", "1.0.0+a")).await.is_refused(502, "sha256");
    cargo.get(&download("Changed", "2.0.0+a")).await.ok();

    for failure in [Reply::ok("<html>"), Reply::status(503)] {
        upstream
            .handle(move |asked, usual| if asked.path.ends_with(".json") { usual } else { failure.clone() });
        assert_eq!(as_time_passes(versions(&cargo, "Changed")).await, ["1.0.0+a", "2.0.0+a"]);
        cargo.get(&download("Changed", "2.0.0+a")).await.ok();
        as_time_passes(cargo.get(&format!("team/{}", index("others")))).await.is_refused(502, "");
    }
}

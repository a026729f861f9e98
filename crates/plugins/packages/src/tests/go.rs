//! go on the host, with a module proxy as its upstream.

use std::time::Duration;

use gossamer_test_stores::Upstream;
use gossamer_test_stores::packages::{endless_zip, go_zip, zip};
use serde_json::json;

use super::{DAY, Instance, aged, as_time_passes};
use crate::Go;

const OLD: Duration = Duration::from_secs(9 * DAY.as_secs());

/// Where a field is in an entry of the central directory of a zip archive.
const UNPACKED_SIZE: usize = 24;
const ATTRIBUTES: usize = 38;

async fn with_upstream() -> (Instance, Upstream) {
    let go = Instance::start::<Go>().await;
    let upstream = Upstream::start();
    let settings = json!({
        "upstream": upstream.url(""), "reserved": ["example.org/acme"], "refresh_seconds": 0,
        "options": { "sumdb": "sum.example.org" },
    });
    go.set("team", settings).await;
    (go, upstream)
}

/// Gives the upstream a version whose commit is old, and which the upstream has had for `age`. It is in no list.
fn offer(upstream: &Upstream, module: &str, version: &str, age: Duration) {
    let info = json!({ "Version": version, "Time": "2020-01-01T00:00:00Z" });
    let stem = format!("{module}/@v/{version}");
    upstream.put_reply(&format!("{stem}.info"), aged(info.to_string(), age));
    upstream.put(&format!("{stem}.mod"), format!("module {module}\n"));
    upstream.put(&format!("{stem}.zip"), go_zip(module, version, ""));
}

/// The archive with another value in a field of its first entry.
fn with_field(mut archive: Vec<u8>, offset: usize, value: u32) -> Vec<u8> {
    let entry = archive.windows(4).position(|bytes| bytes == b"PK\x01\x02").unwrap();
    archive[entry + offset..][..4].copy_from_slice(&value.to_le_bytes());
    archive
}

#[tokio::test(start_paused = true)]
async fn an_archive_that_go_would_not_unpack_leaves_nothing() {
    let go = Instance::start::<Go>().await;
    let prefix = "example.org/bad@v1.0.0/";
    let source = format!("{prefix}a.go");
    let with = |name: &str, content: &[u8]| zip(&[(&source, b"package a"), (name, content)]);
    let good = with(&format!("{prefix}b.go"), b"package a");
    let mut twice = good.clone();
    while let Some(name) = twice.windows(5).position(|bytes| bytes == b"/b.go") {
        twice[name + 1] = b'a';
    }
    let large = vec![0; 17 << 20];
    for (archive, cause) in [
        (good[..100].to_vec(), "cut off"),
        (endless_zip(prefix), "inflates too much"),
        (with(&format!("{prefix}LICENSE"), &large), "16 MiB"),
        (with(&format!("{prefix}go.mod"), &large), "16 MiB"),
        (with("example.org/", b""), "is not below"),
        (twice, "twice"),
        (with_field(good.clone(), ATTRIBUTES, 0o120777 << 16), "symbolic link"),
        (with_field(good.clone(), UNPACKED_SIZE, 501 << 20), "500 MiB"),
        (with_field(good, UNPACKED_SIZE, 10), ""),
    ] {
        go.put("team/example.org/bad/@v/v1.0.0.zip", archive).await.is_refused(400, cause);
    }
    go.get("team/example.org/bad/@v/list").await.is_refused(404, "");
}

#[tokio::test(start_paused = true)]
async fn young_and_backdated_versions_are_withheld() {
    let (go, upstream) = with_upstream().await;
    go.set("team", json!({ "minimum_age_seconds": (3 * DAY).as_secs() })).await;
    for (version, age) in [("v1.0.0", OLD), ("v1.1.0", Duration::ZERO), ("v1.2.0", OLD)] {
        offer(&upstream, "example.com/young", version, age);
    }
    let get = async |rest: &str| go.get(&format!("team/example.com/young/{rest}")).await;
    upstream.put("example.com/young/@v/list", "v1.0.0\nv1.1.0\n");
    assert_eq!(get("@v/list").await.text(), "v1.0.0\n");
    upstream.put("example.com/young/@v/list", "v1.0.0\nv1.1.0\nv1.2.0\n");
    assert_eq!(get("@v/list").await.text(), "v1.0.0\n");
    assert_eq!(get("@latest").await.json()["Version"], "v1.0.0");
    go.call("DELETE", "fetched", "team", json!({})).await.ok();
    get("@v/v1.2.0.zip").await.is_refused(403, "minimum age");
    go.set("team", json!({ "age_exceptions": ["example.com/young@v1.2.0"] })).await;
    get("@v/v1.2.0.zip").await.ok();

    go.set("team", json!({ "options": { "time": "commit" } })).await;
    assert_eq!(get("@v/list").await.text(), "v1.0.0\nv1.1.0\nv1.2.0\n");
    go.set("team", json!({ "options": { "time": "first-seen" } })).await;
    get("@v/v1.0.0.mod").await.is_refused(403, "minimum age");
}

#[tokio::test(start_paused = true)]
async fn the_date_of_a_commit_alone_counts_only_on_request() {
    let (go, upstream) = with_upstream().await;
    go.set("team", json!({ "minimum_age_seconds": DAY.as_secs() })).await;
    offer(&upstream, "example.com/a", "v1.0.0", OLD);
    upstream.put("example.com/a/@v/v1.0.0.info", r#"{"Version":"v1.0.0","Time":"2020-01-01T00:00:00Z"}"#);
    go.get("team/example.com/a/@v/v1.0.0.zip").await.is_refused(403, "--age-exception");
    go.set("team", json!({ "options": { "time": "commit" } })).await;
    go.get("team/example.com/a/@v/v1.0.0.zip").await.ok();
}

#[tokio::test(start_paused = true)]
async fn neither_the_proxy_nor_the_checksum_database_hears_of_private_names() {
    let (go, upstream) = with_upstream().await;
    offer(&upstream, "example.com/forked", "v1.9.0", OLD);
    upstream.put("example.com/forked/@v/list", "v1.9.0\n");
    go.put("team/example.com/forked/@v/v1.0.0.zip", go_zip("example.com/forked", "v1.0.0", "")).await.ok();
    assert_eq!(go.get("team/example.com/forked/@v/list").await.text(), "v1.0.0\n");
    for module in ["example.com/forked", "example.com/forked/sub", "example.org/acme/planned"] {
        for path in [
            format!("team/{module}/@v/v1.9.0.info"),
            format!("team/{module}/@v/main.info"),
            format!("team/sumdb/sum.example.org/lookup/{module}@v1.9.0"),
        ] {
            go.get(&path).await.is_refused(404, "");
        }
    }
    go.get("team/sumdb/mirror.example.org/supported").await.is_refused(404, "");
    assert!(upstream.requests().is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_wrong_answer_is_not_kept() {
    let (go, upstream) = with_upstream().await;
    let archive = "example.com/bad/@v/v1.0.0.zip";
    // The answer to an upload is the lines of go.sum, which the checksum database has, too.
    let hashes = go.put(&format!("scratch/{archive}"), go_zip("example.com/bad", "v1.0.0", "")).await.text();
    upstream.put("sumdb/sum.example.org/lookup/example.com/bad@v1.0.0", hashes);
    for file in ["list", "v1.0.0.info", "v1.0.0.mod", "v1.0.0.zip"] {
        upstream.put(&format!("example.com/bad/@v/{file}"), "<html>Log in</html>");
        go.get(&format!("team/example.com/bad/@v/{file}")).await.is_refused(502, "");
    }
    upstream.put(archive, go_zip("example.com/bad", "v1.0.0", "changed"));
    go.get(&format!("team/{archive}")).await.is_refused(502, "but the checksum database has h1:");

    offer(&upstream, "example.com/bad", "v1.0.0", OLD);
    for file in ["v1.0.0.info", "v1.0.0.mod", "v1.0.0.zip"] {
        go.get(&format!("team/example.com/bad/@v/{file}")).await.ok();
    }
}

#[tokio::test(start_paused = true)]
async fn a_long_list_is_dated_from_the_top_and_the_rest_in_the_background() {
    let (go, upstream) = with_upstream().await;
    go.set("team", json!({ "minimum_age_seconds": DAY.as_secs(), "refresh_seconds": 3600 })).await;
    let mut list = String::new();
    for minor in 0..40 {
        let age = if [7, 39].contains(&minor) { Duration::ZERO } else { OLD };
        offer(&upstream, "example.com/sdk", &format!("v1.{minor}.0"), age);
        list += &format!("v1.{minor}.0\n");
    }
    upstream.put("example.com/sdk/@v/list", list);
    upstream.put("example.com/sdk/@v/v1.38.0.info", "broken");
    let get = async |rest: &str| go.get(&format!("team/example.com/sdk/{rest}")).await;
    assert_eq!(get("@latest").await.json()["Version"], "v1.37.0");
    assert_eq!(upstream.requests().len(), 4);
    get("@v/v1.7.0.mod").await.is_refused(403, "minimum age");
    get("@v/v1.6.0.mod").await.ok();
    as_time_passes(async { while get("@v/list").await.text().contains("v1.7.0") {} }).await;
    assert_eq!(get("@v/list").await.text().lines().count(), 37);
}

#[tokio::test(start_paused = true)]
async fn a_stored_file_is_dated_only_once_a_minimum_age_needs_it() {
    let (go, upstream) = with_upstream().await;
    offer(&upstream, "example.com/a", "v1.0.0", OLD);
    offer(&upstream, "example.com/a", "v1.1.0", Duration::ZERO);
    let get = async |version: &str| go.get(&format!("team/example.com/a/@v/{version}.zip")).await;
    get("v1.0.0").await.ok();
    get("v1.1.0").await.ok();
    super::assert_never_asked(&upstream, &[".info", "list"]);
    go.set("team", json!({ "minimum_age_seconds": DAY.as_secs() })).await;
    get("v1.0.0").await.ok();
    get("v1.1.0").await.is_refused(403, "minimum age");
    go.set("team", json!({ "offline": true })).await;
    get("v1.0.0").await.ok();
}

#[tokio::test(start_paused = true)]
async fn a_frozen_list_has_only_versions_that_can_be_built() {
    let (go, upstream) = with_upstream().await;
    upstream.put("example.org/a/@v/list", "v1.0.0\nv1.1.0\n");
    for version in ["v1.0.0", "v1.1.0"] {
        offer(&upstream, "example.org/a", version, OLD);
    }
    for file in ["list", "v1.0.0.zip", "v1.1.0.info", "v1.1.0.mod"] {
        go.get(&format!("team/example.org/a/@v/{file}")).await.ok();
    }
    go.set("team", json!({ "frozen": true })).await;
    assert_eq!(go.get("team/example.org/a/@v/list").await.text(), "v1.0.0\n");
    go.get("team/example.org/a/@v/v1.1.0.mod").await.ok();
}

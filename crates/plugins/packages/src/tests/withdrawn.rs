//! How a build gets a stored version that the upstream has withdrawn.

use gossamer_test_stores::packages::{crate_archive, gem, nupkg};

use super::npm::{offer, versions, with_upstream};
use super::*;
use crate::{Cargo, Gems, Nuget};

async fn cache<F: Format + Default>() -> (Instance, Upstream) {
    let instance = Instance::start::<F>().await;
    let upstream = Upstream::start();
    instance.set("team", json!({ "upstream": upstream.url(""), "refresh_seconds": 0 })).await;
    (instance, upstream)
}

#[tokio::test(start_paused = true)]
async fn only_a_stored_version_is_listed_again_and_only_on_request() {
    let (npm, upstream) = with_upstream().await;
    offer(&upstream, "a", &[("1.0.0", DAY), ("2.0.0", DAY), ("3.0.0", DAY)]);
    npm.get("team/a/-/a-2.0.0.tgz").await.ok();
    offer(&upstream, "a", &[("1.0.0", DAY)]);
    assert_eq!(versions(&npm, "team/a").await, ["1.0.0"]);
    assert!(npm.findings().await.contains("--relist"));

    // The entry outlasts further indexes, and is there without the upstream.
    offer(&upstream, "a", &[("1.0.0", DAY), ("4.0.0", DAY)]);
    assert_eq!(versions(&npm, "team/a").await, ["1.0.0", "4.0.0"]);
    npm.set("team", json!({ "relisted": ["a"], "offline": true })).await;
    npm.set("all", json!({ "includes": ["npm/team"] })).await;
    for repository in ["team", "all"] {
        assert_eq!(versions(&npm, &format!("{repository}/a")).await, ["1.0.0", "2.0.0", "4.0.0"]);
    }
    npm.set("team", json!({ "offline": false })).await;
    npm.purge("team", "a").await;
    assert_eq!(versions(&npm, "team/a").await, ["1.0.0", "4.0.0"]);
}

#[tokio::test(start_paused = true)]
async fn cargo_gets_it_as_yanked_until_it_returns() {
    let (cargo, upstream) = cache::<Cargo>().await;
    upstream.put("config.json", json!({ "dl": upstream.url("{version}.crate") }).to_string());
    let yanks_of = async |versions: &[&str]| {
        let mut lines = String::new();
        for version in versions {
            let archive = crate_archive("a", version, "");
            let line = json!({ "name": "a", "vers": version, "cksum": checksum("sha256", &archive), "yanked": false });
            lines += &format!("{line}\n");
            upstream.put(&format!("{version}.crate"), archive);
        }
        upstream.put("1/a", lines);
        let lines = cargo.get("team/index/1/a").await.text();
        Vec::from_iter(lines.lines().map(|line| line.parse::<Value>().unwrap()["yanked"] == true))
    };
    assert_eq!(yanks_of(&["1.0.0", "2.0.0", "3.0.0"]).await, [false; 3]);
    cargo.get("team/api/v1/crates/a/2.0.0/download").await.ok();
    assert_eq!(yanks_of(&["1.0.0"]).await, [false, true]);
    assert_eq!(yanks_of(&["1.0.0", "2.0.0"]).await, [false, false]);
    upstream.remove("1/a");
    assert_eq!(cargo.get("team/index/1/a").await.text().matches(r#""yanked":true"#).count(), 2);
    assert_eq!(yanks_of(&["1.0.0", "2.0.0"]).await, [false, false]);
}

#[tokio::test(start_paused = true)]
async fn nuget_gets_it_as_unlisted() {
    let (nuget, upstream) = cache::<Nuget>().await;
    let resources =
        json!([{ "@id": upstream.url(""), "@type": ["RegistrationsBaseUrl", "PackageBaseAddress/3.0.0"] }]);
    upstream.put("index.json", json!({ "resources": resources }).to_string());
    let list = |versions: &[&str]| {
        let leaves =
            versions.iter().map(|version| json!({ "catalogEntry": { "id": "A", "version": version } }));
        upstream.put("a/index.json", json!({ "items": [{ "items": Vec::from_iter(leaves) }] }).to_string());
    };
    list(&["1.0.0", "2.0.0"]);
    upstream.put("a/2.0.0/a.2.0.0.nupkg", nupkg("A", "2.0.0", ""));
    nuget.get("team/v3/content/a/2.0.0/a.2.0.0.nupkg").await.ok();
    list(&["1.0.0"]);
    assert_eq!(nuget.get("team/v3/content/a/index.json").await.json()["versions"], json!(["1.0.0", "2.0.0"]));
    let leaves = nuget.get("team/v3/registration/a/index.json").await.json()["items"][0]["items"].take();
    assert_eq!([0, 1].map(|at| leaves[at]["catalogEntry"]["listed"] == true), [true, false]);
}

#[tokio::test(start_paused = true)]
async fn a_snapshot_of_gems_lists_it_and_bundler_reads_the_gem_anew() {
    let (gems, upstream) = cache::<Gems>().await;
    upstream.put("info/a", "---\n1 |\n2 |\n");
    upstream.put("gems/a-1.gem", gem("a", "1", ""));
    gems.get("team/gems/a-1.gem").await.ok();
    upstream.put("info/a", "---\n2 |\n");
    upstream.put("versions", "---\na 1,2 aa\na -1 bb\nb 1 cc\n");
    assert_eq!(gems.get("team/info/a").await.text(), "---\n2 |\n");
    assert!(gems.get("team/versions").await.text().ends_with("a -1 bb\nb 1 cc\n"));

    let fields = json!({ "from": "artifacts/gems/team" });
    let answer = as_time_passes(gems.call("POST", "snapshot", "frozen", fields)).await.json();
    assert!(answer["warning"].as_str().unwrap().contains("a@1"), "{answer}");
    assert_eq!(gems.get("frozen/info/a").await.text(), "---\n1 |\n");
    let unknown = format!("a -1 {}\nb 1 cc\n", "0".repeat(32));
    assert!(gems.get("frozen/versions").await.text().ends_with(&unknown));
    assert_eq!(gems.get("team/info/a").await.text(), "---\n2 |\n");

    let fields = json!({ "from": "artifacts/gems/team", "fetched": false });
    as_time_passes(gems.call("POST", "snapshot", "own", fields)).await.ok();
    gems.get("own/gems/a-1.gem").await.is_refused(404, "");
}

#[tokio::test(start_paused = true)]
async fn a_clean_up_spares_the_last_copy_of_a_withdrawn_version() {
    let (npm, upstream) = with_upstream().await;
    offer(&upstream, "a", &[("1.0.0", DAY), ("2.0.0", DAY), ("3.0.0", DAY)]);
    for version in ["1.0.0", "2.0.0", "3.0.0"] {
        npm.get(&format!("team/a/-/a-{version}.tgz")).await.ok();
    }
    offer(&upstream, "a", &[("2.0.0", DAY), ("3.0.0", DAY)]);
    assert_eq!(versions(&npm, "team/a").await, ["2.0.0", "3.0.0"]);
    let rule = json!({ "keep": { "versions": 1, "only": "fetched" } });
    let deleted = npm.call("PUT", "retention", "team", rule).await.text();
    assert!(deleted.contains("a-2.0.0.tgz") && !deleted.contains("a-1.0.0.tgz"), "{deleted}");
}

#[tokio::test(start_paused = true)]
async fn a_clean_up_deletes_only_what_the_upstream_serves_at_that_time() {
    let (npm, upstream) = with_upstream().await;
    let all = ["1.0.0", "2.0.0", "3.0.0", "4.0.0", "5.0.0"];
    offer(&upstream, "a", &all.map(|version| (version, DAY)));
    for version in all {
        npm.get(&format!("team/a/-/a-{version}.tgz")).await.ok();
    }
    // No client makes the repository see any of these.
    offer(&upstream, "a", &[("2.0.0", DAY), ("3.0.0", DAY), ("4.0.0", DAY), ("5.0.0", DAY)]);
    upstream.remove("a-2.0.0.tgz");
    upstream.put("a-4.0.0.tgz", "<html>Please log in</html>");
    let clean_up = async || {
        let rule = json!({ "keep": { "versions": 1, "only": "fetched" } });
        let answer = as_time_passes(npm.call("PUT", "retention", "team", rule)).await.text();
        all.map(|version| answer.contains(&format!("a-{version}.tgz")))
    };
    upstream.go_down();
    assert_eq!(clean_up().await, [false; 5]);
    upstream.recover();
    assert_eq!(clean_up().await, [false, false, true, false, false]);
    upstream.go_down();
    for version in ["1.0.0", "2.0.0", "4.0.0", "5.0.0"] {
        npm.get(&format!("team/a/-/a-{version}.tgz")).await.ok();
    }
}

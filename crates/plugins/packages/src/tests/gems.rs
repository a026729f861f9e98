//! The compact index as Bundler depends on it.

use gossamer_test_stores::packages::gem;

use super::*;
use crate::Gems;

async fn push(instance: &Instance, name: &str, version: &str, note: &str) -> Answer {
    instance.send("POST", "team/api/v1/gems", &[], gem(name, version, note)).await
}

#[tokio::test(start_paused = true)]
async fn versions_only_grow_and_name_the_checksum_of_each_info() {
    let instance = Instance::start::<Gems>().await;
    let mut known = instance.get("team/versions").await.text();
    for (second, (name, version)) in [("b", "2"), ("a", "1"), ("b", "1")].into_iter().enumerate() {
        let published = format!("2020-01-01T00:00:0{second}Z");
        instance
            .send("POST", "team/api/v1/gems", &[("gossamer-published", &published)], gem(name, version, ""))
            .await
            .ok();
        let rest =
            instance.send("GET", "team/versions", &[("range", &format!("bytes={}-", known.len()))], "").await;
        let info = instance.get(&format!("team/info/{name}")).await;
        assert_eq!(
            (rest.status, rest.text()),
            (206, format!("{name} {version} {}\n", checksum("md5", info.ok())))
        );
        known += &rest.text();
        assert_eq!(rest.header("etag"), format!("\"{}\"", checksum("md5", &known)));
    }
    for (headers, status) in [
        (&[("range", "bytes=9999-")][..], 416),
        (&[("range", "bytes=9999-"), ("if-none-match", "\"longer\"")], 200),
        (&[("range", "bytes=-9999")], 206),
        (&[("range", "bytes=0-1,3-4")], 200),
        (&[("range", "bytes=1-"), ("if-range", "\"other\"")], 200),
    ] {
        assert_eq!(instance.send("GET", "team/versions", headers, "").await.status, status, "{headers:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn versions_fetch_no_info_and_hide_own_names_unless_they_are_merged() {
    let instance = Instance::start::<Gems>().await;
    let upstream = Upstream::start();
    upstream.put("versions", "---\nown 9 aa\nz 1,2 bb\nmerged 1 cc\ngone 1 dd\n\nz -2 ee\ngone -1 ff\n");
    upstream.put("info/z", format!("---\n1 |checksum:00,created_at:{}\n", ago(HOUR)));
    instance
        .set(
            "team",
            json!({ "upstream": upstream.url(""), "minimum_age_seconds": 86_400, "merged": ["merged"] }),
        )
        .await;
    for name in ["own", "merged"] {
        push(&instance, name, "2", "").await.ok();
    }
    let versions = instance.get("team/versions").await.text();
    let copied = format!("z 1,2 bb\nmerged 1 {}\ngone 1 dd\nz -2 ee\ngone -1 ff\n", "0".repeat(32));
    assert!(versions.ends_with(&copied) && !versions.contains("own 9"), "{versions}");
    assert_eq!(instance.get("team/names").await.text(), "---\nmerged\nown\nz\n");
    instance.get("team/specs.4.8.gz").await.ok();
    assert_eq!(upstream.requests().len(), 1);
    assert_eq!(instance.get("team/info/z").await.text(), "---\n");
    for path in ["team/gems/z-1.gem", "team/quick/Marshal.4.8/z-1.gemspec.rz"] {
        instance.get(path).await.is_refused(403, "minimum age");
    }
}

#[tokio::test(start_paused = true)]
async fn another_spelling_cannot_replace_a_version_that_the_upstream_has_served() {
    let instance = Instance::start::<Gems>().await;
    let upstream = Upstream::start();
    let content = gem("a", "1.0", "");
    upstream.put("info/a", format!("---\n1.0 |checksum:{}\n", checksum("sha256", &content)));
    upstream.put("gems/a-1.0.gem", &content);
    instance.set("team", json!({ "upstream": upstream.url(""), "merged": ["a"] })).await;
    instance.get("team/gems/a-1.0.gem").await.ok();
    push(&instance, "a", "1.0.0", "").await.is_refused(409, "replaces the upstream's version");
    push(&instance, "a", "1.0.1", "").await.ok();
}

#[tokio::test(start_paused = true)]
async fn a_gem_cannot_write_into_the_index_and_a_yank_outlasts_a_reinspection() {
    let instance = Instance::start::<Gems>().await;
    push(&instance, "a", "1.0", "").await.ok();
    push(&instance, "a", "1.0.0", "").await.is_refused(409, "already exists as 1.0");
    for more in [
        r#"platform: "x\nb 1""#,
        "dependencies: [{name: 'b|c'}]",
        "required_ruby_version: {requirements: [['=', {version: '1,a:b'}]]}",
    ] {
        push(&instance, "a", "2", &format!("a\n{more}")).await.is_refused(400, "");
    }
    instance.send("DELETE", "team/api/v1/gems/yank", &[], "gem_name=a&version=1.0").await.ok();
    let outcome = instance.call("POST", "reinspect", "team", json!({})).await.json();
    assert_eq!(outcome, json!({ "read": 1, "changed": [], "failed": [], "next": null }));
    assert_eq!(instance.get("team/info/a").await.text(), "---\n");
}

#[tokio::test(start_paused = true)]
async fn a_slow_upstream_causes_no_redirect() {
    let instance = Instance::start::<Gems>().await;
    let upstream = Upstream::start();
    upstream.put_reply("info/a", Reply::ok("").hang());
    instance.set("team", json!({ "upstream": upstream.url("") })).await;
    as_time_passes(instance.get("team/gems/a-1.gem")).await.is_refused(503, "still being fetched");
}

//! An index that covers a whole upstream, and entries that lead elsewhere.

use gossamer_test_stores::packages::chart;

use super::*;
use crate::Helm;

fn entry(name: &str, version: &str, url: &str) -> Value {
    json!({ "name": name, "version": version, "urls": [url] })
}

fn list(upstream: &Upstream, entries: &[Value]) {
    upstream.put(
        "index.yaml",
        json!({ "apiVersion": "v1", "entries": { "any": entries, "none": null } }).to_string(),
    );
}

#[tokio::test(start_paused = true)]
async fn charts_come_from_other_hosts_and_from_registries_that_want_a_token() {
    let instance = Instance::start::<Helm>().await;
    let [upstream, other] = [(); 2].map(|()| Upstream::start());
    let content = chart("a", "1.0.0", "");
    let digest = format!("sha256:{}", checksum("sha256", &content));
    let layer = json!({ "mediaType": "application/vnd.cncf.helm.chart.content.v1.tar+gzip", "digest": digest, "size": content.len() });
    other.put("v2/x/a/manifests/1.0.0", json!({ "layers": [layer] }).to_string());
    other.put(&format!("v2/x/a/blobs/{digest}"), &content);
    other.put("download", &content);
    other.put("token", r#"{"token": "t"}"#);
    let challenge = format!("Bearer realm=\"{}\"", other.url("token"));
    other.handle(move |asked, reply| {
        let is_refused = asked.path.starts_with("v2/") && asked.header("authorization") != Some("Bearer t");
        if is_refused { Reply::status(401).header("www-authenticate", &challenge) } else { reply }
    });
    let mut forged = entry("c", "1.0.0", &other.url("download"));
    forged["digest"] = json!("0".repeat(64));
    let oci = format!("oci://{}/x/a", other.address());
    list(
        &upstream,
        &[
            entry("a", "1.0.0", &oci),
            entry("b", "1.0.0", &other.url("download")),
            forged,
            entry("d", "1", "s3://x/y"),
            json!(7),
        ],
    );
    instance.set("team", json!({ "upstream": upstream.url("index.yaml") })).await;

    let index = instance.get("team/index.yaml").await;
    assert!(
        index.json()["entries"].as_object().unwrap().keys().eq(["a", "b", "c"])
            && !index.text().contains("127.0.0.1")
    );
    for name in ["a", "b"] {
        assert_eq!(instance.get(&format!("team/charts/{name}-1.0.0.tgz")).await.ok(), content);
        instance.get(&format!("team/charts/{name}-1.0.0.tgz.prov")).await.is_refused(404, "");
        assert_eq!(
            instance.get(&format!("team/api/charts/{name}")).await.json().as_array().unwrap().len(),
            1
        );
    }
    instance.get("team/charts/c-1.0.0.tgz").await.is_refused(502, "checksum");
    instance.get("team/api/charts/d").await.is_refused(404, "");
    assert_eq!(upstream.requests().len(), 1);
}

#[tokio::test(start_paused = true)]
async fn own_charts_are_listed_if_the_upstream_has_no_index_and_doctor_says_so() {
    let instance = Instance::start::<Helm>().await;
    let upstream = Upstream::start();
    instance
        .put("team/a-1.10.tgz", chart("a", "1.10", "true\nappVersion: 1.0\nkeywords:\nunknown: 1"))
        .await
        .ok();
    instance.set("team", json!({ "upstream": upstream.url("") })).await;
    let listed = instance.get("team/index.yaml").await.json()["entries"]["a"][0].take();
    let fields = ["version", "description", "appVersion", "keywords", "unknown"].map(|key| &listed[key]);
    assert_eq!(json!(fields), json!(["1.10", "true", "1.0", null, null]));
    instance.until_found("check its URL").await;
    instance.set("mistyped", json!({ "upstream": upstream.url("") })).await;
    instance.get("mistyped/index.yaml").await.is_refused(502, "check its URL");

    for (version, more, status) in
        [("v1.10", "", 409), ("1.10.0+b", "", 409), ("2", "\nmaintainers: [a]", 400)]
    {
        instance.send("POST", "team/api/charts", &[], chart("a", version, more)).await.is_refused(status, "");
    }
    instance.send("DELETE", "team/api/charts/a/1.10", &[], "").await.ok();
    assert_eq!(instance.get("team/api/charts").await.json(), json!({}));
}

#[tokio::test(start_paused = true)]
async fn another_spelling_cannot_replace_a_version_that_the_upstream_has_served() {
    let instance = Instance::start::<Helm>().await;
    let upstream = Upstream::start();
    upstream.put("file", chart("a", "1.2.0", ""));
    list(&upstream, &[entry("a", "1.2.0", "file")]);
    instance.set("team", json!({ "upstream": upstream.url(""), "merged": ["a"] })).await;
    instance.get("team/charts/a-1.2.0.tgz").await.ok();
    let publish =
        async |version| instance.send("POST", "team/api/charts", &[], chart("a", version, "")).await;
    for version in ["v1.2", "1.2.0+fork"] {
        publish(version).await.is_refused(409, "replaces the upstream's version");
    }
    publish("1.2.1").await.ok();
}

#[tokio::test(start_paused = true)]
async fn a_file_whose_name_does_not_tell_its_chart_passes_a_group_also_in_an_outage() {
    let instance = Instance::start::<Helm>().await;
    let upstreams = ["first", "second"].map(|name| (name, Upstream::start()));
    for (name, upstream) in &upstreams {
        upstream.put("file", chart(name, "1.0.0-1", ""));
        list(upstream, &[entry(name, "1.0.0-1", "file")]);
        instance.set(name, json!({ "upstream": upstream.url("") })).await;
    }
    instance.set("all", json!({ "includes": ["helm/first", "helm/second"] })).await;
    instance.get("all/charts/second-1.0.0-1.tgz").await.ok();
    instance.set("first", json!({ "offline": true })).await;
    instance.get("all/charts/second-1.0.0-1.tgz").await.ok();
    instance.set("all", json!({ "reserved": ["second"] })).await;
    instance.get("all/charts/second-1.0.0-1.tgz").await.is_refused(404, "");
}

#[tokio::test(start_paused = true)]
async fn the_first_date_of_a_chart_counts_and_only_superseded_versions_outlast_their_entries() {
    let instance = Instance::start::<Helm>().await;
    let upstream = Upstream::start();
    upstream.put("file", chart("a", "1", ""));
    instance
        .set(
            "team",
            json!({ "upstream": upstream.url(""), "minimum_age_seconds": 86_400, "refresh_seconds": 0 }),
        )
        .await;
    let listed_of = async |versions: &[(&str, Duration)]| {
        let dated = |(version, age): &(&str, Duration)| json!({ "name": "a", "version": version, "urls": ["file"], "created": ago(*age) });
        let index =
            json!({ "apiVersion": "v1", "entries": { "a": Vec::from_iter(versions.iter().map(dated)) } });
        let etag = format!("\"{}\"", checksum("md5", format!("{versions:?}")));
        upstream.put_reply("index.yaml", Reply::ok(index.to_string()).header("etag", &etag));
        let listed = instance.get("team/api/charts/a").await.json();
        listed.as_array().unwrap().iter().map(|entry| entry["version"].as_str().unwrap()).collect::<String>()
    };
    assert_eq!(listed_of(&[("1", 9 * DAY), ("2", 9 * DAY), ("4", 9 * DAY)]).await, "421");
    for version in [1, 4] {
        instance.get(&format!("team/charts/a-{version}.tgz")).await.ok();
    }
    let later = [("2", HOUR), ("3", 9 * DAY)];
    assert_eq!(listed_of(&later).await, "21");
    instance.purge("team", "a").await;
    assert_eq!(listed_of(&later).await, "2");
}

#[tokio::test(start_paused = true)]
async fn a_served_chart_stays_with_its_member_even_if_none_of_its_versions_is_listed() {
    let instance = Instance::start::<Helm>().await;
    let [vendor, public] = [(); 2].map(|()| Upstream::start());
    for (name, upstream, version) in [("vendor", &vendor, "2"), ("public", &public, "9")] {
        upstream.put("file", chart("a", version, ""));
        list(upstream, &[entry("a", version, "file")]);
        instance.set(name, json!({ "upstream": upstream.url(""), "refresh_seconds": 0 })).await;
    }
    instance.set("all", json!({ "includes": ["helm/vendor", "helm/public"] })).await;
    let entries = async || instance.get("all/index.yaml").await.json()["entries"].take();
    instance.get("all/charts/a-2.tgz").await.ok();
    instance.get("public/charts/a-9.tgz").await.ok();
    // The fetched version is taken down first, and later the rest of the chart.
    list(&vendor, &[entry("a", "1", "file")]);
    assert_eq!(entries().await["a"][0]["version"], "1");
    list(&vendor, &[entry("b", "1", "file")]);
    assert_eq!(entries().await["a"], Value::Null);
    for path in ["api/charts/a", "charts/a-9.tgz"] {
        instance.get(&format!("all/{path}")).await.is_refused(404, "");
    }
    instance.purge("vendor", "a").await;
    assert_eq!(entries().await["a"][0]["version"], "9");
}

#[tokio::test(start_paused = true)]
async fn a_dead_member_is_left_out_of_the_index_and_holds_up_only_the_names_that_it_may_have() {
    let instance = Instance::start::<Helm>().await;
    let [dead, public] = [(); 2].map(|()| Upstream::start());
    dead.handle(|_, _| Reply::status(503));
    public.put("file", chart("a", "1.0.0-1", ""));
    list(&public, &[entry("a", "1.0.0-1", "file")]);
    for (name, upstream) in [("dead", &dead), ("public", &public)] {
        instance.set(name, json!({ "upstream": upstream.url("") })).await;
    }
    instance.set("all", json!({ "includes": ["helm/dead", "helm/own"] })).await;
    assert!(as_time_passes(instance.get("all/index.yaml")).await.status >= 502);

    instance.put("own/b-1.tgz", chart("b", "1", "")).await.ok();
    instance.set("all", json!({ "includes": ["helm/dead", "helm/public", "helm/own"] })).await;
    let index = as_time_passes(instance.get("all/index.yaml")).await;
    assert!(index.json()["entries"].as_object().unwrap().keys().eq(["a", "b"]));
    assert!(index.header("warning").contains("helm/dead"));
    instance.get("all/charts/b-1.tgz").await.ok();
    assert!(as_time_passes(instance.get("all/charts/a-1.0.0-1.tgz")).await.status >= 502);

    instance.set("all", json!({ "includes": ["helm/dead=vendor-*", "helm/public"] })).await;
    as_time_passes(instance.get("all/charts/a-1.0.0-1.tgz")).await.ok();
}

//! Which member of a group answers. Rights need a core, and are tested in `tests/it/formats/packages/groups.rs`.

use gossamer_test_stores::packages::{go_zip, npm_publish, npm_tarball};
use gossamer_test_stores::{Reply, Upstream};
use serde_json::{Value, json};

use super::npm::{offer, public, publish, versions};
use super::{DAY, HOUR, Instance, as_time_passes, assert_never_asked};
use crate::{Apt, Go, Npm};

/// `all` includes `vendor` and `public`, which have these upstreams, and then `other` and `shop`.
async fn group() -> (Instance, Upstream, Upstream) {
    let npm = Instance::start::<Npm>().await;
    let [vendor, public] = [Upstream::start(), Upstream::start()];
    for (name, upstream) in [("vendor", &vendor), ("public", &public)] {
        npm.set(name, json!({ "upstream": upstream.url(""), "refresh_seconds": 0 })).await;
    }
    include(&npm, "all", &["vendor", "public", "other", "shop"]).await;
    (npm, vendor, public)
}

async fn include(instance: &Instance, group: &str, members: &[&str]) {
    let members: Vec<_> = members.iter().map(|member| format!("{}/{member}", instance.name)).collect();
    instance.set(group, json!({ "includes": members })).await;
}

async fn status(npm: &Instance, name: &str, version: &str) -> u16 {
    npm.get(&format!("all/{name}/-/{name}-{version}.tgz")).await.status
}

#[tokio::test(start_paused = true)]
async fn a_published_or_reserved_name_never_reaches_an_upstream_and_a_change_shows_at_once() {
    let (npm, vendor, upstream) = group().await;
    npm.set("shop", json!({ "reserved": ["own-later"] })).await;
    for name in ["own", "own-later"] {
        offer(&upstream, name, &[("1.0.0", DAY), ("9.0.0", DAY)]);
    }
    for version in ["1.0.0", "1.1.0"] {
        publish(&npm, "shop/own", version, "ours").await.ok();
        let answer = npm.get("all/own/latest").await;
        let tarball = format!("https://registry.example.org/artifacts/npm/all/own/-/own-{version}.tgz");
        assert_eq!(answer.json()["dist"]["tarball"], tarball);
        assert!(
            answer
                .header("gossamer-members")
                .contains("npm/other has not published the name; npm/shop answers")
        );
    }
    assert_eq!(npm.get("all/own/-/own-1.0.0.tgz").await.ok(), npm_tarball("own", "1.0.0", "ours"));
    assert_eq!(npm.get("all/-/v1/search?text=own").await.json()["objects"][0]["package"]["version"], "1.1.0");
    assert_eq!([status(&npm, "own", "9.0.0").await, status(&npm, "own-later", "9.0.0").await], [404; 2]);
    npm.delete("shop", json!({ "package": "own" })).await.ok();
    npm.get("all/own").await.is_refused(404, "");
    assert_eq!(status(&npm, "own", "1.0.0").await, 404);
    assert_never_asked(&vendor, &["own"]);
    assert_never_asked(&upstream, &["own"]);
}

#[tokio::test(start_paused = true)]
async fn a_package_comes_from_the_first_upstream_unless_it_is_merged_or_outside_its_patterns() {
    let (npm, vendor, upstream) = group().await;
    offer(&vendor, "a", &[("1.0.0", DAY)]);
    offer(&upstream, "a", &[("2.0.0", DAY)]);
    npm.get("public/a/-/a-2.0.0.tgz").await.ok();
    let assert_has = async |expected: &[&str]| {
        for version in ["2.0.0", "1.0.0"] {
            assert_eq!(status(&npm, "a", version).await, if expected.contains(&version) { 200 } else { 404 });
        }
        assert_eq!(versions(&npm, "all/a").await, expected);
    };
    assert_has(&["1.0.0"]).await;
    npm.set("all", json!({ "merged": ["a"] })).await;
    assert_has(&["1.0.0", "2.0.0"]).await;
    publish(&npm, "shop/a", "3.0.0", "").await.ok();
    npm.set("all", json!({ "merged": [] })).await;
    include(&npm, "all", &["vendor=@vendor/*", "shop=@shop/*", "public"]).await;
    assert_has(&["2.0.0"]).await;

    offer(&upstream, "@vendor/x", &[("1.0.0", DAY)]);
    npm.set("all", json!({ "assigned": ["npm/vendor=@vendor/*"] })).await;
    npm.get("all/@vendor/x").await.is_refused(404, "");
    assert_never_asked(&upstream, &["vendor"]);
    let body = npm_publish("b", "1.0.0", &npm_tarball("b", "1.0.0", "")).to_string();
    npm.send("PUT", "shop/b", &[("gossamer-group", "artifacts/npm/all")], body)
        .await
        .is_refused(409, "would not serve it");
}

#[tokio::test(start_paused = true)]
async fn a_failing_member_is_never_a_miss_and_lets_no_stranger_in() {
    for (failure, expected) in [(503, 502), (401, 502), (429, 429)] {
        let (npm, vendor, upstream) = group().await;
        vendor.put_reply("known", Reply::status(403).body("<Error><Code>AccessDenied</Code></Error>"));
        for name in ["known", "new"] {
            offer(&upstream, name, &[("1.0.0", DAY)]);
        }
        assert_eq!(status(&npm, "known", "1.0.0").await, 200);
        vendor.handle(move |_, _| Reply::status(failure));
        as_time_passes(npm.get("all/new")).await.is_refused(expected, "");
        assert_eq!(as_time_passes(status(&npm, "new", "1.0.0")).await, expected);
        assert_eq!(as_time_passes(versions(&npm, "all/known")).await, ["1.0.0"]);
        assert_eq!(npm.get("all/known/-/known-1.0.0.tgz").await.ok(), public("known", "1.0.0"));
        assert_never_asked(&upstream, &["new"]);
    }
}

#[tokio::test(start_paused = true)]
async fn the_minimum_age_of_a_member_and_of_each_group_holds() {
    for strict in ["vendor", "inner", "all"] {
        let (npm, vendor, upstream) = group().await;
        include(&npm, "inner", &["vendor"]).await;
        include(&npm, "all", &["inner", "public"]).await;
        offer(&vendor, "a", &[("1.0.0", 2 * DAY), ("2.0.0", HOUR)]);
        offer(&upstream, "a", &[("2.0.0", 2 * DAY)]);
        assert_eq!(status(&npm, "a", "2.0.0").await, 200);
        npm.set(strict, json!({ "minimum_age_seconds": DAY.as_secs() })).await;
        assert_eq!(versions(&npm, "all/a").await, ["1.0.0"]);
        assert_eq!(status(&npm, "a", "2.0.0").await, 403);
        assert_eq!(versions(&npm, "vendor/a").await.len(), if strict == "vendor" { 1 } else { 2 });
        npm.set(
            "all",
            json!({ "minimum_age_seconds": DAY.as_secs(), "age_exceptions": ["a"], "merged": ["a"] }),
        )
        .await;
        assert_eq!(status(&npm, "a", "2.0.0").await, if strict == "all" { 200 } else { 403 });
    }
}

#[tokio::test(start_paused = true)]
async fn a_name_stays_with_the_member_that_had_it_first_until_it_is_assigned() {
    let (npm, ..) = group().await;
    publish(&npm, "shop/a", "1.0.0", "").await.ok();
    let body = npm_publish("a", "2.0.0", &npm_tarball("a", "2.0.0", "")).to_string();
    let backdated = npm.send("PUT", "other/a", &[("gossamer-published", "2001-01-01T00:00:00Z")], body).await;
    assert!(backdated.header("npm-notice").contains("--assign npm/other=a"));
    assert_eq!(npm.get("other/a").await.json()["time"]["2.0.0"], "2001-01-01T00:00:00.000Z");
    publish(&npm, "all/a", "3.0.0", "").await.is_refused(409, "belongs to another member");
    // A team cannot assign a name to itself.
    npm.set("other", json!({ "includes": ["npm/shop"], "assigned": ["npm/other=a"] })).await;

    let npm = Instance::start_on::<Npm>(&npm.registry).await;
    npm.until_found("npm/all: a stays with npm/shop, but is also in npm/other").await;
    assert_eq!(versions(&npm, "all/a").await, ["1.0.0"]);
    assert_eq!(status(&npm, "a", "2.0.0").await, 404);
    npm.set("other", json!({ "includes": [], "assigned": [] })).await;
    npm.set("all", json!({ "assigned": ["npm/other=a"] })).await;
    assert_eq!(versions(&npm, "all/a").await, ["2.0.0"]);
    npm.set("all", json!({ "assigned": ["npm/other=a", "npm/shop=*"] })).await;
    assert_eq!(versions(&npm, "all/a").await, ["1.0.0", "2.0.0"]);

    npm.set("all", json!({ "assigned": [] })).await;
    npm.delete("shop", json!({ "package": "a", "forget": true })).await.ok();
    publish(&npm, "shop/a", "4.0.0", "").await.ok();
    assert_eq!(versions(&npm, "all/a").await, ["2.0.0"], "who forgets a name gives it up");
}

#[tokio::test(start_paused = true)]
async fn a_team_cannot_take_a_name_through_a_group_of_its_own() {
    let (npm, ..) = group().await;
    publish(&npm, "shop/a", "1.0.0", "").await.ok();
    publish(&npm, "other/a", "2.0.0", "").await.ok();
    let stranger = Upstream::start();
    offer(&stranger, "a", &[("9.0.0", DAY)]);
    npm.set("other", json!({ "includes": ["npm/shop"], "merged": ["a"], "upstream": stranger.url("") }))
        .await;
    assert_eq!(versions(&npm, "all/a").await, ["1.0.0"]);
}

#[tokio::test(start_paused = true)]
async fn an_upload_that_would_hide_served_versions_is_refused_until_the_name_is_merged_or_reserved() {
    let (npm, _vendor, upstream) = group().await;
    for name in ["a", "b", "c"] {
        offer(&upstream, name, &[("1.0.0", DAY), ("2.0.0", DAY)]);
        assert_eq!(status(&npm, name, "1.0.0").await, 200);
    }
    publish(&npm, "shop/a", "2.0.0", "").await.is_refused(409, "gossamer repo set npm/shop --merge a");
    publish(&npm, "all/a", "2.0.0", "").await.is_refused(409, "gossamer repo set npm/all --reserve a");
    publish(&npm, "staging/a", "2.0.0", "patched").await.ok();
    npm.promote("staging", "shop", &[]).await.is_refused(409, "--merge a");

    npm.set("shop", json!({ "merged": ["a"], "reserved": ["b"] })).await;
    npm.promote("staging", "shop", &[]).await.ok();
    publish(&npm, "shop/a", "1.0.0", "").await.is_refused(409, "choose another version");
    publish(&npm, "shop/b", "3.0.0", "").await.ok();
    assert_eq!(versions(&npm, "all/a").await, ["1.0.0", "2.0.0"]);
    assert_eq!(npm.get("all/a/-/a-2.0.0.tgz").await.ok(), npm_tarball("a", "2.0.0", "patched"));
    assert_eq!(status(&npm, "b", "1.0.0").await, 404, "although a member has stored it");
    npm.delete("shop", json!({ "package": "a" })).await.ok();
    assert_eq!([status(&npm, "a", "1.0.0").await, status(&npm, "a", "2.0.0").await], [200, 404]);

    include(&npm, "all", &[]).await;
    let answer = publish(&npm, "public/c", "3.0.0", "").await;
    assert_eq!(answer.status, 201);
    assert!(answer.header("warning").contains("--merge c") && npm.findings().await.contains("npm/public: c"));
    npm.set("public", json!({ "hiding_uploads": "refuse" })).await;
    publish(&npm, "public/a", "3.0.0", "").await.is_refused(409, "--merge a");
}

#[tokio::test(start_paused = true)]
async fn an_audit_has_the_advisories_of_all_upstreams_and_is_never_partial() {
    let (npm, vendor, upstream) = group().await;
    include(&npm, "all", &["shop", "vendor=v", "public"]).await;
    publish(&npm, "shop/own", "1.0.0", "").await.ok();
    let path = "-/npm/v1/security/advisories/bulk";
    let used = r#"{"own":["1.0.0"],"v":["1.0.0"],"p":["1.0.0"]}"#;
    let audit = async || npm.send("POST", &format!("all/{path}"), &[], used).await;
    vendor.put(path, r#"{"v":[{"id":1}]}"#);
    audit().await.is_refused(502, "audits");
    upstream.put(path, r#"{"p":[{"id":2}]}"#);
    assert_eq!(audit().await.json(), json!({ "v": [{ "id": 1 }], "p": [{ "id": 2 }] }));
    vendor.remove(path);
    assert_eq!(audit().await.json(), json!({ "p": [{ "id": 2 }] }));
    for asked in upstream.requests() {
        assert_eq!(serde_json::from_slice::<Value>(&asked.body).unwrap(), json!({ "p": ["1.0.0"] }));
    }
}

#[tokio::test(start_paused = true)]
async fn what_a_group_cannot_do_is_refused() {
    let (npm, ..) = group().await;
    for (settings, cause) in [
        (json!({ "includes": ["npm/all"] }), "npm/shop includes npm/all includes npm/shop"),
        (json!({ "includes": ["npm/shop"] }), "circle"),
        (json!({ "includes": ["npm/a"], "age_exceptions": ["b"] }), "set it on the member"),
        (json!({ "includes": ["maven/a"] }), "no repository of this format"),
        (json!({ "includes": ["npm/a", "artifacts/npm/a=b"] }), "twice"),
        (json!({ "includes": ["npm/a="] }), "no name or pattern"),
        (json!({ "includes": ["npm/a"], "assigned": ["npm/b=c"] }), "no member"),
        (json!({ "includes": ["npm/a"], "upload_to": "npm/b" }), "upload_to"),
    ] {
        npm.call("PUT", "settings", "shop", json!({ "settings": settings })).await.is_refused(400, cause);
    }
    npm.call("POST", "snapshot", "frozen", json!({ "from": "artifacts/npm/all" }))
        .await
        .is_refused(400, "each member");
    npm.call("DELETE", "fetched", "all", json!({})).await.is_refused(409, "purge the members");
    npm.until_found("npm/shop has neither packages nor settings").await;
    let apt = Instance::start::<Apt>().await;
    apt.call("PUT", "settings", "all", json!({ "settings": { "includes": ["apt/a"] } }))
        .await
        .is_refused(400, "cannot be a group");
}

#[tokio::test(start_paused = true)]
async fn a_go_module_keeps_the_paths_below_it_and_any_upstream_may_have_the_checksum_database() {
    let go = Instance::start::<Go>().await;
    let upstreams = [Upstream::start(), Upstream::start()];
    for (name, upstream) in ["vendor", "public"].iter().zip(&upstreams) {
        go.set(name, json!({ "upstream": upstream.url(""), "options": { "sumdb": "sum.example.org" } }))
            .await;
    }
    include(&go, "all", &["vendor", "public", "other", "shop"]).await;
    for (repository, module) in [("shop", "example.org/own"), ("other", "example.org/own/part")] {
        go.put(&format!("{repository}/{module}/@v/v1.0.0.zip"), go_zip(module, "v1.0.0", "")).await.ok();
        super::grow_a_second_older();
    }
    for file in ["list", "v1.0.0.info", "v1.0.0.zip"] {
        go.get(&format!("all/example.org/own/@v/{file}")).await.ok();
        go.get(&format!("all/example.org/own/part/@v/{file}")).await.is_refused(404, "");
    }
    upstreams[1].put("sumdb/sum.example.org/supported", "");
    go.get("all/sumdb/sum.example.org/supported").await.ok();
    go.get("all/sumdb/sum.example.org/lookup/example.org/own@v1.0.0").await.is_refused(404, "");
    upstreams.iter().for_each(|upstream| assert_never_asked(upstream, &["own"]));
}

#[tokio::test(start_paused = true)]
async fn a_stored_file_of_a_merged_name_outlasts_the_upstream_that_lacked_it() {
    let (npm, vendor, upstream) = group().await;
    npm.set("all", json!({ "merged": ["a"] })).await;
    offer(&vendor, "a", &[("1.0.0", DAY)]);
    offer(&upstream, "a", &[("2.0.0", DAY), ("3.0.0", DAY)]);
    assert_eq!(status(&npm, "a", "2.0.0").await, 200);
    vendor.handle(|_, _| Reply::status(503));
    tokio::time::advance(HOUR).await;
    assert_eq!(as_time_passes(status(&npm, "a", "2.0.0")).await, 200);
    assert_eq!(as_time_passes(status(&npm, "a", "3.0.0")).await, 502);
}

#[tokio::test(start_paused = true)]
async fn a_member_neither_comes_nor_goes_unnoticed() {
    let (npm, _vendor, upstream) = group().await;
    offer(&upstream, "a", &[("1.0.0", DAY)]);
    assert_eq!(status(&npm, "a", "1.0.0").await, 200);
    publish(&npm, "late/a", "2.0.0", "").await.ok();
    include(&npm, "all", &["public", "late"]).await;
    npm.until_found("npm/late: a").await;

    npm.delete("all", json!({ "package": "a" })).await.is_refused(404, "in its member");
    let delete = || as_time_passes(npm.call("DELETE", "", "late", json!({})));
    delete().await.is_refused(409, "gossamer repo set npm/all --remove --include npm/late");
    assert_eq!(versions(&npm, "all/a").await, ["2.0.0"]);
    include(&npm, "all", &["public"]).await;
    delete().await.ok();
}

#[tokio::test(start_paused = true)]
async fn a_served_version_that_its_upstream_has_dropped_lets_no_stranger_in() {
    let (npm, vendor, upstream) = group().await;
    offer(&vendor, "a", &[("1.0.0", DAY)]);
    offer(&upstream, "a", &[("1.0.0", DAY), ("9.0.0", DAY)]);
    assert_eq!(status(&npm, "a", "1.0.0").await, 200);
    offer(&vendor, "a", &[("2.0.0", DAY)]);
    npm.set("all", json!({ "merged": ["a"] })).await;
    assert_eq!(versions(&npm, "all/a").await, ["2.0.0", "9.0.0"], "1.0.0 is not the stranger's");

    // The last index has no fetched version, so it does not outlast this.
    npm.set("all", json!({ "merged": [] })).await;
    vendor.remove("a");
    npm.get("public/a/-/a-9.0.0.tgz").await.ok();
    npm.get("all/a").await.is_refused(404, "");
    assert_eq!([status(&npm, "a", "1.0.0").await, status(&npm, "a", "9.0.0").await], [200, 404]);
    npm.purge("vendor", "a").await;
    assert_eq!(versions(&npm, "all/a").await, ["1.0.0", "9.0.0"]);
}

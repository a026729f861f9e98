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
    include(&npm, "all", &["public", "vendor=@vendor/*", "shop=@shop/*"]).await;
    npm.get("all/a").await.is_refused(403, "--assign MEMBER=a");
    npm.set("all", json!({ "assigned": ["npm/public=a"] })).await;
    assert_has(&["2.0.0"]).await;

    // Patterns also assign, in any order and through a further group.
    include(&npm, "outer", &["all"]).await;
    for name in ["@vendor/x", "@vendor/y", "@shop/x"] {
        offer(&upstream, name, &[("1.0.0", DAY)]);
        npm.get(&format!("all/{name}")).await.is_refused(404, "--assign MEMBER=");
        npm.get(&format!("outer/{name}")).await.is_refused(404, "--assign MEMBER=");
    }
    assert_never_asked(&upstream, &["vendor", "shop"]);
    npm.set("all", json!({ "assigned": ["npm/public=@vendor/x"], "merged": ["@vendor/y"] })).await;
    for name in ["@vendor/x", "@vendor/y"] {
        assert_eq!(versions(&npm, &format!("all/{name}")).await, ["1.0.0"]);
    }
    let body = npm_publish("b", "1.0.0", &npm_tarball("b", "1.0.0", "")).to_string();
    npm.send("PUT", "shop/b", &[("gossamer-group", "artifacts/npm/all")], body)
        .await
        .is_refused(409, "would not serve it");
}

#[tokio::test(start_paused = true)]
async fn a_served_version_keeps_its_content_when_merged_members_move_or_its_name_is_reserved() {
    let (npm, vendor, upstream) = group().await;
    npm.set("all", json!({ "merged": ["a"] })).await;
    offer(&vendor, "a", &[("1.0.0", DAY)]);
    assert_eq!(status(&npm, "a", "1.0.0").await, 200);
    offer(&upstream, "a", &[("1.0.0", DAY)]);
    include(&npm, "all", &["public", "vendor", "shop"]).await;
    let answer = npm.get("all/a/-/a-1.0.0.tgz").await;
    assert_eq!(answer.ok(), public("a", "1.0.0"));
    assert_never_asked(&upstream, &["a-1.0.0.tgz"]);

    npm.set("all", json!({ "merged": [] })).await;
    npm.set("shop", json!({ "reserved": ["a"] })).await;
    publish(&npm, "shop/a", "1.0.0", "ours").await.is_refused(409, "replaces the upstream's version");
    publish(&npm, "shop/a", "1.0.1", "ours").await.ok();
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
    let backdate = || npm.send("PUT", "other/a", &[("gossamer-published", "2001-01-01T00:00:00Z")], &body);
    backdate().await.is_refused(409, "gossamer repo set npm/all --assign npm/other=a");
    publish(&npm, "staging/a", "2.0.0", "").await.ok();
    npm.promote("staging", "other", &[]).await.is_refused(409, "--assign npm/other=a");
    include(&npm, "all", &["shop"]).await;
    backdate().await.ok();
    include(&npm, "all", &["other", "shop"]).await;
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
    publish(&npm, "other/a", "2.1.0", "shared already").await.ok();
    npm.delete("shop", json!({ "package": "a", "forget": true })).await.ok();
    publish(&npm, "shop/a", "4.0.0", "").await.is_refused(409, "--assign npm/shop=a");
    assert_eq!(versions(&npm, "all/a").await, ["2.0.0", "2.1.0"], "who forgets a name gives it up");
}

#[tokio::test(start_paused = true)]
async fn a_team_cannot_take_a_name_through_a_group_of_its_own() {
    let (npm, _vendor, upstream) = group().await;
    include(&npm, "all", &["public", "shop"]).await;
    publish(&npm, "shop/a", "1.0.0", "").await.ok();
    publish(&npm, "other/a", "2.0.0", "").await.ok();
    assert_eq!(versions(&npm, "all/a").await, ["1.0.0"]);
    include(&npm, "all", &["public", "other", "shop"]).await;
    let stranger = Upstream::start();
    offer(&stranger, "a", &[("9.0.0", DAY)]);
    npm.set("other", json!({ "includes": ["npm/shop"], "merged": ["a"], "upstream": stranger.url("") }))
        .await;
    assert_eq!(versions(&npm, "all/a").await, ["1.0.0"]);

    offer(&upstream, "b", &[("1.0.0", DAY)]);
    offer(&stranger, "b", &[("9.0.0", DAY)]);
    assert_eq!(status(&npm, "b", "1.0.0").await, 200);
    npm.set("theirs", json!({ "upstream": stranger.url("") })).await;
    include(&npm, "other", &["theirs=b"]).await;
    assert_eq!(versions(&npm, "all/b").await, ["1.0.0"]);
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
    publish(&npm, "public/c", "3.0.0", "").await.is_refused(409, "--merge c");
    npm.set("public", json!({ "hiding_uploads": "warn" })).await;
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

    include(&npm, "all", &["shop", "vendor", "public"]).await;
    vendor.put(path, "{}");
    for member in ["public", "vendor"] {
        npm.set(member, json!({ "offline": true })).await;
        audit().await.is_refused(503, &format!("gossamer repo set npm/{member} --online"));
        npm.set(member, json!({ "offline": false })).await;
    }
    // An offline member does not matter for the packages of another.
    for name in ["v", "p"] {
        offer(&upstream, name, &[("1.0.0", DAY)]);
        assert_eq!(status(&npm, name, "1.0.0").await, 200);
    }
    npm.set("vendor", json!({ "offline": true })).await;
    assert_eq!(audit().await.json(), json!({ "p": [{ "id": 2 }] }));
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
    for (repository, module) in [("shop", "example.org/own"), ("other", "example.org/own/part")] {
        go.put(&format!("{repository}/{module}/@v/v1.0.0.zip"), go_zip(module, "v1.0.0", "")).await.ok();
        super::grow_a_second_older();
    }
    include(&go, "all", &["vendor", "public", "other", "shop"]).await;
    for file in ["list", "v1.0.0.info", "v1.0.0.zip"] {
        go.get(&format!("all/example.org/own/@v/{file}")).await.ok();
        go.get(&format!("all/example.org/own/part/@v/{file}")).await.is_refused(404, "");
    }
    upstreams[1].put("sumdb/sum.example.org/supported", "");
    go.get("all/sumdb/sum.example.org/supported").await.ok();
    go.get("all/sumdb/sum.example.org/lookup/example.org/own@v1.0.0").await.is_refused(404, "");
    include(&go, "all", &["vendor", "public"]).await;
    go.get("all/example.org/own/v2/@v/list").await.is_refused(403, "no longer has");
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
    npm.get("all/a").await.is_refused(403, "no longer has");
}

#[tokio::test(start_paused = true)]
async fn a_name_whose_source_is_gone_comes_from_nobody_until_it_is_assigned() {
    for (changed, settings, lost) in [
        ("inner", json!({ "includes": ["npm/vendor"] }), "own"),
        ("inner", json!({ "includes": ["npm/vendor", "npm/shop=other-*"] }), "own"),
        ("inner", json!({ "includes": ["npm/shop"] }), "bought"),
        ("vendor", json!({ "upstream": null }), "bought"),
        ("all", json!({ "includes": ["npm/public"] }), "own"),
        ("all", json!({ "includes": ["npm/public"] }), "bought"),
    ] {
        let (npm, vendor, upstream) = group().await;
        include(&npm, "inner", &["vendor", "shop"]).await;
        include(&npm, "all", &["inner", "public"]).await;
        offer(&vendor, "bought", &[("1.0.0", DAY)]);
        offer(&upstream, lost, &[("9.0.0", DAY)]);
        publish(&npm, "shop/own", "1.0.0", "").await.ok();
        // No client has asked a group for this one.
        npm.get("vendor/bought/-/bought-1.0.0.tgz").await.ok();

        npm.set(changed, settings).await;
        let path = format!("all/{lost}");
        npm.get(&path).await.is_refused(403, &format!("gossamer repo set npm/all --assign MEMBER={lost}"));
        assert_eq!(status(&npm, lost, "9.0.0").await, 403);
        publish(&npm, &path, "2.0.0", "").await.is_refused(409, "--assign");
        assert_never_asked(&upstream, &[lost]);

        npm.set("all", json!({ "assigned": [format!("npm/public={lost}")] })).await;
        assert_eq!(status(&npm, lost, "9.0.0").await, 200);
        npm.set("all", json!({ "assigned": [] })).await;
        assert_eq!(versions(&npm, &path).await, ["9.0.0"], "the new source is recorded");
    }
}

#[tokio::test(start_paused = true)]
async fn a_groups_own_upstream_does_not_get_the_names_of_its_last_member() {
    let (npm, _vendor, upstream) = group().await;
    npm.set("all", json!({ "includes": ["npm/shop"], "upstream": upstream.url("") })).await;
    publish(&npm, "shop/own", "1.0.0", "").await.ok();
    for name in ["own", "free"] {
        offer(&upstream, name, &[("9.0.0", DAY)]);
    }
    include(&npm, "all", &[]).await;
    assert_eq!([status(&npm, "own", "9.0.0").await, status(&npm, "free", "9.0.0").await], [403, 200]);
    npm.set("all", json!({ "assigned": ["npm/all=own"] })).await;
    assert_eq!(status(&npm, "own", "9.0.0").await, 200);

    // Another cache of the same upstream is the same source.
    npm.set("all", json!({ "includes": ["npm/public"], "upstream": null, "assigned": [] })).await;
    assert_eq!(status(&npm, "free", "9.0.0").await, 200);
}

#[tokio::test(start_paused = true)]
async fn a_name_stays_with_its_upstream_when_an_earlier_one_gains_it_or_the_order_changes() {
    let (npm, vendor, upstream) = group().await;
    offer(&vendor, "first", &[("1.0.0", DAY)]);
    offer(&upstream, "first", &[("9.0.0", DAY)]);
    for name in ["later", "unrecorded"] {
        offer(&upstream, name, &[("1.0.0", DAY)]);
    }
    assert_eq!(status(&npm, "later", "1.0.0").await, 200);
    // The caches are now as a release without records has left them.
    npm.get("vendor/unrecorded").await.is_refused(404, "");
    for path in ["public/unrecorded/-/unrecorded-1.0.0.tgz", "vendor/first/-/first-1.0.0.tgz"] {
        npm.get(path).await.ok();
    }

    for name in ["later", "unrecorded"] {
        offer(&vendor, name, &[("9.0.0", DAY)]);
        assert_eq!(versions(&npm, &format!("all/{name}")).await, ["1.0.0"]);
        assert_eq!(status(&npm, name, "9.0.0").await, 404);
    }
    include(&npm, "all", &["public", "vendor"]).await;
    assert_eq!(versions(&npm, "all/first").await, ["1.0.0"]);
    npm.purge("vendor", "first").await;
    assert_eq!(versions(&npm, "all/first").await, ["9.0.0"]);
}

#[tokio::test(start_paused = true)]
async fn an_offline_member_fails_for_its_own_names_and_later_ones_answer_for_the_rest() {
    let (npm, vendor, upstream) = group().await;
    offer(&vendor, "used", &[("1.0.0", DAY), ("2.0.0", DAY)]);
    for name in ["used", "free", "v-new"] {
        offer(&upstream, name, &[("2.0.0", DAY)]);
    }
    assert_eq!(status(&npm, "used", "1.0.0").await, 200);
    npm.set("vendor", json!({ "offline": true })).await;
    assert_eq!([status(&npm, "used", "1.0.0").await, status(&npm, "used", "2.0.0").await], [200, 503]);
    assert_eq!(status(&npm, "free", "2.0.0").await, 200);

    include(&npm, "all", &["vendor=v-*", "public"]).await;
    npm.get("all/v-new").await.is_refused(503, "--online");
    assert_never_asked(&upstream, &["used", "v-new"]);
}

#[tokio::test(start_paused = true)]
async fn the_first_upload_reserves_its_scope_unless_that_is_shared_with_an_upstream() {
    let (npm, _vendor, upstream) = group().await;
    include(&npm, "all", &["shop", "vendor=@vendor/*", "public"]).await;
    for name in ["@acme/forms", "@types/node", "@imported/b", "@promoted/b"] {
        offer(&upstream, name, &[("1.0.0", DAY)]);
    }
    npm.get("all/@types/node/-/node-1.0.0.tgz").await.ok();

    let first = publish(&npm, "shop/@acme/ui", "1.0.0", "").await;
    assert!(first.header("npm-notice").contains("npm/shop --remove --reserve '@acme/*'"));
    npm.get("all/@acme/forms").await.is_refused(404, "npm/shop reserves");
    assert_never_asked(&upstream, &["acme"]);
    for path in ["shop/@acme/forms", "shop/@types/ours", "shop/@vendor/ours", "staging/@promoted/a"] {
        publish(&npm, path, "1.0.0", "").await.ok();
    }
    npm.promote("staging", "shop", &[]).await.ok();
    let body = npm_publish("@imported/a", "1.0.0", &npm_tarball("@imported/a", "1.0.0", "")).to_string();
    npm.send("PUT", "shop/@imported/a", &[("gossamer-published", "2001-01-01T00:00:00Z")], body).await.ok();
    let settings = npm.call("GET", "settings", "shop", json!({})).await.json();
    assert_eq!(settings["settings"]["reserved"], json!(["@acme/*"]));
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

#[tokio::test(start_paused = true)]
async fn the_reserved_names_of_a_removed_member_go_to_no_upstream_until_they_are_assigned() {
    let (npm, vendor, upstream) = group().await;
    include(&npm, "outer", &["all"]).await;
    for name in ["own-a", "own-b", "left-pad"] {
        offer(&upstream, name, &[("9.0.0", DAY)]);
    }
    assert_eq!(status(&npm, "left-pad", "9.0.0").await, 200);
    npm.set("shop", json!({ "reserved": ["own-*", "left-*"] })).await;
    include(&npm, "all", &["vendor", "public", "shop=own-*"]).await;
    include(&npm, "all", &["vendor", "public"]).await;
    for path in ["all/own-a", "all/own-a/-/own-a-9.0.0.tgz", "outer/own-a", "all/left-pad"] {
        npm.get(path).await.is_refused(403, "--assign MEMBER=");
    }
    assert_never_asked(&vendor, &["own"]);
    assert_never_asked(&upstream, &["own"]);

    npm.set("all", json!({ "assigned": ["npm/public=own-b"] })).await;
    assert_eq!([status(&npm, "own-a", "9.0.0").await, status(&npm, "own-b", "9.0.0").await], [403, 200]);

    include(&npm, "all", &["vendor", "public", "shop"]).await;
    npm.get("all/own-a").await.is_refused(404, "reserves its name");
    npm.set("shop", json!({ "reserved": [] })).await;
    assert_eq!(status(&npm, "left-pad", "9.0.0").await, 200);
}

#[tokio::test(start_paused = true)]
async fn members_that_share_a_name_cannot_give_one_of_its_versions_two_contents() {
    let (npm, ..) = group().await;
    publish(&npm, "shop/a", "1.0.0", "first").await.ok();
    npm.set("all", json!({ "assigned": ["npm/shop=a", "npm/other=a"] })).await;
    publish(&npm, "other/a", "1.0.0", "second").await.is_refused(409, "has released a 1.0.0");
    npm.promote("shop", "other", &[]).await.ok();

    publish(&npm, "shop/a", "2.0.0", "first").await.ok();
    npm.delete("shop", json!({ "package": "a", "version": "2.0.0" })).await.ok();
    publish(&npm, "other/a", "2.0.0", "second").await.is_refused(409, "--forget");
    publish(&npm, "other/a", "2.0.0", "first").await.ok();

    publish(&npm, "shop/a", "3.0.0", "first").await.ok();
    publish(&npm, "third/a", "3.0.0", "second").await.ok();
    let assigned = json!(["npm/shop=a", "npm/third=a"]);
    let both = json!({ "includes": ["npm/shop", "npm/third"], "assigned": assigned });
    npm.try_set("all", both).await.is_refused(409, "a 3.0.0 with different content");
    assert_eq!(npm.get("all/a/-/a-3.0.0.tgz").await.ok(), npm_tarball("a", "3.0.0", "first"));
}

//! npm on the host. The tests of the host itself also speak npm's protocol, with the functions here.

use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use gossamer_test_stores::packages::{endless_tgz, npm_publish, npm_tarball};
use gossamer_test_stores::{Reply, Upstream};
use serde_json::{Value, json};

use super::{Answer, DAY, Instance, ago, as_time_passes, assert_never_asked, checksum};
use crate::Npm;

/// An instance whose repository `team` has an upstream, and asks it for every index anew.
pub(super) async fn with_upstream() -> (Instance, Upstream) {
    let npm = Instance::start::<Npm>().await;
    let upstream = Upstream::start();
    npm.set("team", json!({ "upstream": upstream.url(""), "refresh_seconds": 0 })).await;
    (npm, upstream)
}

/// Publishes a version of `REPOSITORY/NAME` as `latest`.
pub(super) async fn publish(npm: &Instance, path: &str, version: &str, note: &str) -> Answer {
    publish_as(npm, path, version, note, "latest").await
}

pub(super) async fn publish_as(npm: &Instance, path: &str, version: &str, note: &str, tag: &str) -> Answer {
    let (_, name) = path.split_once('/').unwrap();
    let mut body = npm_publish(name, version, &npm_tarball(name, version, note));
    body["versions"][version]["description"] = json!(format!("About {note}"));
    body["dist-tags"] = json!({ tag: version });
    npm.put(path, body.to_string()).await
}

/// The versions of `REPOSITORY/NAME`, in the order of its packument.
pub(super) async fn versions(npm: &Instance, path: &str) -> Vec<String> {
    let answer = npm.get(path).await;
    let text = answer.text();
    let mut versions = Vec::from_iter(answer.json()["versions"].as_object().unwrap().keys().cloned());
    versions.sort_by_key(|version| text.find(&format!("\"{version}\":{{")).unwrap());
    versions
}

/// Gives the upstream a package with these versions and ages. Returns its packument, for a test to change.
pub(super) fn offer(upstream: &Upstream, name: &str, versions: &[(&str, Duration)]) -> Value {
    let mut packument = json!({ "name": name });
    for &(version, age) in versions {
        let file = format!("{name}-{version}.tgz");
        let dist =
            json!({ "tarball": upstream.url(&file), "shasum": checksum("sha1", public(name, version)) });
        packument["versions"][version] = json!({ "name": name, "version": version, "dist": dist });
        packument["time"][version] = json!(ago(age));
        packument["dist-tags"] = json!({ "latest": version, "next": version });
        upstream.put(&file, public(name, version));
    }
    let text = packument.to_string();
    let path = name.replace('/', "%2F");
    upstream.put_reply(&path, Reply::ok(&text).header("etag", &format!("\"{}\"", checksum("md5", &text))));
    packument
}

/// The tarball that [`offer`] gives the upstream.
pub(super) fn public(name: &str, version: &str) -> Vec<u8> {
    npm_tarball(name, version, "public")
}

#[tokio::test(start_paused = true)]
async fn a_damaged_tarball_leaves_nothing() {
    let npm = Instance::start::<Npm>().await;
    let good = npm_tarball("bad", "1.0.0", "");
    let mut misstated = npm_publish("bad", "1.0.0", &good);
    misstated["versions"]["1.0.0"]["dist"] = json!({ "integrity": "sha512-AAAA" });
    for (body, cause) in [
        (npm_publish("bad", "1.0.0", &good[..good.len() - 4]), "cut off"),
        (npm_publish("bad", "1.0.0", &endless_tgz(&good)), "inflates too much"),
        (misstated, "sha512"),
    ] {
        npm.put("team/bad", body.to_string()).await.is_refused(400, cause);
    }
    npm.get("team/bad").await.is_refused(404, "");
    assert!(npm.registry.is_empty());
}

#[tokio::test(start_paused = true)]
async fn tags_name_no_withheld_version() {
    let (npm, upstream) = with_upstream().await;
    npm.set("team", json!({ "minimum_age_seconds": (3 * DAY).as_secs() })).await;
    offer(&upstream, "ms", &[("1.0.0", 9 * DAY), ("2.0.0", Duration::ZERO)]);
    assert_eq!(npm.get("team/ms").await.json()["dist-tags"], json!({ "latest": "1.0.0" }));
    npm.get("team/ms/2.0.0").await.is_refused(403, "minimum age");
    npm.get("team/ms/-/ms-2.0.0.tgz").await.is_refused(403, "minimum age");

    npm.set("team", json!({ "age_exceptions": ["ms@2.0.0"] })).await;
    assert_eq!(npm.get("team/ms/latest").await.json()["version"], "2.0.0");
}

#[tokio::test(start_paused = true)]
async fn a_tarball_must_have_its_integrity_or_at_least_be_an_archive() {
    let (npm, upstream) = with_upstream().await;
    let mut packument = offer(&upstream, "ms", &[("1.0.0", DAY), ("2.0.0", DAY), ("3.0.0", DAY)]);
    for version in ["1.0.0", "2.0.0"] {
        let sha512 = BASE64_STANDARD.encode(hex::decode(checksum("sha512", public("ms", version))).unwrap());
        packument["versions"][version]["dist"]["integrity"] = json!(format!("sha512-{sha512}"));
    }
    for object in packument["versions"].as_object_mut().unwrap().values_mut() {
        object["dist"].as_object_mut().unwrap().remove("shasum");
    }
    upstream.put("ms", packument.to_string());
    upstream.put("ms-2.0.0.tgz", public("ms", "1.0.0"));
    upstream.put("ms-3.0.0.tgz", "<html>");

    assert_eq!(npm.get("team/ms/-/ms-1.0.0.tgz").await.ok(), public("ms", "1.0.0"));
    npm.get("team/ms/-/ms-2.0.0.tgz").await.is_refused(502, "sha512");
    npm.get("team/ms/-/ms-3.0.0.tgz").await.is_refused(502, "web page");
}

#[tokio::test(start_paused = true)]
async fn keys_and_attestations_pass_but_nothing_of_a_local_name() {
    let (npm, upstream) = with_upstream().await;
    upstream.put("-/npm/v1/keys", r#"{"keys": []}"#);
    upstream.put("-/npm/v1/attestations/@a%2Fb@1.0.0", r#"{"attestations": []}"#);
    assert_eq!(npm.get("team/-/npm/v1/keys").await.json(), json!({ "keys": [] }));
    assert_eq!(
        npm.get("team/-/npm/v1/attestations/@a%2fb@1.0.0").await.json(),
        json!({ "attestations": [] })
    );

    offer(&upstream, "own", &[("1.0.0", DAY), ("2.0.0", DAY)]);
    publish(&npm, "team/own", "1.0.0", "").await.ok();
    npm.get("team/own/-/own-2.0.0.tgz").await.is_refused(404, "");
    assert_never_asked(&upstream, &["own"]);
}

#[tokio::test(start_paused = true)]
async fn an_audit_fails_if_the_upstream_does() {
    let (npm, upstream) = with_upstream().await;
    upstream.handle(|_, _| Reply::status(501));
    let audit = npm.send("POST", "team/-/npm/v1/security/advisories/bulk", &[], r#"{"e": ["1.0.0"]}"#);
    as_time_passes(audit).await.is_refused(502, "");
}

#[tokio::test(start_paused = true)]
async fn an_audit_without_any_source_fails_unless_all_packages_are_ours() {
    let (npm, _upstream) = with_upstream().await;
    publish(&npm, "alone/own", "1.0.0", "").await.ok();
    npm.set("alone", json!({ "reserved": ["@ours/*"] })).await;
    npm.set("all", json!({ "includes": ["npm/alone"] })).await;
    for repository in ["alone", "all"] {
        let path = format!("{repository}/-/npm/v1/security/advisories/bulk");
        npm.send("POST", &path, &[], r#"{"own": ["1.0.0"], "@ours/new": ["1.0.0"]}"#).await.ok();
        npm.send("POST", &path, &[], r#"{"own": ["1.0.0"], "e": ["1.0.0"]}"#)
            .await
            .is_refused(409, "audit e,");
    }
}

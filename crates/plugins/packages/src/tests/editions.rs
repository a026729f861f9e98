//! An apt upstream's indexes change together or not at all, and its packages agree with them.

use gossamer_test_stores::Upstream;
use gossamer_test_stores::packages::deb;
use serde_json::json;

use super::{Instance, checksum};
use crate::Apt;

const RELEASE: &str = "dists/s/Release";
const SIGNATURE: &str = "dists/s/Release.gpg";
const BY_NAME: &str = "dists/s/main/binary-amd64/Packages";
const PACKAGE: &str = "pool/a_1_all.deb";

/// The paths and contents of an archive whose one package has this content.
fn edition(content: &str) -> [(String, String); 5] {
    let sum = |text: &str| checksum("sha256", text);
    let index = format!(
        "Package: a\nVersion: 1\nFilename: {PACKAGE}\nSize: {}\nSHA256: {}\n",
        content.len(),
        sum(content)
    );
    let line =
        |architecture| format!(" {} {} main/binary-{architecture}/Packages\n", sum(&index), index.len());
    [
        (RELEASE.into(), format!("Suite: s\nSHA256:\n{}", ["amd64", "arm64", "unused"].map(line).concat())),
        (SIGNATURE.into(), format!("-----BEGIN PGP {content}")),
        (BY_NAME.into(), index.clone()),
        (format!("dists/s/main/binary-arm64/by-hash/SHA256/{}", sum(&index)), index),
        (PACKAGE.into(), content.into()),
    ]
}

async fn assert_serves(apt: &Instance, files: &[(String, String)]) {
    for (path, content) in files {
        assert_eq!(apt.get(&format!("team/{path}")).await.text(), *content);
    }
}

#[tokio::test(start_paused = true)]
async fn an_edition_is_served_only_when_all_indexes_in_use_are_there() {
    let apt = Instance::start::<Apt>().await;
    let upstream = Upstream::start();
    apt.set("team", json!({ "upstream": upstream.url(""), "refresh_seconds": 0 })).await;
    let publish =
        |files: &[(String, String)]| files.iter().for_each(|(path, content)| upstream.put(path, content));
    let [first, second] = ["first", "second"].map(edition);
    publish(&first);
    assert_serves(&apt, &first).await;

    // A mirror in the middle of its sync.
    for count in 1..=3 {
        publish(&second[..count]);
        assert_serves(&apt, &first).await;
        assert!(apt.findings().await.contains("the last edition stays"));
    }
    publish(&second);
    assert_serves(&apt, &second[..1]).await;
    assert_eq!(apt.findings().await, "[]");

    apt.set("team", json!({ "offline": true })).await;
    assert_serves(&Instance::start_on::<Apt>(&apt.registry).await, &second[..4]).await;
    apt.get(&format!("team/{PACKAGE}")).await.is_refused(503, "offline");
    apt.set("team", json!({ "offline": false })).await;
    for content in ["second", "first", "third", "fourth", "fifth"] {
        publish(&edition(content));
        assert_serves(&apt, &edition(content)).await;
    }
    apt.get(&format!("team/{}", second[3].0)).await.is_refused(404, "");
    super::assert_never_asked(&upstream, &["unused"]);
}

#[tokio::test(start_paused = true)]
async fn an_upload_does_not_replace_a_suite_that_clients_get_from_the_upstream() {
    let apt = Instance::start::<Apt>().await;
    let upstream = Upstream::start();
    apt.set("team", json!({ "upstream": upstream.url("") })).await;
    let files = edition("first");
    files.iter().for_each(|(path, content)| upstream.put(path, content));
    assert_serves(&apt, &files).await;

    apt.put("team/upload?suite=s", deb("demo", "1", "")).await.is_refused(409, "--hiding-uploads warn");
    apt.put("staging/upload?suite=s", deb("demo", "1", "")).await.ok();
    apt.promote("staging", "team", &[]).await.is_refused(409, "dists/s/Release");
    apt.put("team/upload?suite=own", deb("demo", "1", "")).await.ok();
    assert_serves(&apt, &files).await;

    apt.set("team", json!({ "hiding_uploads": "warn" })).await;
    apt.put("team/upload?suite=s", deb("demo", "2", "")).await.ok();
    apt.set("team", json!({ "hiding_uploads": "refuse" })).await;
    apt.put("team/upload?suite=s", deb("demo", "3", "")).await.ok();
}

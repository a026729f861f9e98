//! One repository is restored into a registry that serves others.

use gossamer_tests::oci::{self, Artifact};
use gossamer_tests::standalone::StandaloneCore;
use serde_json::json;

use crate::ownership::{core, used};

const APP: &str = "--repository=team/app";

async fn push(core: &StandaloneCore, repository: &str, tag: &str, content: &str) -> String {
    oci::push(core.client(), &core.base(), repository, tag, &Artifact::file("f", content)).await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_repository_comes_back_with_its_referrers_and_replaces_nothing_unasked() {
    let old = used("").await;
    let subject = push(&old, "team/app", "v2", "v2").await;
    push(&old, "team/app/below", "v1", "below").await;
    push(&old, "team/apple", "v1", "beside").await;
    let mut referrer = Artifact::file("signature", "v1").manifest();
    referrer["subject"] =
        json!({ "mediaType": "application/vnd.oci.image.manifest.v1+json", "digest": subject, "size": 1 });
    let digest = oci::digest(referrer.to_string().as_bytes());
    oci::put_manifest(old.client(), &old.base(), "team/app", &digest, &referrer.to_string())
        .await
        .error_for_status()
        .unwrap();
    let backups = old.path("backups").display().to_string();
    old.run(&["backup", &backups]);

    let mut new = core("");
    new.start();
    new.push("v3").await;
    push(&new, "team/app", "v1", "changed").await;
    new.fails(&["restore", &backups, "--repository=team/ap"], 3, "has nothing in or below");
    new.fails(&["restore", &backups, APP, "--config=other.toml"], 1, "leave out --config");
    new.fails(&["restore", &backups, APP], 1, "changed: team/app:v1");
    assert_eq!(new.run(&["restore", &backups, APP, "--overwrite", "--dry-run"])["restored"], 4);
    assert_eq!(new.get("/v2/team/app/manifests/v2").await, None);

    let blob = super::blob(&old, "backups", "v2");
    std::fs::write(&blob, "xx").unwrap();
    new.fails(&["restore", &backups, APP, "--only-missing"], 1, "failed: team/app:v2");
    std::fs::write(&blob, "v2").unwrap();
    assert_eq!(new.run(&["restore", &backups, APP, "--only-missing"])["kept"], json!(["team/app:v1"]));
    assert_eq!(new.run(&["restore", &backups, APP, "--overwrite"])["replaced"], json!(["team/app:v1"]));
    assert_eq!(new.run(&["restore", &backups, APP])["present"], 4);

    assert_eq!(new.pull_all().await, ["v1", "v2", "v3"]);
    assert!(new.get(&format!("/v2/team/app/referrers/{subject}")).await.unwrap().contains(&digest));
    assert!(new.get("/v2/team/app/below/manifests/v1").await.is_some());
    assert_eq!(new.get("/v2/team/apple/manifests/v1").await, None);
}

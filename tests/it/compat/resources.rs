//! The recordings since 0.3.0, with what that release was the first to store: users, teams and the other resources of the
//! catalog, sealed secrets, groups, guards with their verdicts, and the formats nuget, gems and helm.

use std::fs;

use gossamer_test_stores::Postgres;
use reqwest::Client;

use super::packages::{self, get};
use super::recording::{R5813B53D, RAC0FD97B, Recording, Release};
use super::{KEEP_UPLOADS, on_postgres, opens_whole};

#[tokio::test(flavor = "multi_thread")]
async fn a_mesh_of_0_3_0_on_sqlite_and_files_opens_whole() {
    opens_on_sqlite(R5813B53D).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_mesh_of_0_4_0_on_sqlite_and_files_opens_whole() {
    opens_on_sqlite(RAC0FD97B).await;
}

async fn opens_on_sqlite(release: Release) {
    let mesh = Recording::unpack(release, "sqlite");
    let _processes = opens_whole(&mesh, &format!("registry.{KEEP_UPLOADS}\n")).await;
    goes_on(&mesh).await;
    packages::goes_on(&mesh).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_mesh_of_0_3_0_on_postgresql_and_a_bucket_opens_whole() {
    opens_on_postgres(R5813B53D).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_mesh_of_0_4_0_on_postgresql_and_a_bucket_opens_whole() {
    opens_on_postgres(RAC0FD97B).await;
}

async fn opens_on_postgres(release: Release) {
    let Some(postgres) = Postgres::shared() else { return };
    let (mesh, _, _s3, stores) = on_postgres(release, postgres);
    let _processes = opens_whole(&mesh, &stores).await;
    goes_on(&mesh).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_backups_that_0_3_0_made_are_verified_and_restored_whole() {
    backups_are_restored(R5813B53D).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_backups_that_0_4_0_made_are_verified_and_restored_whole() {
    backups_are_restored(RAC0FD97B).await;
}

/// Only the core is asked. The plugins answer from the same data, as the tests above show.
async fn backups_are_restored(release: Release) {
    for name in ["sqlite", "postgres"] {
        let mesh = Recording::unpack(release, name);
        fs::remove_dir_all(mesh.path("core-1")).unwrap();
        mesh.run("verify backup");
        mesh.run("restore backup --config core-1.toml");
        let _core = mesh.start_core("");
        mesh.assert_same_answers_of_core().await;
        secrets_can_be_opened(&mesh).await;
    }
}

#[tokio::test]
async fn recorded_rights_and_verdicts_still_hold() {
    rights_and_verdicts_hold(R5813B53D).await;
    rights_and_verdicts_hold(RAC0FD97B).await;
}

/// No plugin runs, so only the recorded verdicts can let a guarded version pass.
async fn rights_and_verdicts_hold(release: Release) {
    let mesh = Recording::unpack(release, "sqlite");
    mesh.write("core-1.toml", &mesh.read("core-1.toml").replace("\"open\"", "\"private\""));
    let _core = mesh.start_core("");
    let robot = mesh.read("access-tokens/of-team");
    let cleo = Some(("cleo", "cleo-password"));
    for (login, path, status) in [
        (cleo, "/v2/shop/web/manifests/v1", 200),
        (cleo, "/v2/team/app/manifests/v1", 200),
        (cleo, "/artifacts/npm/team/sample/-/sample-1.0.0.tgz", 403),
        (cleo, "/artifacts/helm/shop/charts/sample-1.0.0.tgz", 403),
        (cleo, "/artifacts/helm/shop/charts/sample-1.1.0.tgz", 200),
        (Some(("dan", "dan-password")), "/v2/team/app/manifests/v1", 401),
        (Some(("token", robot.trim())), "/v2/shop/web/manifests/v1", 200),
        (Some(("token", robot.trim())), "/v2/team/app/manifests/v1", 403),
        (None, "/artifacts/gems/team/gems/sample-1.0.0.gem", 200),
        (None, "/artifacts/gems/frozen/gems/sample-1.0.0.gem", 401),
    ] {
        let mut request = Client::new().get(mesh.url(path));
        if let Some((user, password)) = login {
            request = request.basic_auth(user, Some(password));
        }
        assert_eq!(request.send().await.unwrap().status(), status, "{path} as {login:?}");
    }
}

async fn goes_on(mesh: &Recording) {
    secrets_can_be_opened(mesh).await;
    let malware = get(mesh, "/artifacts/npm/shop/sample/-/sample-1.0.0.tgz").await;
    assert_eq!(malware.status(), 403);
    assert!(malware.text().await.unwrap().contains("MAL-1"));
    let waived = get(mesh, "/artifacts/npm/shop/sample/-/sample-1.1.0.tgz").await;
    assert_eq!(waived.status(), 200);

    // The team's guard has no scanner, which would be refused today.
    let findings: serde_json::Value = get(mesh, "/api/v1/doctor").await.json().await.unwrap();
    assert!(findings["findings"].to_string().contains("team set shop --only-packages"), "{findings}");
    let guard = get(mesh, "/api/v1/guards/team:shop").await.text().await.unwrap();
    assert!(guard.contains("cannot judge images"), "{guard}");

    // The file has every resource and every setting as the release saw them.
    let plan = mesh.json("apply -f registry.toml --prune --dry-run");
    let changed: Vec<_> = plan["changes"].as_array().unwrap().iter().map(|change| &change["name"]).collect();
    assert_eq!(changed, ["hub"], "only the cache that the upgrade has carried is new: {plan}");
}

/// Those of the upstream and the webhook.
async fn secrets_can_be_opened(mesh: &Recording) {
    let findings = get(mesh, "/api/v1/doctor").await.error_for_status().unwrap().text().await.unwrap();
    assert!(!findings.contains("secret-missing"), "{findings}");
}

//! The recording of 0f43d0e, with what that release was the first to store: markers of stores, snapshots, ostree, mirror,
//! caches, jobs and backups.

use std::fs;

use gossamer_test_stores::Postgres;
use gossamer_tests::process::Process;
use gossamer_tests::wait;
use reqwest::Client;
use serde_json::Value;

use super::recording::{R0F43D0E, Recording, files};
use super::{KEEP_UPLOADS, on_postgres, opens_whole};

#[tokio::test(flavor = "multi_thread")]
async fn a_mesh_of_0f43d0e_on_sqlite_and_files_opens_whole() {
    let mesh = Recording::unpack(R0F43D0E, "sqlite");
    let marker = files(&mesh.path("core-1")).into_iter().find(|file| file.ends_with("store.json")).unwrap();
    let marked = fs::read(&marker).unwrap();
    let _processes = opens_whole(&mesh, &format!("registry.{KEEP_UPLOADS}\n")).await;
    goes_on(&mesh).await;
    assert_eq!(fs::read(&marker).unwrap(), marked);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_mesh_of_0f43d0e_on_postgresql_and_a_bucket_opens_whole() {
    let Some(postgres) = Postgres::shared() else { return };
    let (mesh, _, s3, stores) = on_postgres(R0F43D0E, postgres);
    let marker = s3.bucket().join("mesh/store.json");
    let marked = fs::read(&marker).unwrap();
    let _processes = opens_whole(&mesh, &stores).await;
    goes_on(&mesh).await;
    assert_eq!(fs::read(&marker).unwrap(), marked);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_backups_that_0f43d0e_made_are_verified_and_restored_whole() {
    for name in ["sqlite", "postgres"] {
        let mesh = Recording::unpack(R0F43D0E, name);
        fs::remove_dir_all(mesh.path("core-1")).unwrap();
        mesh.run("verify backup");
        mesh.run("restore backup --config core-1.toml");
        // The restore point with the keys in clear stays until the new key has a copy.
        assert_eq!(mesh.json("backup backup --config core-1.toml --keep 1")["last_with_keys"], 1);
        fs::copy(mesh.path("core-1/backup.key"), mesh.path("copy.key")).unwrap();
        mesh.run("verify backup --age-key copy.key");
        assert_eq!(mesh.json("backup backup --prune --keep 1")["removed"][0], 1);
        let _core = mesh.start_core("");
        let _plugins = mesh.start_plugins().await;
        mesh.assert_same_answers().await;
        goes_on(&mesh).await;
    }
}

/// Snapshots still refuse changes, and jobs continue where they were. Returns the `jobs` plugin, which still runs.
pub(super) async fn goes_on(mesh: &Recording) -> Process {
    let client = Client::new();
    for path in ["static/frozen/file/new", "ostree/frozen/repo/refs/heads/new"] {
        let answer = client.put(mesh.url(&format!("/artifacts/{path}"))).body("0".repeat(64)).send();
        assert_eq!(answer.await.unwrap().status(), 409, "{path}");
    }

    let jobs = mesh.start_plugin("jobs");
    mesh.until_admitted(mesh.release.plugins.len() + 1).await;
    let get = async |path: &str| {
        let answer = client.get(mesh.url(&format!("/artifacts/jobs/reports/{path}"))).send();
        answer.await.unwrap().text().await.unwrap()
    };
    let runs = async || {
        let listed = serde_json::from_str::<Value>(&get("runs").await).unwrap_or_default();
        listed["runs"].as_array().cloned().unwrap_or_default()
    };
    let late = async || runs().await.into_iter().find(|run| run["push"]["tag"] == "late");
    wait::until("the push that waited has its run", async || {
        late().await.is_some_and(|run| !run["ended_at"].is_null())
    })
    .await;
    let run = late().await.unwrap();
    assert_eq!(run["state"], "success", "{run}");
    assert!(get(&format!("runs/{}/log", run["id"].as_str().unwrap())).await.contains("checkedlate"));
    assert_eq!(runs().await.len(), 6, "no recorded run is made again");
    mesh.assert_same_answers_of_jobs().await;
    jobs
}

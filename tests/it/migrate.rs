//! `gossamer migrate` from files and SQLite to PostgreSQL and S3, while a core serves and clients push.

use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use gossamer_test_stores::{Postgres, S3};
use gossamer_tests::mesh::TestMesh;
use gossamer_tests::oci::{self, Artifact};
use gossamer_tests::process::Process;
use gossamer_tests::tool;
use reqwest::{Client, StatusCode};
use serde_json::Value;

use crate::stores::shared;

fn migrate(mesh: &TestMesh, from: &Path, to: &Path) -> Command {
    let mut command = mesh.command();
    command.args(["migrate", "--output", "json", "--from"]).arg(from).arg("--to").arg(to);
    command
}

/// Pushes until the core refuses. Returns the acknowledged tags.
async fn push_until_refused(base: &str, pusher: usize) -> Vec<String> {
    let (client, mut acknowledged) = (Client::new(), Vec::new());
    let blob = async |content: &[u8]| {
        let url = format!("{base}/v2/team/a/blobs/uploads/?digest={}", oci::digest(content));
        client.post(url).body(content.to_vec()).send().await.unwrap().status() == StatusCode::CREATED
    };
    loop {
        // Ever slower, so that the copy catches up however fast the disk is.
        tokio::time::sleep(std::time::Duration::from_millis(acknowledged.len() as u64)).await;
        let tag = format!("p{pusher}-{}", acknowledged.len());
        let artifact = Artifact::file("f", tag.clone());
        if !blob(b"").await || !blob(&artifact.content).await {
            return acknowledged;
        }
        let put = oci::put_manifest(&client, base, "team/a", &tag, &artifact.manifest().to_string()).await;
        if put.status() != StatusCode::CREATED {
            assert_eq!(put.status(), StatusCode::SERVICE_UNAVAILABLE);
            assert!(put.headers().contains_key("retry-after"));
            assert!(put.text().await.unwrap().contains("the registry was moved to postgresql"));
            return acknowledged;
        }
        acknowledged.push(tag);
    }
}

/// The configuration of the mesh's core, and that of a core with a database and a bucket.
fn places(mesh: &TestMesh, postgres: &Postgres, s3: &S3) -> (PathBuf, PathBuf) {
    let (from, to) = (mesh.path("core.toml"), mesh.path("shared.toml"));
    let text = std::fs::read_to_string(&from).unwrap();
    let text = text.replace(&mesh.path("core").display().to_string(), mesh.path("new").to_str().unwrap());
    let with_any_port = |line: &str| match line.split_once(':') {
        Some((address, _)) if line.contains("listen = ") => format!("{address}:0\"\n"),
        Some(_) | None => format!("{line}\n"),
    };
    let text: String = text.lines().map(with_any_port).collect();
    std::fs::write(&to, shared(&postgres.database(), s3) + &text).unwrap();
    (from, to)
}

/// Starts a core on the migrated registry. Returns its address, too.
fn start_there(mesh: &TestMesh, to: &Path) -> (Process, String) {
    let mut core = mesh.command();
    core.args(["core", "--output", "json", "--config"]).arg(to);
    let (core, line) = Process::start_and_read_line(&mut core, &mesh.path("new.log"));
    let ready: Value = serde_json::from_str(&line).unwrap();
    (core, format!("http://{}", ready["http"].as_str().unwrap()))
}

/// Checks each tag and the content of its layer.
async fn are_there(base: &str, tags: impl IntoIterator<Item = &String>) {
    let client = Client::new();
    for tag in tags {
        let url = format!("{base}/v2/team/a/manifests/{tag}");
        assert_eq!(client.get(url).send().await.unwrap().status(), StatusCode::OK, "{tag}");
        let blob = format!("{base}/v2/team/a/blobs/{}", oci::digest(tag.as_bytes()));
        assert_eq!(client.get(blob).send().await.unwrap().text().await.unwrap(), *tag);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_registry_is_migrated_while_clients_push_and_pull() {
    let Some(postgres) = Postgres::shared() else { return };
    let s3 = S3::start();
    let mesh = crate::core().await;
    mesh.push("team/a", "before", &Artifact::file("f", "before")).await;
    let (from, to) = places(&mesh, postgres, &s3);

    let base = mesh.base();
    let mut command = migrate(&mesh, &from, &to);
    let moving = tokio::task::spawn_blocking(move || tool::run(&mut command));
    let (moved, one, two) = tokio::join!(moving, push_until_refused(&base, 1), push_until_refused(&base, 2));
    let moved: Value = serde_json::from_str(&moved.unwrap()).unwrap();
    assert!(moved["pause_ms"].as_u64().unwrap() < 5_000, "{moved}");
    assert!(!one.is_empty() && !two.is_empty(), "pushes must continue during the migration");
    assert_eq!(mesh.get("/v2/team/a/manifests/before").await.status(), StatusCode::OK, "pulls must continue");

    let (_core, base) = start_there(&mesh, &to);
    are_there(&base, one.iter().chain(&two)).await;
    oci::push(&Client::new(), &base, "team/a", "after", &Artifact::file("f", "after")).await;

    // The registry cannot be moved again, and no core starts on the old one.
    let again = tool::output(&mut migrate(&mesh, &from, &to));
    let said = String::from_utf8_lossy(&again.stderr).into_owned();
    assert!(!again.status.success() && said.contains("was moved already, to postgresql"), "{said}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_migration_that_is_killed_at_any_step_continues_when_restarted() {
    let Some(postgres) = Postgres::shared() else { return };
    let s3 = S3::start();
    let mesh = crate::core().await;
    let (from, to) = places(&mesh, postgres, &s3);
    let mut pushed = Vec::new();
    for place in ["move.begun", "move.blobs", "move.rows", "move.leave", "move.left"] {
        // The registry is still complete in its old place.
        mesh.push("team/a", place, &Artifact::file("f", place)).await;
        pushed.push(place.to_owned());
        let mut command = migrate(&mesh, &from, &to);
        let killed = tool::output(command.env("GOSSAMER_FAILPOINT", format!("{place}:1:kill")));
        assert_eq!(killed.status.signal(), Some(9), "{place}: {}", String::from_utf8_lossy(&killed.stderr));
    }
    let moved: Value = serde_json::from_str(&tool::run(&mut migrate(&mesh, &from, &to))).unwrap();
    assert_eq!(moved["blobs"], 0, "everything was there");
    let (_core, base) = start_there(&mesh, &to);
    are_there(&base, &pushed).await;
}

//! Events: delayed while a plugin is down, never lost, and never an obstacle for pushes.

use gossamer_tests::mesh::TestMesh;
use gossamer_tests::oci::Artifact;
use reqwest::{Method, StatusCode};
use serde_json::{Value, json};

use crate::core;

/// Names that the static plugin lists for the repository `docs`, sorted.
pub async fn listed(mesh: &TestMesh) -> Vec<String> {
    let path = "/artifacts/static/api/v1/repository/file:list?repository=artifacts/static/docs";
    let response = mesh.get(path).await;
    if !response.status().is_success() {
        return Vec::new();
    }
    let list: Value = response.json().await.unwrap();
    let files = list["repository_files"].as_array().cloned().unwrap_or_default();
    let mut names: Vec<String> = files.iter().map(|file| file["name"].as_str().unwrap().to_owned()).collect();
    names.sort();
    names
}

/// The names that events have brought into that plugin's own table, sorted. Its lists do not depend on events.
pub fn handled(mesh: &TestMesh) -> Vec<String> {
    let sql = "SELECT name FROM files WHERE repository = 'artifacts/static/docs' ORDER BY name";
    crate::events_crash::read(&mesh.path("static-1"), sql, |row| row.get(0))
}

#[tokio::test(flavor = "multi_thread")]
async fn pushes_while_the_plugin_is_down_are_events_when_it_returns() {
    let mut mesh = core().await.plugin("static").await;
    mesh.process("static-1").kill();

    let mut expected = Vec::new();
    for number in 0..20 {
        let name = format!("file-{number:02}");
        mesh.push("artifacts/static/docs/files", &format!("t{number}"), &Artifact::file(&name, name.clone()))
            .await;
        expected.push(name);
    }
    mesh.restart_plugin("static", "static-1").await;

    mesh.until("every event arrived", async || handled(&mesh) == expected).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_put_that_changes_nothing_causes_no_event() {
    let mesh = core().await.plugin("static").await;
    let file = Artifact::file("same", "same");
    for _ in 0..3 {
        mesh.push("artifacts/static/docs/files", "same", &file).await;
    }
    mesh.until("the event arrived", async || handled(&mesh) == ["same"]).await;

    let metrics = mesh.get("/metrics").await.text().await.unwrap();

    let appended = metrics.lines().find(|line| line.starts_with("gossamer_registry_events_appended_total"));
    assert_eq!(appended.and_then(|line| line.split(' ').next_back()), Some("1"), "{metrics}");
}

#[tokio::test(flavor = "multi_thread")]
async fn deleting_a_repository_causes_one_event_for_each_plugin_with_a_claim_in_it() {
    let mesh = core().await.plugin("static").await;
    for name in ["one", "two"] {
        mesh.push("artifacts/static/docs/files", name, &Artifact::file(name, name)).await;
        mesh.push("team/a", name, &Artifact::file(name, name)).await;
    }
    mesh.until("both events arrived", async || handled(&mesh) == ["one", "two"]).await;

    let path = "/api/v1/repositories/artifacts/static/docs/files";
    let deleted = mesh.request(Method::DELETE, path).send().await.unwrap();
    assert_eq!(deleted.status(), StatusCode::ACCEPTED);
    assert_eq!(deleted.json::<Value>().await.unwrap()["sequence"], 5);

    mesh.until("the table is empty", async || handled(&mesh).is_empty()).await;
    let events = mesh.api("/api/v1/events?after=4").await;
    let event = &events["events"][0];
    assert_eq!((&event["sequence"], &event["action"]), (&json!(5), &json!("repository-delete")), "{events}");
    assert_eq!(event["repository"], "artifacts/static/docs/files");
    let again = mesh.request(Method::DELETE, path).send().await.unwrap();
    assert_eq!(again.status(), StatusCode::NOT_FOUND);

    // In other repositories, the event goes to the plugins that claimed something there.
    let deleted = mesh.request(Method::DELETE, "/api/v1/repositories/team/a").send().await.unwrap();
    assert_eq!(deleted.status(), StatusCode::ACCEPTED);
    let for_static = mesh.api("/api/v1/events?after=5&subscriber=static").await;
    assert_eq!(for_static["events"][0]["action"], "repository-delete", "{for_static}");
}

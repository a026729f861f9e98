//! Processes are killed with SIGKILL under load, and everything else continues to work.

use std::time::Duration;

use gossamer_tests::load::Load;
use gossamer_tests::mesh::TestMesh;
use gossamer_tests::oci::{self, Artifact};
use reqwest::{Client, StatusCode};

use crate::core;
use crate::events::handled;

/// `width` clients that GET `path` without a pause, so that each has a request in flight at any time.
fn gets(mesh: &TestMesh, path: &str, width: usize) -> Load {
    let url = format!("{}{path}", mesh.base());
    Load::start(mesh.client(), width, Duration::ZERO, move |client: &Client, _| client.get(&url))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_killed_plugin_affects_no_blob_routes_and_only_forwarded_requests_in_flight() {
    let mut mesh = core().await.plugin("static").await.plugin("static").await;
    mesh.put("/artifacts/static/docs/file/steady", "steady").await;
    let blobs = gets(&mesh, "/artifacts/static/docs/file/steady", 4);
    let list = "/artifacts/static/api/v1/repository/file:list?repository=artifacts/static/docs";
    let width = 4;
    let forwards = gets(&mesh, list, width);
    mesh.until("requests succeed", async || blobs.good() > 50 && forwards.good() > 10).await;

    // Only the death of the repository's owner has an effect.
    let explained = mesh
        .api(&format!("/api/v1/explain?method=GET&url={}", list.replace('?', "%3F").replace('=', "%3D")))
        .await;
    let owner = explained["replicas"][0]["node"].as_str().unwrap().to_owned();
    let first = mesh.node_of("static-1").await;
    let instance = if owner == first { "static-1" } else { "static-2" };
    mesh.process(instance).kill();
    mesh.until("the core has given it up", async || !mesh.instances("static").await.contains(&owner)).await;
    let before = (blobs.good(), forwards.good());
    mesh.until("requests continue to succeed", async || {
        blobs.good() > before.0 + 50 && forwards.good() > before.1 + 10
    })
    .await;

    assert_eq!(blobs.finish().await.failed, Vec::<String>::new(), "blob routes must not notice");
    let bad = forwards.finish().await.failed.len();
    assert!(bad <= width, "{bad} forwarded requests failed, but only {width} can have been in flight");
}

#[tokio::test(flavor = "multi_thread")]
async fn acknowledged_pushes_survive_a_killed_core() {
    let mut mesh = core().await.plugin("static").await;
    for round in 0..5 {
        let names: Vec<String> = (0..4).map(|number| format!("r{round}-{number}")).collect();
        for name in &names {
            let file = Artifact::file(name, format!("content of {name}"));
            let base = mesh.base();
            oci::push(mesh.client(), &base, "artifacts/static/docs/files", &tag(name), &file).await;
        }
        mesh.core().kill();
        mesh.start_core();

        for name in &names {
            let path = format!("/artifacts/static/docs/file/{name}");
            mesh.eventually(&path, StatusCode::OK).await;
            assert_eq!(mesh.get(&path).await.text().await.unwrap(), format!("content of {name}"));
        }
        mesh.until("the events arrived too", async || {
            let handled = handled(&mesh);
            names.iter().all(|name| handled.contains(name))
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_core_that_restarts_without_its_plugins_still_serves_blobs() {
    let mut mesh = core().await.plugin("static").await;
    mesh.until_announcement_is_stored().await;
    mesh.put("/artifacts/static/docs/file/kept", "kept").await;
    mesh.process("static-1").kill();
    mesh.core().kill();

    mesh.start_core();

    mesh.eventually("/artifacts/static/docs/file/kept", StatusCode::OK).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn processes_stop_in_order_when_asked() {
    let mut mesh = core().await.plugin("static").await;
    assert!(mesh.process("static-1").stop().success());
    mesh.until_instances("static", 0).await;
    assert!(mesh.core().stop().success());
    let said = mesh.core().logged();
    assert!(said.contains("Stopped") && !said.contains("did not end in time"), "{said}");
}

fn tag(name: &str) -> String {
    use md5::{Digest as _, Md5};
    hex::encode(Md5::digest(name))
}

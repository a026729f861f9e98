//! `gossamer gc` while clients push.

use gossamer_tests::mesh::TestMesh;
use gossamer_tests::oci::{self, Artifact};
use gossamer_tests::tool;
use reqwest::Method;
use serde_json::{Value, json};

use crate::PROGRAMS;

const SETTINGS: &str = "registry.collection = { grace_seconds = 0, undo_seconds = 0 }\n";

fn gc(mesh: &TestMesh, arguments: &[&str]) -> Value {
    let mut command = mesh.command();
    command.args(["gc", "--output", "json", "--address", &mesh.base()]).args(arguments);
    serde_json::from_str(&tool::run(&mut command)).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn gc_lists_what_it_would_delete_and_then_deletes_it() {
    let mesh = TestMesh::start_with(PROGRAMS, SETTINGS).await;
    let keep = json!({ "versions": 1, "protect": ["v*"] });
    mesh.apply(json!({ "repositories": [{ "name": "ci/app", "keep": keep }] })).await;
    for (tag, content) in [("v1", "one"), ("nightly-1", "two"), ("nightly-2", "three")] {
        mesh.push("ci/app", tag, &Artifact::file(tag, content)).await;
    }
    oci::put_blob(mesh.client(), &mesh.base(), "ci/app", b"nobody's").await;

    let planned = gc(&mesh, &["--dry-run"]);
    assert_eq!((planned["tags"].as_u64(), planned["manifests"].as_u64()), (Some(1), Some(1)), "{planned}");
    assert!(
        planned["removals"]
            .as_array()
            .unwrap()
            .iter()
            .all(|removal| !removal["reason"].as_str().unwrap().is_empty())
    );
    assert_eq!(mesh.get("/v2/ci/app/manifests/nightly-1").await.status(), 200);

    let done = gc(&mesh, &[]);
    assert_eq!(done["tags"], planned["tags"]);
    for (tag, status) in [("v1", 200), ("nightly-1", 404), ("nightly-2", 200)] {
        assert_eq!(mesh.get(&format!("/v2/ci/app/manifests/{tag}")).await.status(), status, "{tag}");
    }
    let gone = format!("/v2/ci/app/blobs/{}", oci::digest(b"nobody's"));
    assert_eq!(mesh.request(Method::HEAD, &gone).send().await.unwrap().status(), 404);
    assert_eq!(gc(&mesh, &["--undo"])["restored"], 2);
    assert_eq!(mesh.get("/v2/ci/app/manifests/nightly-1").await.status(), 200);
    let again = gc(&mesh, &[]);
    assert_eq!(again["tags"].as_u64(), Some(0), "what was brought back stays: {again}");
    tool::run(mesh.command().args(["repo", "keep", "ci/app", "1", "--protect", "v*", "--yes"]));
    assert_eq!(mesh.get("/v2/ci/app/manifests/nightly-1").await.status(), 404, "until the rule is set again");
}

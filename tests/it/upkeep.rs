//! Maintenance that a core does on its own: it collects unused content and verifies the hashes of what it stores.

use gossamer_tests::mesh::TestMesh;
use gossamer_tests::oci::{self, Artifact};
use gossamer_tests::tool;
use reqwest::{Method, StatusCode};

use crate::PROGRAMS;

fn blob(content: &[u8]) -> String {
    format!("/v2/team/a/blobs/{}", oci::digest(content))
}

#[tokio::test(flavor = "multi_thread")]
async fn unused_content_is_deleted_on_schedule() {
    let mut mesh = TestMesh::start_with(PROGRAMS, "").await;
    // Without a grace period, a collection in the middle of this push would take its blobs.
    mesh.push("team/a", "v1", &Artifact::file("f", "needed")).await;
    mesh.core().stop();
    mesh.set_settings(
        "registry = { collect_seconds = 1, collection = { grace_seconds = 0, undo_seconds = 0 } }\n",
    );
    mesh.start_core();
    oci::put_blob(mesh.client(), &mesh.base(), "team/a", b"nobody's").await;
    mesh.eventually(&blob(b"nobody's"), StatusCode::NOT_FOUND).await;
    assert_eq!(mesh.get(&blob(b"needed")).await.text().await.unwrap(), "needed");
}

#[tokio::test(flavor = "multi_thread")]
async fn damage_is_found_on_schedule_and_a_push_repairs_it() {
    let mesh = TestMesh::start_with(PROGRAMS, "registry = { scrub_seconds = 1 }\n").await;
    for content in ["whole", "rotten"] {
        mesh.push("team/a", content, &Artifact::file("f", content)).await;
    }
    let digest = oci::digest(b"rotten");
    let hex = digest.trim_start_matches("sha256:");
    std::fs::write(mesh.path(format!("core/registry/blobs/sha256/{}/{hex}", &hex[..2])), "r0tten").unwrap();
    let damaged = async || mesh.api("/api/v1/scrub").await["damaged"].as_array().unwrap().clone();
    mesh.until("the damage is found", async || damaged().await == [digest.as_str()]).await;
    let asked = mesh.request(Method::HEAD, &blob(b"rotten")).send().await.unwrap();
    assert_eq!(asked.status(), StatusCode::NOT_FOUND, "clients must not think that they need not push it");
    assert_eq!(mesh.get(&blob(b"whole")).await.status(), StatusCode::OK);
    oci::put_blob(mesh.client(), &mesh.base(), "team/a", b"rotten").await;
    assert_eq!(mesh.get(&blob(b"rotten")).await.text().await.unwrap(), "rotten");
    assert!(damaged().await.is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn one_failed_download_has_the_core_find_all_missing_blobs() {
    let mesh = TestMesh::start_with(PROGRAMS, "").await;
    for content in ["asked for", "forgotten"] {
        mesh.push("team/a", "v1", &Artifact::file("f", content)).await;
        let digest = oci::digest(content.as_bytes());
        let hex = digest.trim_start_matches("sha256:");
        std::fs::remove_file(mesh.path(format!("core/registry/blobs/sha256/{}/{hex}", &hex[..2]))).unwrap();
    }
    assert!(!mesh.get(&blob(b"asked for")).await.status().is_success());
    let damaged = async || mesh.api("/api/v1/scrub").await["damaged"].as_array().unwrap().len();
    mesh.until("both are known to be lost", async || damaged().await == 2).await;
}

/// A client that finds a blob with HEAD does not upload it again and refers to it later. The other blob shows when a
/// collector would have removed it.
#[tokio::test(flavor = "multi_thread")]
async fn a_blob_that_a_client_has_checked_is_kept_for_its_manifest() {
    let settings = "registry = { collection = { grace_seconds = 5, undo_seconds = 0 } }\n";
    let mesh = TestMesh::start_with(PROGRAMS, settings).await;
    let artifact = Artifact::file("f", "asked for");
    for content in [b"", &artifact.content[..], b"forgotten"] {
        oci::put_blob(mesh.client(), &mesh.base(), "team/a", content).await;
    }
    mesh.until("the collector deletes an unused blob", async || {
        for content in [b"", &artifact.content[..]] {
            let found = mesh.request(Method::HEAD, &blob(content)).send().await.unwrap();
            assert_eq!(found.status(), StatusCode::OK);
        }
        tool::run(mesh.command().args(["gc"]));
        mesh.get(&blob(b"forgotten")).await.status() == StatusCode::NOT_FOUND
    })
    .await;
    let manifest = artifact.manifest().to_string();
    let put = oci::put_manifest(mesh.client(), &mesh.base(), "team/a", "v1", &manifest).await;
    assert_eq!(put.status(), StatusCode::CREATED, "{}", put.text().await.unwrap());
}

#[tokio::test(flavor = "multi_thread")]
async fn an_open_upload_protects_blobs_pushed_before_it() {
    let settings = "registry = { collection = { grace_seconds = 0, undo_seconds = 0 } }\n";
    let mesh = TestMesh::start_with(PROGRAMS, settings).await;
    oci::put_blob(mesh.client(), &mesh.base(), "team/a", b"first layer").await;
    let started = mesh.request(Method::POST, "/v2/team/a/blobs/uploads/").send().await.unwrap();
    let location = started.headers()["location"].to_str().unwrap().to_owned();
    tool::run(mesh.command().args(["gc"]));
    assert_eq!(mesh.get(&blob(b"first layer")).await.status(), StatusCode::OK);
    mesh.request(Method::DELETE, &location).send().await.unwrap();
    tool::run(mesh.command().args(["gc"]));
    assert_eq!(mesh.get(&blob(b"first layer")).await.status(), StatusCode::NOT_FOUND);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_push_beyond_a_quota_is_denied_and_told_why() {
    let settings = "registry = { quotas = [{ below = \"team\", bytes = 2000, tags = 1 }] }\n";
    let mesh = TestMesh::start_with(PROGRAMS, settings).await;
    mesh.push("team/a", "v1", &Artifact::file("f", "small")).await;
    let manifest = Artifact::file("f", "small").manifest().to_string();
    let refused = oci::put_manifest(mesh.client(), &mesh.base(), "team/a", "v2", &manifest).await;
    assert_eq!(refused.status(), StatusCode::FORBIDDEN);
    let told: serde_json::Value = refused.json().await.unwrap();
    assert_eq!(told["errors"][0]["code"], "DENIED");
    assert_eq!(told["errors"][0]["message"], "the quota of 1 tags below team is used up");
    let large = vec![0; 5_000];
    let path = format!("/v2/team/a/blobs/uploads/?digest={}", oci::digest(&large));
    let refused = mesh.request(Method::POST, &path).body(large).send().await.unwrap();
    assert_eq!(refused.status(), StatusCode::FORBIDDEN);
    assert!(refused.text().await.unwrap().contains("the quota of 2000 bytes below team is used up"));
    mesh.push("other", "v1", &Artifact::file("f", vec![1; 5_000])).await;
    let metrics = mesh.get("/metrics").await.text().await.unwrap();
    let refusals = "gossamer_registry_quota_refusals_total{below=\"team\",what=\"tags\"} 1";
    assert!(metrics.contains(refusals), "{metrics}");
}

//! Object stores and PostgreSQL as they are in operation: slow, limited, pooled, frozen or away.

mod buckets;
mod postgres;

use gossamer_tests::mesh::TestMesh;
use gossamer_tests::{oci, tool};
use reqwest::{Method, Response, StatusCode};

/// A file that the static plugin routes.
const FILE: &str = "/artifacts/static/docs/file/kept.txt";

async fn post_blob(mesh: &TestMesh, content: &[u8]) -> Response {
    let path = format!("/v2/a/blobs/uploads/?digest={}", oci::digest(content));
    mesh.request(Method::POST, &path).body(content.to_vec()).send().await.unwrap()
}

async fn get_blob(mesh: &TestMesh, content: &[u8]) -> Response {
    mesh.get(&format!("/v2/a/blobs/{}", oci::digest(content))).await
}

async fn assert_stored(mesh: &TestMesh, content: &[u8]) {
    let answer = get_blob(mesh, content).await;
    assert_eq!(answer.status(), StatusCode::OK, "{}", answer.text().await.unwrap());
    assert!(answer.bytes().await.unwrap() == content);
}

/// The answer is 503 with the reason, and reveals no address.
async fn assert_unavailable(answer: Response, reason: &str) {
    let (url, status, has_retry) =
        (answer.url().clone(), answer.status(), answer.headers().contains_key("retry-after"));
    let text = answer.text().await.unwrap();
    assert_eq!(status, StatusCode::SERVICE_UNAVAILABLE, "{url}: {text}");
    assert!(has_retry && text.contains(reason) && !text.contains("127.0.0.1"), "{url}: {text}");
}

/// Readiness and `gossamer doctor` both give the reason, and `doctor` names the cause.
async fn assert_reported(mesh: &TestMesh, cause: &str, reason: &str) {
    // Without `?verbose`, only a core that is not ready lists its checks.
    mesh.until(reason, async || mesh.get("/readyz").await.text().await.unwrap().contains(reason)).await;
    let doctor = tool::output(mesh.command().arg("doctor"));
    let said = String::from_utf8_lossy(&doctor.stdout);
    assert!(!doctor.status.success() && said.contains(cause) && said.contains(reason), "{said}");
}

async fn assert_recovers(mesh: &TestMesh) {
    mesh.eventually("/readyz", StatusCode::OK).await;
    mesh.until("a push works", async || post_blob(mesh, b"after").await.status() == StatusCode::CREATED)
        .await;
    assert_stored(mesh, b"after").await;
}

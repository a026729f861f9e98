//! The commands of `gossamer repo` for images, and the signatures that promotions take along in every format.

use gossamer_tests::oci::Artifact;
use reqwest::StatusCode;
use serde_json::{Value, json};

use super::lifecycle::{refuses, run};

fn image(content: &str) -> Artifact {
    Artifact { config_type: "application/vnd.example.config", ..Artifact::file("layer", content) }
}

#[tokio::test(flavor = "multi_thread")]
async fn deleting_a_tag_leaves_its_image_and_says_so() {
    let mesh = crate::core().await;
    let digest = mesh.push("shop/web", "v1", &image("1")).await;
    mesh.push("shop/web", "latest", &image("1")).await;
    refuses(&mesh, "repo delete shop/web:v1", "--yes");
    refuses(&mesh, "repo delete shop/web:v2 --yes", "shop/web has no tag v2");
    refuses(&mesh, &format!("repo delete shop/web@{digest} --yes"), "without a host or a digest");

    let said: Value =
        serde_json::from_str(&run(&mesh, "repo delete shop/web:v1 --yes --output json")).unwrap();
    assert_eq!(said, json!({ "deleted": "shop/web:v1", "digest": digest, "remaining_tags": ["latest"] }));
    assert!(run(&mesh, "repo delete shop/web:latest --yes").contains(&format!("stays as shop/web@{digest}")));
    assert_eq!(mesh.api("/v2/shop/web/tags/list").await["tags"], json!([]));
    assert_eq!(mesh.get(&format!("/v2/shop/web/manifests/{digest}")).await.status(), StatusCode::OK);
}

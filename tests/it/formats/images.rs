//! The commands of `gossamer repo` for images, and the signatures that promotions take along in every format.

use gossamer_oci::files::Naming;
use gossamer_tests::oci::Artifact;
use reqwest::StatusCode;
use serde_json::{Value, json};

use super::World;
use super::lifecycle::{refuses, run};

/// What is no attachment can be neither pushed to nor pulled from `prod` unless it is signed, or an index above it is.
const SIGNED: &str = r#"package admission
artifact := input.access.artifact
output := {"action": "deny", "reason": "it is not signed"} if {
    contains(input.access.repository, "prod")
    not endswith(input.access.repository, "/gossamer.snapshot")
    not artifact.is_attachment
    not is_signed
} else := {"action": "forward"}
is_signed if {
    some signed in array.concat([artifact], artifact.indexes)
    count(signed.signatures) > 0
}"#;

/// `sign` and `verify` run cosign without a transparency log. With `$TAGS`, it uses tags and no bundles.
const COSIGN: &str = r#"
export COSIGN_PASSWORD= HERE=127.0.0.1:5000 TAGS=--new-bundle-format=false
as_ada() { cosign "$@" --registry-username ada --registry-password a-long-password; }
sign() { as_ada sign --yes --key release.key --use-signing-config=false --tlog-upload=false "$@"; }
verify() { as_ada verify --key release.pub --insecure-ignore-tlog "$@"; }
"#;

fn demanding_signatures(plugins: &[&str]) -> Option<World> {
    let world = World::new(&["cosign", "oras"])?;
    world.write("env", world.read("env") + COSIGN);
    world.write("admission.rego", SIGNED);
    world.sh("cosign generate-key-pair --output-key-prefix release");
    let settings = "admission.policy = 'admission.rego'\nadmission.keys = { release = 'release.pub' }";
    Some(world.with_core(settings, plugins))
}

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

#[test]
fn a_file_arrives_with_its_signatures_where_a_push_needs_one() {
    let Some(world) = demanding_signatures(&["static"]) else { return };
    let stored = |repository: &str, name: &str| {
        format!("$HERE/artifacts/static/{repository}/files:{}", Naming::Md5.tag(name))
    };
    world.sh("for name in bundle tag unsigned; do echo $name >$name; done; gossamer push static --repo new bundle tag unsigned");
    world.sh(&format!("sign {}; sign $TAGS {}", stored("new", "bundle"), stored("new", "tag")));
    world.refuses(
        "gossamer repo promote static/new static/prod",
        "\"unsigned\": refused by the admission policy",
    );
    assert!(!world.get("/v2/_catalog").contains("static/prod"));

    let promote = "gossamer repo promote static/new static/prod bundle tag";
    for option in ["--dry-run", ""] {
        let said = world.sh(&format!("{promote} {option}"));
        assert!(said.ends_with("Signatures and other attachments: 2."), "{said}");
    }
    world.sh(&format!("sign {}", stored("new", "tag")));
    let said = world.sh(promote);
    assert!(said.ends_with("had 2 already.\nSignatures and other attachments: 1."), "{said}");

    world.sh("gossamer repo snapshot static/prod static/prod-2026");
    for repository in ["prod", "prod-2026"] {
        assert_eq!(world.get(&format!("/artifacts/static/{repository}/file/bundle")), "bundle");
        world.sh(&format!(
            "verify {}; verify $TAGS {}",
            stored(repository, "bundle"),
            stored(repository, "tag")
        ));
    }
}
